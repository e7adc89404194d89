//! What the tracker is told about keys, the store and the member, since it can't look anything up.

use std::io::ErrorKind;

use crate::key::Key;
use crate::ownership_record::OwnershipRecord;

/// What the rows say about a key just before an event.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CopyFacts {
    pub(crate) key: Key,
    pub(crate) is_listed: bool,
    /// The group's verdict if the block is missing; `None` if it isn't.
    pub(crate) absence: Option<BlockAbsenceVerdict>,
}

impl CopyFacts {
    pub(crate) const fn is_missing(&self) -> bool {
        self.absence.is_some()
    }
}

/// How certain a member is that it lacks a block that it can't supply. The variants are ordered from least to most
/// certain, and the group's verdict is the least certain one of any member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum BlockAbsenceVerdict {
    /// The member can't rule out that it has a copy, or the block isn't in its block list.
    Unknown,
    /// The member's store has no copy, but isn't recognised as the member's own.
    Unconfirmed,
    /// The member lists the block, and has no copy.
    Confirmed,
}

/// A key that has just left the list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UnlistedKey {
    pub(crate) facts: CopyFacts,
    pub(crate) cause: UnlistingCause,
    /// Whether the block is pending, and the list or a full snapshot still has its multihash.
    pub(crate) is_write_needed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum UnlistingCause {
    /// A delete has released the last hold.
    Delete,
    /// The snapshot that is being restored lacks the key.
    Restore,
}

/// A file that may be deleted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FileFacts {
    pub(crate) key: Key,
    pub(crate) user: Option<FileUser>,
}

/// What needs a file now. The first variant that applies counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FileUser {
    /// The key itself is listed.
    ListedKey,
    /// Another CID with the same multihash is listed.
    ListedAlias,
    /// A full snapshot that is being written has the multihash.
    Snapshot,
}

/// The sets of keys in which the tracker records the states of copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CopySet {
    Missing,
    /// The missing blocks with the verdict [`BlockAbsenceVerdict::Confirmed`].
    Lost,
    /// The missing blocks with the verdict [`BlockAbsenceVerdict::Unconfirmed`].
    Unconfirmed,
    Deleted,
}

/// Whether a set has a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Presence {
    Present,
    Absent,
}

/// The number of keys in the list, and in each [`CopySet`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct KeyCounts {
    pub(crate) listed: u64,
    pub(crate) missing: u64,
    pub(crate) lost: u64,
    pub(crate) unconfirmed: u64,
    pub(crate) deleted: u64,
}

/// A verified block, and its length.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SizedBlock<Block> {
    pub(crate) block: Block,
    pub(crate) bytes: usize,
}

/// An error that the store has returned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StoreFault {
    pub(crate) kind: ErrorKind,
    pub(crate) text: String,
}

/// Whether a store outlasts the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Durability {
    Durable,
    Volatile,
}

/// The member that uses the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MemberFacts {
    /// Whether the member's saved states contain the blocks' bytes.
    pub(crate) saves_blocks: bool,
    pub(crate) max_log_bytes: u64,
    pub(crate) record: OwnershipRecord,
    /// The label that the store has now.
    pub(crate) label: Option<String>,
}

/// Which member wrote a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SnapshotOrigin {
    /// This member wrote it, after it had flushed the listed blocks in its store.
    Own,
    /// It says nothing about this member's store.
    Foreign,
}
