//! The outputs of the block tracker.

use core::time::Duration;

use crate::key::Key;
use crate::tracker::event::{CopyEvent, DeletedRowChange};
use crate::tracker::facts::{BlockAbsenceVerdict, CopySet, Presence, SizedBlock};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::state::schedule::StoreJob;
use crate::tracker::ticket::Ticket;

pub(crate) type Effects<Block, Waiter> = Vec<Effect<Block, Waiter>>;

/// Something that the tracker wants done. Its owner performs all effects but an [`Action`] before it accepts another
/// event from outside.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Effect<Block, Waiter> {
    /// Add a key that the set lacks, or remove one that it has.
    SetRow(CopySet, Key, Presence),
    /// Empty the set of lost blocks.
    ForgetLosses,
    /// Give a peer's copy to these reads, since they won't find it in the store.
    ServeReads(Vec<Waiter>, Block),
    /// Let these reads try the store again.
    WakeReads(Vec<Waiter>),
    LookUp(LookUp<Block>),
    Act(Action<Block, Waiter>),
}

/// A request for facts from the rows. Each variant names the event that responds to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LookUp<Block> {
    /// `Copy`, with this event.
    Copy(Key, CopyEvent<Block>),
    /// `FetchedBlocksFound`.
    FetchedBlocks(Vec<(Key, SizedBlock<Block>)>),
    /// `DeletedRowFound`.
    DeletedRow(Key, DeletedRowChange),
    /// `FilesFound`, for the deleted keys with these multihashes.
    DeletedFiles(Vec<Key>),
    /// `FilesFound`.
    UntrackedFiles(Vec<Key>),
    /// `DeletedPageFound`.
    DeletedPage { after: Option<Key> },
    /// `MissingPageFound`.
    MissingPage { after: Option<Key> },
    /// `ListedPageFound`.
    ListedPage { after: Option<Key> },
}

/// Work or news for the sender of an event. An event and its look-ups lead to at most one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action<Block, Waiter> {
    /// Change the store, and report `WriteEnded`.
    Write(Ticket, StoreWrite<Block>),
    /// These fetched blocks may not be stored yet, and are queued for repair again.
    PostponeFetched(Vec<Key>),
    RefuseRemoval(RemovalRefusal),
    /// Another write is running.
    RefuseSecondWrite,
    ReportStoreFull,
    ReportStoreHasSpace,
    /// The store has lost a block that it once had.
    ReportDamage,

    /// Offer the store the pending blocks before this position, and then request the flush again.
    StoreBeforeFlush(QueuePosition),
    /// Flush the store, then write any sealed changes and `pending` to the table, and report `FlushEnded`.
    Flush {
        ticket: Ticket,
        pending: Option<SavedPendingBlocks<Block>>,
    },
    /// Have the member save its state, and report `SaveEnded`.
    Save(Ticket),

    /// Read the block, and report `ReadEnded`.
    Read(Ticket),
    /// The intact copy that was read may have been deleted since.
    ReadAgain,
    /// The read has found no copy, with this certainty.
    Deny(BlockAbsenceVerdict),

    /// Verify or fetch these blocks, and report `RepairEnded`.
    Repair(Ticket, Vec<Key>),
    /// Fetch these blocks for the reads that wait for them, bypassing the store.
    Relay(Vec<(Key, Vec<Waiter>)>),
    /// Report those of the blocks that the store lacks as `NotRead`, and then `CheckEnded`.
    Check(Ticket, Vec<Key>),

    /// Run the job, and report `JobEnded`. Only one job of a kind runs, so the kind is its ticket.
    StartJob(StoreJob),
    /// No job is due, but a pause ends at this time.
    WaitUntil(Duration),
}

/// A call that changes the store's block files. None is deleted or replaced in any other way.
///
/// For a `CidStore`, `CidBackend::replace` deletes the existing files that a put names below. A `BlockStore` replaces its
/// own damaged copies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StoreWrite<Block> {
    /// Put pending blocks. They stay durable elsewhere until the next flush, so an existing file is deleted first if
    /// its bytes are wrong, or if it can't be read.
    PutPending(Vec<Block>),
    /// Put a peer's copies. No log entry protects them, so an intact file is left alone. An existing file is deleted
    /// first only if it was read, and its bytes are wrong.
    PutFetched { keys: Vec<Key>, blocks: Vec<Block> },
    /// Delete files that [nothing needs](crate::tracker::removals).
    DeleteFiles(RemovalReason, Vec<Key>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RemovalReason {
    /// The block is in the state *deleted*.
    Deleted,
    /// The user has passed the block to `delete_untracked`.
    Untracked,
}

/// Why untracked files may be the only copies of blocks that the user wants to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RemovalRefusal {
    AdoptionUnfinished,
    NotGivenUp,
}

/// The changes to the pending blocks whose bytes are saved in the table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SavedPendingBlocks<Block> {
    /// The blocks to save, and with `None` those to remove.
    pub(crate) changes: Vec<(Key, Option<Block>)>,
    /// Whether the table has any pending block afterwards.
    pub(crate) has_any: bool,
}

impl<Block, Waiter> From<LookUp<Block>> for Effect<Block, Waiter> {
    fn from(look_up: LookUp<Block>) -> Self {
        Self::LookUp(look_up)
    }
}

impl<Block, Waiter> From<Action<Block, Waiter>> for Effect<Block, Waiter> {
    fn from(action: Action<Block, Waiter>) -> Self {
        Self::Act(action)
    }
}
