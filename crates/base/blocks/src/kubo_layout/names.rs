//! The names of files, and the keys that they encode.

use cid::Cid;
use multibase::Base;

/// The key of a block: its multihash in upper-case base32 without padding.
#[must_use]
pub fn encode_key(cid: &Cid) -> String {
    Base::Base32Upper.encode(cid.hash().to_bytes())
}

/// Decodes a block's file name key from base32. The result is a multihash, or possibly a CID in a repository from
/// before Kubo 0.12.
#[must_use]
pub fn decode_key(key: &str) -> Option<Vec<u8>> {
    Base::Base32Upper.decode(key).ok()
}

/// The extension that follows the key in a block's file name. Other files in a shard directory are unfinished writes.
pub(crate) const EXTENSION: &str = ".data";
/// The name of the file that specifies the shard function.
pub const SHARDING: &str = "SHARDING";
/// The name of the file in which Kubo describes the layout.
pub const README: &str = "_README";
/// The file with the label of the member that owns the store.
pub const OWNER: &str = "_OWNER";
/// The directory that a file system may keep at the top of a volume.
pub const LOST_AND_FOUND: &str = "lost+found";
