//! Blocks whose CIDs this process has computed, so that attaching them to a command needs no second hash.

use blockraft_blocks::{HashCode, Multihash};
use bytes::Bytes;
use cid::Cid;

/// A block with the CID of its bytes. Unlike an [`AttachedBlock`](crate::AttachedBlock), it isn't in the log yet.
#[derive(Clone, Debug)]
pub struct HashedBlock {
    cid: Cid,
    bytes: Bytes,
}

impl HashedBlock {
    /// As [`cid_of`](crate::cid_of) for each of `blocks`, but faster.
    #[must_use]
    pub fn of_many(codec: u64, blocks: Vec<Bytes>) -> Vec<Self> {
        let hashes = Multihash::of_many(HashCode::Sha2_256, &Vec::from_iter(blocks.iter().map(|bytes| &**bytes)));
        let hashed = |(hash, bytes): (Multihash, Bytes)| {
            let hash = cid::multihash::Multihash::from_bytes(hash.as_bytes()).expect("a digest of 32 bytes fits");
            Self { cid: Cid::new_v1(codec, hash), bytes }
        };
        hashes.into_iter().zip(blocks).map(hashed).collect()
    }

    /// The block's CID.
    #[must_use]
    pub const fn cid(&self) -> &Cid {
        &self.cid
    }

    /// The block's bytes.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}
