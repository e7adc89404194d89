//! The block tracker: the state machine that decides what happens to a member's copies of blocks. The crate
//! documentation has its states and invariants.
//!
//! It calls no store, peer or clock, and reads only its own [rows](crate::rows). Commands, and the results of the store's calls,
//! are its inputs. Its output is the next [`StoreJob`], which [`work`](crate::work) and [`task`](crate::task) carry out.
//!
//! | module | decides |
//! |---|---|
//! | [`state`] | nothing: it has the data |
//! | [`commands`] | what a command or a restored snapshot does to a key |
//! | [`pending_writes`] | which acknowledged blocks the store gets next |
//! | [`saving`] | what a flush covers, and what a saved state must contain |
//! | [`removals`] | when a file is deleted |
//! | [`repairs`], [`queue`] | which blocks are missing or lost, and which are fetched next |
//! | [`ownership`] | whether the store is the member's own |
//! | [`jobs`] | when each kind of work is due |

mod commands;
mod jobs;
mod ownership;
mod pending_writes;
mod queue;
mod removals;
mod repairs;
mod saving;
mod state;

use std::io;

use blockraft_raft::StoreReport;

pub(crate) use self::queue::{REPAIR_KEYS_MAX, RepairWaiter};
pub(crate) use self::repairs::BlockAbsenceVerdict;
#[cfg(test)]
pub(crate) use self::saving::backpressure;
pub(crate) use self::state::BlockTracker;
pub(crate) use self::state::ownership::{OwnershipRecord, group_of, is_taken_over};
pub(crate) use self::state::schedule::StoreJob;

use self::queue::RepairQueue;
use self::state::ownership::StoreOwnership;
use self::state::pending_writes::PendingWrites;
use self::state::removals::PendingBlockRemovals;
use self::state::{RestorePhase, StartupPhase, StoreError, UnflushedWrites};
use crate::backend::BlockStoreBackend;
use crate::key::Key;
use crate::list::BlockList;
use crate::rows::{BufferedRowTable, KeySet};

impl<B: BlockStoreBackend> BlockTracker<B> {
    /// Mutable access to the block list's storage, for saved data that doesn't concern block copies, such as the log
    /// position and request records.
    pub(crate) const fn rows_mut(&mut self) -> &mut BufferedRowTable {
        &mut self.list.rows
    }

    /// Creates a tracker with an empty list in memory.
    pub(crate) fn new(is_durable: bool) -> Self {
        Self::with_list(BlockList::new(BufferedRowTable::default()), is_durable)
    }

    /// Creates a tracker from the block list saved in `rows`, including any saved blocks that aren't in the store yet.
    pub(crate) fn load(rows: BufferedRowTable) -> io::Result<Self> {
        let mut list = BlockList::new(rows);
        list.load()?;
        let mut tracker = Self::with_list(list, true);
        tracker.load_pending()?;
        Ok(tracker)
    }

    fn with_list(list: BlockList, is_durable: bool) -> Self {
        Self {
            stage: StartupPhase::Replaying { needs_check: list.count() > 0 },
            list,
            is_durable,
            has_saved_lists: false,
            install: RestorePhase::Finished,
            ownership: StoreOwnership::default(),
            pending_writes: PendingWrites::new(),
            unflushed: UnflushedWrites::default(),
            removals: PendingBlockRemovals::new(),
            queue: RepairQueue::new(),
            schedule: None,
            inquiry: 0,
            restores: 0,
            has_refused_fetched: false,
            last_error: None,
            progress: 0,
            repaired: 0,
        }
    }

    pub(crate) const fn list(&self) -> &BlockList {
        &self.list
    }

    /// See [`BlockList::set_entry`].
    pub(crate) fn set_entry(&mut self, key: &[u8], value: Option<Vec<u8>>) -> io::Result<()> {
        self.list.set_entry(key, value)
    }

    /// See [`BlockList::freeze`].
    pub(crate) fn freeze(&mut self, needs_blocks: bool) -> u64 {
        self.list.freeze(needs_blocks)
    }

