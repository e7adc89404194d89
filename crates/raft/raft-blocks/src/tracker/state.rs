//! The parts of the block tracker's state. Only the tracker's modules change them.

pub(crate) mod ownership;
pub(crate) mod pending_writes;
pub(super) mod removals;
pub(crate) mod schedule;

use std::collections::BTreeSet;

use crate::key::Key;
use crate::tracker::event::ReadPurpose;
use crate::tracker::facts::{SizedBlock, StoreFault};
use crate::tracker::state::pending_writes::QueuePosition;

/// The phase that the member's block store has reached since the member started.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum StartupPhase {
    /// The member is applying the entries that were committed before its start. `needs_check` says whether the store
    /// must then be checked for every listed block, as after loading a saved copy of the replicated block list.
    Replaying {
        needs_check: bool,
    },
    /// The member looks for each listed block in the store.
    Checking {
        after: Option<Key>,
    },
    /// The member saves the set of missing blocks before it stores any fetched block. A power cut may tear a fetched
    /// copy, and the check at the next start wouldn't notice that.
    Saving,
    Ready,
}

/// The progress of restoring a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum RestorePhase {
    /// The block list is being replaced by the snapshot's, and still contains a part of the old list.
    Listing,
    /// The blocks from the snapshot, or from the log that it replaces, are being written to the store.
    Storing,
    Finished,
}

/// The last error of the store that didn't stop the member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StoreError {
    pub(crate) key: Key,
    pub(crate) fault: StoreFault,
    /// Whether the block is missing now.
    pub(super) is_missing: bool,
    /// Whether the store can't read the block although it was fetched and put again.
    pub(super) is_unrepairable: bool,
}

/// What has been written or sealed since the last flush began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct UnflushedWrites {
    pub(super) bytes: usize,
    pub(super) blocks: usize,
    /// The number of repaired blocks that no flush covers yet. No log entry could restore them, so they count as
    /// missing until a flush has ended.
    pub(super) repairs: u64,
    /// The number of the block list's sealed write buffers that aren't in the table yet, even if a flush is writing them.
    pub(super) sealed_buffers: usize,
    /// The end of the queue of pending blocks when the block list was last sealed.
    pub(super) sealed_at: QueuePosition,
    /// The blocks whose bytes are saved in the table, because they weren't in the store yet.
    pub(super) in_table: BTreeSet<Key>,
}

/// A running call that changes the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum OpenWrite<Block> {
    Pending { keys: Vec<Key>, bytes: usize },
    Fetched(Vec<(Key, SizedBlock<Block>)>),
    Removal(Vec<Key>),
}

/// A running read of the store, and what has happened meanwhile that limits what it proves.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OpenRead {
    pub(super) key: Key,
    pub(super) purpose: ReadPurpose,
    /// Whether finding no file proves nothing. That is so if the member was catching up, joining or identifying its
    /// store at the start, or if the file, the list or the store's ownership has changed since.
    pub(super) is_unsettled: bool,
    /// Whether files were being deleted at any time during the read.
    pub(super) overlaps_removal: bool,
}

/// What a running flush covers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OpenFlush {
    pub(super) repairs: u64,
    pub(super) sealed_buffers: usize,
    /// The pending blocks whose bytes are in the table once the flush has succeeded.
    pub(super) in_table: BTreeSet<Key>,
}

/// A running save of the member's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OpenSave {
    /// Whether the save has the result of the startup check.
    pub(super) ends_start: bool,
    /// Whether the save was requested after the last restore began. It then runs once that snapshot is installed.
    pub(super) follows_restore: bool,
    /// Whether a removal of files has begun or ended meanwhile, so that the save may still have their keys.
    pub(super) overlaps_removal: bool,
    /// Whether a later save has taken over this one's deletes.
    pub(super) is_superseded: bool,
}

/// A running step of the startup check.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OpenCheck {
    /// The last key of the step; `None` for the last step.
    pub(super) next: Option<Key>,
    /// Whether the check has to begin again, so that this step doesn't count.
    pub(super) is_outdated: bool,
}
