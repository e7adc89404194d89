//! The data of the block tracker. Only the tracker's modules change it.

pub(super) mod ownership;
pub(super) mod pending_writes;
pub(super) mod removals;
pub(super) mod schedule;

use std::collections::BTreeSet;
use std::io;

use crate::backend::BlockStoreBackend;
use crate::key::Key;
use crate::list::BlockList;
use crate::tracker::queue::RepairQueue;
use crate::tracker::state::ownership::StoreOwnership;
use crate::tracker::state::pending_writes::PendingWrites;
use crate::tracker::state::removals::PendingBlockRemovals;
use crate::tracker::state::schedule::JobSchedule;

pub(crate) struct BlockTracker<B: BlockStoreBackend> {
    pub(super) list: BlockList,
    /// Whether the store outlasts the process.
    pub(super) is_durable: bool,
    /// Whether a member saves states that list blocks without containing them. Otherwise no saved state needs a file.
    pub(super) has_saved_lists: bool,
    pub(super) stage: StartupPhase,
    pub(super) install: RestorePhase,
    pub(super) ownership: StoreOwnership,
    pub(super) pending_writes: PendingWrites<B::Block>,
    pub(super) unflushed: UnflushedWrites,
    pub(super) removals: PendingBlockRemovals,
    pub(super) queue: RepairQueue,
    /// `None` while no task runs.
    pub(super) schedule: Option<JobSchedule>,
    /// The number of the current inquiry: a round of asking all members for the missing blocks, to find out which are
    /// lost.
    pub(super) inquiry: u64,
    /// The number of restores so far.
    pub(super) restores: u64,
    /// Whether the store had no space for the last fetched block.
    pub(super) has_refused_fetched: bool,
    pub(super) last_error: Option<StoreError>,
    /// Rises whenever the member gets closer to being complete.
    pub(super) progress: u64,
    /// The missing blocks that were fetched since the start.
    pub(super) repaired: u64,
}

/// The member's progress after a start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StartupPhase {
    /// The member applies the entries that were committed before the start. Only a list that was loaded needs the
    /// check.
    Replaying {
        needs_check: bool,
    },
    /// The member looks for each listed block in the store.
    Checking {
        after: Option<Key>,
    },
    /// The member saves which blocks are missing: a power cut may tear a fetched copy, which the next check wouldn't
    /// notice.
    Saving,
    Ready,
}

/// The progress of restoring a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RestorePhase {
    /// The list is being replaced, and is still partly the old one.
    Listing,
    /// The blocks of the snapshot or of the old log are being stored.
    Storing,
    Finished,
}

/// An error of the store that didn't stop the member.
pub(super) struct StoreError {
    pub(super) key: Key,
    pub(super) error: io::Error,
    /// Whether the store can't read the block although it was fetched and put again.
    pub(super) is_unrepairable: bool,
}

/// The writes since the last flush began, and which pending blocks the table has.
#[derive(Default)]
pub(super) struct UnflushedWrites {
    pub(super) bytes: usize,
    pub(super) blocks: usize,
    /// The copies that no log entry protects. They count as missing until a flush has ended.
    pub(super) repairs: u64,
    /// The `pending_mark` of the newest sealed state.
    pub(super) sealed_mark: u64,
    /// The pending blocks that the table has, or gets from the running flush.
    pub(super) in_table: BTreeSet<Key>,
}
