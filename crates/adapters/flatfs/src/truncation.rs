//! Recognises a truncated file without reading it.

use blockraft_blocks::Multihash;
use cid::Cid;

/// Whether a file of `length` bytes is known to be too short for the block `cid`. Only an identity CID reveals the
/// block's length. For other CIDs, only an empty file can be detected, and only if their hash function is built in.
pub(crate) fn is_truncated(cid: &Cid, length: u64) -> bool {
    let hash = cid.hash();
    if hash.code() == IDENTITY {
        return length < u64::from(hash.size());
    }
    length == 0 && Multihash::try_from(hash).is_ok_and(|hash| Multihash::of(hash.hash_code(), &[]) != hash)
}

const IDENTITY: u64 = 0;
