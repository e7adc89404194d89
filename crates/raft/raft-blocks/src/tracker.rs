//! The block tracker: the state machine that decides what happens to a member's copies of blocks. The crate
//! documentation has its states and invariants.
//!
//! [`BlockTracker::handle`] takes an [`Event`] and appends [`Effect`]s. The tracker has no lock, clock, table or store. The
//! sets of keys may be too large for memory, so it only counts them: its [owner](crate::owner) looks up the [`facts`] about a
//! key, and changes the rows. An effect that takes time has a [`ticket`], which its result brings back.
//!
//! | module | decides |
//! |---|---|
//! | [`copies`] | how a copy enters each state |
//! | [`commands`] | what a command or a restored snapshot does to a copy |
//! | [`writes`] | what the store is given next |
//! | [`removals`] | when a file is deleted |
//! | [`saving`] | what a flush covers, and what a saved state must contain |
//! | [`reads`] | what a read of the store proves |
//! | [`repairs`], [`queue`] | which blocks are fetched next, and which are lost |
//! | [`startup`] | how the store is checked after a start |
//! | [`ownership`] | whether the store is the member's own |
//! | [`jobs`] | when each kind of work is due |
//! | [`status`] | whether the member is complete |

mod commands;
mod copies;
pub(crate) mod effect;
pub(crate) mod event;
pub(crate) mod facts;
mod jobs;
mod ownership;
pub(crate) mod queue;
mod reads;
mod removals;
mod repairs;
pub(crate) mod saving;
mod startup;
pub(crate) mod state;
pub(crate) mod status;
pub(crate) mod ticket;
pub(crate) mod writes;

use self::effect::{Action, Effect, Effects, LookUp};
use self::event::{CopyEvent, DeletedRowChange, Event};
use self::facts::{CopyFacts, Durability, KeyCounts};
use self::queue::RepairQueue;
use self::state::ownership::StoreOwnership;
use self::state::pending_writes::PendingWrites;
use self::state::removals::PendingBlockRemovals;
use self::state::schedule::JobSchedule;
use self::state::{
    OpenCheck, OpenFlush, OpenRead, OpenSave, OpenWrite, RestorePhase, StartupPhase, StoreError, UnflushedWrites,
};
use self::ticket::Tickets;

