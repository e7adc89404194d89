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
    /// Whether the member's saved states list the blocks without containing their bytes, and so depend on the files in
    /// the store.
    pub(super) has_saved_lists: bool,
    pub(super) stage: StartupPhase,
    pub(super) install: RestorePhase,
    pub(super) ownership: StoreOwnership,
    pub(super) pending_writes: PendingWrites<B::Block>,
    pub(super) unflushed: UnflushedWrites,
    pub(super) removals: PendingBlockRemovals,
    pub(super) queue: RepairQueue,
    /// The timing of background jobs; `None` while no background task runs.
    pub(super) schedule: Option<JobSchedule>,
    /// The number of the current inquiry: a round of asking all members for the missing blocks, to find out which are
    /// lost.
    pub(super) inquiry: u64,
    /// The number of snapshot restores since the start.
    pub(super) restores: u64,
    /// Whether the store had no space for the last fetched block.
    pub(super) has_refused_fetched: bool,
    pub(super) last_error: Option<StoreError>,
    /// A counter that increases whenever the member gets closer to having all blocks.
    pub(super) progress: u64,
    /// The number of missing blocks that were fetched since the start.
    pub(super) repaired: u64,
}

/// The phase that the member's block store has reached since the member started.
#[derive(Clone, Debug, PartialEq, Eq)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RestorePhase {
    /// The block list is being replaced by the snapshot's, and still contains a part of the old list.
    Listing,
    /// The blocks from the snapshot, or from the log that it replaces, are being written to the store.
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

/// Counts the store's writes since the last flush began, and tracks which not yet stored blocks are saved in the table.
#[derive(Default)]
pub(super) struct UnflushedWrites {
    pub(super) bytes: usize,
    pub(super) blocks: usize,
    /// The number of repaired blocks that aren't flushed yet. No log entry could restore them, so they count as missing
    /// until a flush has ended.
    pub(super) repairs: u64,
    /// The value of `pending_mark` when the block list was last sealed.
    pub(super) sealed_mark: u64,
    /// The blocks whose bytes are saved in the table, or will be by the running flush, because they weren't in the
    /// store yet.
    pub(super) in_table: BTreeSet<Key>,
}