    pub(crate) fn release(&mut self, view: u64) {
        if self.list.release(view) {
            self.removals.request_scan();
        }
    }

    /// Reports the health of this member's store. The member counts as complete if the only blocks that it is missing
    /// are those that no member has.
    pub(crate) fn report(&self) -> StoreReport {
        let lost = self.list.rows.count(self.lost());
        let can_be_fetched = lost < self.list.rows.count(KeySet::Missing);
        // While the store is full, report the blocks that wait for space as missing. They are durable in the log or the
        // saved state, but such a member shouldn't take on more.
        let refused = if self.pending_writes.is_refused() { self.pending_writes.count() } else { 0 };
        let mut report = StoreReport::default();
        report.health.missing = self.without_durable_copy().map(|count| count + refused);
        report.health.lost = lost;
        report.health.is_full = self.pending_writes.is_refused() || self.has_refused_fetched && can_be_fetched;
        report.progress = self.progress;
        report.blocks = self.list.count();
        report.repaired = self.repaired;
        report.is_recognised = self.ownership.is_recognised();
        report.unconfirmed_losses = self.list.rows.count(KeySet::Unconfirmed);
        report.error = self.store_error().map(|error| error.to_string());
        report
    }

    /// The number of replicated blocks that a direct reader of the store may not find; `None` until that is known.
    pub(crate) fn missing_blocks(&self) -> Option<u64> {
        self.without_durable_copy().map(|count| count + self.pending_writes.count())
    }

    /// The number of replicated blocks of which this member has no durable copy. `None` while that is unknown, for
    /// example before the startup check has finished.
    fn without_durable_copy(&self) -> Option<u64> {
        let is_known = self.is_checked() && self.install != RestorePhase::Listing && self.list.rows.check().is_ok();
        is_known.then_some(self.list.rows.count(KeySet::Missing) + self.unflushed.repairs)
    }

    /// Whether the startup check is complete or unnecessary: every block that the store lacked at the start is recorded
    /// as missing, both in memory and in the saved state.
    fn is_checked(&self) -> bool {
        matches!(self.stage, StartupPhase::Replaying { needs_check: false } | StartupPhase::Ready)
            && !self.ownership.is_joining()
    }

    pub(crate) const fn has_caught_up(&self) -> bool {
        !matches!(self.stage, StartupPhase::Replaying { .. })
    }

    /// Records that the member has applied all entries that were committed before its start.
    pub(crate) fn caught_up(&mut self) {
        self.stage = match self.stage {
            StartupPhase::Replaying { needs_check: true } => StartupPhase::Checking { after: None },
            _ if self.ownership.is_joining() => StartupPhase::Saving,
            _ => StartupPhase::Ready,
        };
        self.queue.request_pass();
    }

    /// The store's last error, unless its block has been stored or deleted since.
    pub(crate) fn store_error(&self) -> Option<io::Error> {
        let StoreError { key, error, .. } = self.last_error.as_ref()?;
        let is_current = self.pending_writes.get(key).is_some() || self.is_missing(key).unwrap_or(false);
        let id = B::parse(key).ok().filter(|_| is_current)?;
        Some(io::Error::new(error.kind(), format!("block {id}: {error}")))
    }

    /// Whether no repair can overcome the [`store_error`](Self::store_error).
    pub(crate) fn is_unrepairable(&self) -> bool {
        self.last_error.as_ref().is_some_and(|error| error.is_unrepairable)
    }

    fn record_error(&mut self, key: &Key, error: &io::Error, is_unrepairable: bool) {
        let earlier = self.last_error.take();
        let was_unrepairable = earlier.is_some_and(|earlier| earlier.is_unrepairable && earlier.key == *key);
        self.last_error = Some(StoreError {
            key: key.clone(),
            error: io::Error::new(error.kind(), error.to_string()),
            is_unrepairable: is_unrepairable || was_unrepairable,
        });
    }
}