/// The state of a member's copies. The tracker only keeps and returns a `Block`, and a `Waiter`, which stands for a
/// waiting read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BlockTracker<Block, Waiter> {
    counts: KeyCounts,
    /// Whether the store outlasts the process.
    is_durable: bool,
    /// Whether the member's saved states list the blocks without containing their bytes, and so depend on the files in
    /// the store.
    has_saved_lists: bool,
    startup: StartupPhase,
    restore: RestorePhase,
    /// Whether a restored snapshot may have listed a block again that the saved state still trusts.
    has_unsaved_restore: bool,
    ownership: StoreOwnership,
    pending_writes: PendingWrites<Block>,
    unflushed: UnflushedWrites,
    removals: PendingBlockRemovals,
    queue: RepairQueue<Waiter>,
    /// The timing of background jobs; `None` while no background task runs.
    schedule: Option<JobSchedule>,
    /// At most one write runs, so that a put and a removal of the same file can't overtake each other.
    writes: Tickets<OpenWrite<Block>>,
    /// At most one flush runs, since each changes the table as the previous one has left it.
    flushes: Tickets<OpenFlush>,
    reads: Tickets<OpenRead>,
    saves: Tickets<OpenSave>,
    checks: Tickets<OpenCheck>,
    /// Whether the store had no space for the last fetched block.
    has_refused_fetched: bool,
    last_error: Option<StoreError>,
    /// A statistic that increases whenever the member gets closer to having all blocks.
    progress: u64,
    /// The number of missing blocks that were fetched since the start.
    repaired: u64,
}

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// Creates the tracker of a starting member, whose saved list has `counts`.
    pub(crate) fn new(durability: Durability, counts: KeyCounts) -> Self {
        Self {
            counts,
            is_durable: durability == Durability::Durable,
            has_saved_lists: false,
            startup: StartupPhase::Replaying { needs_check: counts.listed > 0 },
            restore: RestorePhase::Finished,
            has_unsaved_restore: false,
            ownership: StoreOwnership::default(),
            pending_writes: PendingWrites::new(),
            unflushed: UnflushedWrites::default(),
            removals: PendingBlockRemovals::new(),
            queue: RepairQueue::new(),
            schedule: None,
            writes: Tickets::new(),
            flushes: Tickets::new(),
            reads: Tickets::new(),
            saves: Tickets::new(),
            checks: Tickets::new(),
            has_refused_fetched: false,
            last_error: None,
            progress: 0,
            repaired: 0,
        }
    }

    /// Handles `event`, and appends its effects.
    pub(crate) fn handle(&mut self, event: Event<Block, Waiter>, effects: &mut Effects<Block, Waiter>) {
        match event {
            Event::Copy(facts, event) => self.handle_copy(&facts, event, effects),
            Event::Unlisted(unlisted) => self.make_deleted(unlisted, effects),
            Event::RestoreBegan => self.begin_restore(effects),
            Event::DeletedRestored(key) => effects.push(LookUp::DeletedRow(key, DeletedRowChange::Add).into()),
            Event::MissingRestored(key) => effects.push(LookUp::Copy(key, CopyEvent::Distrusted).into()),
            Event::ListRestored(origin) => self.list_restored(origin),
            Event::UnlistedPutRestored { key, alias } => self.restore_unlisted_put(key, alias, effects),
            Event::RestoreFinished => self.restore = RestorePhase::Finished,
            Event::FullSnapshotEnded => self.removals.request_scan(),

            Event::WriteRequested(request) => self.begin_write(request, effects),
            Event::FetchedBlocksFound(blocks) => self.write_fetched(blocks, effects),
            Event::DeletedPageFound { files, next } => self.remove_page(files, next, effects),
            Event::FilesFound(reason, files) => self.remove_unneeded(reason, files, effects),
            Event::DeletedRowFound { key, change, row } => self.change_deleted_row(&key, change, row, effects),
            Event::WriteEnded(ticket, result) => self.end_write(ticket, result, effects),

            Event::Sealed => self.sealed(),
            Event::FlushRequested { offered } => effects.extend(self.begin_flush(offered).map(Effect::Act)),
            Event::FlushEnded(ticket, result) => self.end_flush(ticket, result),
            Event::SaveRequested => effects.push(self.begin_save().into()),
            Event::SaveEnded(ticket, result) => self.end_save(ticket, result),

            Event::NotRead(keys, fault) => {
                effects.extend(keys.into_iter().map(|key| LookUp::Copy(key, CopyEvent::NotRead(fault.clone())).into()));
            }
            Event::ReadRequested(key, purpose) => effects.push(self.begin_read(key, purpose).into()),
            Event::ReadEnded { ticket, key, result } => self.end_read(ticket, key, result, effects),

            Event::ReadWaits { key, source, waiter } => self.add_waiter(&key, source, waiter, effects),
            Event::RelayRequested => effects.push(Action::Relay(self.queue.take_relays()).into()),
            Event::RepairRequested { peers } => self.begin_repair(peers, effects),
            Event::MissingPageFound { keys, next } => self.repair_page(keys, next, effects),
            Event::FetchBegan => self.begin_fetch(effects),
            Event::MembersAsked(ticket, verdicts) => self.conclude(ticket, verdicts, effects),
            Event::RepairEnded(ticket) => self.end_repair(ticket, effects),
            Event::InquiryRequested => self.begin_inquiry(effects),

            Event::CaughtUp => self.caught_up(),
            Event::CheckRequested => self.begin_check(effects),
            Event::ListedPageFound { keys, next } => self.check_page(keys, next, effects),
            Event::CheckEnded(ticket) => self.end_check(ticket),

            Event::Attached(member) => self.attach(member),
            Event::RecordSaved(record) => self.ownership.record = record,
            Event::StoreReplaced => self.found_replaced(effects),
            Event::StoreClaimed => self.claimed(effects),
            Event::PeersSeen { has_recognised_peer } => self.ownership.has_recognised_peer = has_recognised_peer,

            Event::TaskStarted => self.schedule = Some(JobSchedule::default()),
            Event::TaskStopped => self.task_stopped(effects),
            Event::JobRequested { now } => effects.extend(self.begin_job(now).map(Effect::Act)),
            Event::JobEnded { job, outcome, now } => self.end_job(job, outcome, now),
        }
    }

    fn handle_copy(&mut self, facts: &CopyFacts, event: CopyEvent<Block>, effects: &mut Effects<Block, Waiter>) {
        match event {
            CopyEvent::Put(block) => self.put(facts, block, effects),
            CopyEvent::Adopted => self.adopt(facts, effects),
            CopyEvent::KeyRestored(origin) => self.restore_key(facts, origin, effects),
            CopyEvent::PutRestored(block) => self.make_pending(facts, block, effects),
            CopyEvent::Loaded(block) => self.load_pending(facts, block, effects),
            CopyEvent::Distrusted if facts.is_listed => self.make_missing(facts, effects),
            CopyEvent::NotRead(fault) => self.not_read(facts, fault, effects),
            CopyEvent::Verified => self.make_repaired(facts, effects),
            CopyEvent::FoundAbsent => effects.push(self.deny(facts).into()),
            CopyEvent::FetchedStored { bytes } => self.fetched_stored(facts, bytes, effects),
            CopyEvent::FetchedRejected(block, fault) => self.fetched_rejected(facts, block, fault, effects),
            CopyEvent::Denied(verdict) => self.make_lost(facts, verdict, effects),
            CopyEvent::NotAsked if facts.is_missing() => self.queue.request_pass(),
            CopyEvent::Distrusted | CopyEvent::NotAsked => {}
        }
    }
}
