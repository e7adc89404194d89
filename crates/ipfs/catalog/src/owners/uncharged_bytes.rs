//! The records of the data that an owner stores without being charged for it.

use blockraft_blocks::Multihash;
use blockraft_types::SessionId;
use serde::{Deserialize, Serialize};

use crate::owners::owner::Owner;
use crate::storage::keys::KeySpace;

/// The amount of an owner's data that uses disk space but doesn't count toward its quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BytesOutsideQuota {
    /// The total size of the blocks that only this owner has stored, and that are neither pinned nor charged to a
    /// quota.
    pub garbage_bytes: u64,
    /// The total size of the owner's incomplete pin requests.
    pub requested_bytes: u64,
}

impl BytesOutsideQuota {
    /// The key of an owner's record, which is absent while all its counts are 0.
    pub(crate) fn key(keys: KeySpace, owner: &Owner) -> Vec<u8> {
        [&keys.ledger(UNCHARGED), owner.as_str().as_bytes()].concat()
    }
}

/// Marks a block that was stored by exactly one owner, which has a quota, and by nobody else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SoleUploaderRecord {
    pub(crate) owner: Owner,
    /// The sessions of the owner's latest puts of the block, newest first. A put of the block in any other session
    /// removes this record, because the owner may no longer be its only uploader.
    pub(crate) sessions: Vec<SessionId>,
    /// The block's length if it currently counts as the owner's garbage; otherwise `None`.
    pub(crate) garbage: Option<u32>,
}

impl SoleUploaderRecord {
    pub(crate) fn key(keys: KeySpace, name: &Multihash) -> Vec<u8> {
        [&keys.ledger(ORIGINS), name.as_bytes()].concat()
    }
}

/// The prefix of the keys that list an owner's garbage. The multihash follows.
pub(crate) fn garbage_of(keys: KeySpace, owner: &Owner) -> Vec<u8> {
    [&keys.ledger(GARBAGE), owner.as_str().as_bytes(), &[0]].concat()
}

/// The key tag of `SoleUploaderRecord` records.
pub(crate) const ORIGINS: u8 = b'b';
pub(crate) const GARBAGE: u8 = b'g';
pub(crate) const UNCHARGED: u8 = b'w';

/// The key tag of an empty marker record that is written together with the first `SoleUploaderRecord`. While it is
/// absent, puts skip looking for those records.
pub(crate) const HAS_ORIGINS: u8 = b'a';
