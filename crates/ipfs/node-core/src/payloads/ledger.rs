//! The ledger, which tracks the state of each block in use on this node for reservations, puts and reclamation.
//!
//! A block counts as stored only once the store has reported it durable. At most one store operation is in progress per
//! block: a put of a block being written joins that write, and a put of a block being reclaimed waits, then writes the
//! block again. A block that is durable, in the catalog and not in use is no longer tracked, because the store can be
//! asked about it.

mod outcomes;
mod reclaiming;
pub(crate) mod record;
mod schedule;
mod staging;
mod superseded;
mod watch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use blockraft_blocks::Multihash;
use blockraft_types::{BootNonce, LogIndex};

use crate::payloads::capacity::StoreCapacity;
use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::cursor_map::CursorMap;
use crate::payloads::effect::{ExchangeEffect, ExistingCopyPolicy, WriteSpaceAllowance};
use crate::payloads::input::StoreFailure;
use crate::payloads::ledger::record::{
    CatalogVisibility, GracePeriodState, LeaseHolder, LedgerRecord, PayloadWaiter, StorageState, count,
};
use crate::payloads::ledger::schedule::{ReclaimDeadline, ReclaimSchedule};
use crate::payloads::ledger::staging::{StagedLocation, StagingBudget, StagingCharge};
use crate::payloads::payload::{BlockDescriptor, Payload};
use crate::payloads::status::LeaseCounts;

/// Whether a block is available on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LocalBlockPresence {
    /// The ledger doesn't know; the block store must be queried.
    Unknown,
    /// A store operation on the block is in progress. The block is reported as changed when it finishes.
    Busy,
    Durable,
    Absent,
}

/// The result of a payload write, for one of the components that waited for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CompletedPayloadWait {
    pub(crate) named: BlockDescriptor,
    pub(crate) waiter: PayloadWaiter,
    pub(crate) result: Result<(), StoreFailure>,
}

#[derive(Debug)]
pub(crate) struct BlockLedger<P> {
    records: CursorMap<LedgerRecord<P>>,
    /// The schedule of unused blocks, each to be reclaimed at its deadline unless it turns out to be in the catalog.
    due: ReclaimSchedule,
    /// Blocks whose reclamation deadline is a future tick. They are added to the schedule `due` only just before the
    /// schedule is next used: most blocks get their log entry before then, and so are never added.
    due_later: Vec<Multihash>,
    /// Deleted blocks, keyed by the index of the log entry that deleted them. Their bytes are kept until the log is
    /// compacted past that entry.
    held: BTreeMap<LogIndex, BTreeSet<Multihash>>,
    held_blocks: usize,
    watched: BTreeSet<Multihash>,
    compacted: LogIndex,
    completed: VecDeque<CompletedPayloadWait>,
    changed: VecDeque<Multihash>,
    leases: LeaseCounts,
    staging: StagingBudget,
    /// Bytes of payloads being written or waiting for another operation on their block.
    storing_bytes: u64,
    /// The number of payload writes in progress.
    writes: usize,
    /// The tick at which a write last completed, or at which writing resumed after an idle period. Used to detect a
    /// stalled store.
    write_moved_at: u64,
    reclaiming: usize,
    reclaimed: u64,
    poisoned: bool,
    capacity: StoreCapacity,
    stall_ticks: u64,
    now: u64,
    grace_ticks: u64,
    evict_ticks_min: u64,
}

impl<P: Payload> BlockLedger<P> {
    pub(crate) fn new(config: &PayloadExchangeConfig, boot: BootNonce) -> Self {
        Self {
            records: CursorMap::new(boot),
            due: ReclaimSchedule::default(),
            due_later: Vec::new(),
            held: BTreeMap::new(),
            held_blocks: 0,
            watched: BTreeSet::new(),
            compacted: LogIndex::ZERO,
            completed: VecDeque::new(),
            changed: VecDeque::new(),
            leases: LeaseCounts::default(),
            staging: StagingBudget::new(config),
            storing_bytes: 0,
            writes: 0,
            write_moved_at: 0,
            reclaiming: 0,
            reclaimed: 0,
            poisoned: false,
            capacity: StoreCapacity::new(config.full_ticks),
            stall_ticks: config.stall_ticks,
            now: 0,
            grace_ticks: config.grace_ticks,
            evict_ticks_min: config.evict_ticks_min,
        }
    }

    pub(crate) fn tick(&mut self, now: u64) {
        self.now = now;
        self.complete_due();
        self.records.shrink();
    }

    fn complete_due(&mut self) {
        for name in core::mem::take(&mut self.due_later) {
            if let Some(due) = self.records.get(&name).and_then(|record| record.due) {
                self.due.insert(due, name);
            }
        }
    }

    pub(crate) fn presence(&self, name: Multihash) -> LocalBlockPresence {
        match self.records.get(&name).map(|record| record.state) {
            None | Some(StorageState::Unknown) => LocalBlockPresence::Unknown,
            Some(StorageState::Statting | StorageState::Storing(..) | StorageState::Reclaiming) => {
                LocalBlockPresence::Busy
            }
            Some(StorageState::Durable) => LocalBlockPresence::Durable,
            Some(StorageState::Absent | StorageState::Damaged) => LocalBlockPresence::Absent,
        }
    }

    /// Whether the block's durable copy was written so recently that it is assumed intact, and a repeated put needn't
    /// go to the store.
    pub(crate) fn is_trusted(&self, name: Multihash) -> bool {
        self.records
            .get(&name)
            .is_some_and(|record| record.state == StorageState::Durable && self.now < record.trusted_until)
    }

    /// Whether storing the block again would start no write, because its copy was written recently or is being written.
    pub(crate) fn needs_no_write(&self, name: Multihash) -> bool {
        self.is_trusted(name)
            || self.records.get(&name).is_some_and(|record| matches!(record.state, StorageState::Storing(..)))
    }

    /// Returns the length in bytes of the block's local copy, if that copy is known to be durable.
    pub(crate) fn durable_length(&self, name: Multihash) -> Option<u32> {
        self.records
            .get(&name)
            .filter(|_| self.presence(name) == LocalBlockPresence::Durable)
            .map(|record| record.length)
    }

    /// Leases the block, so that a reclamation can't start. The block may be absent.
    pub(crate) fn lease(&mut self, name: Multihash, holder: LeaseHolder) {
        let record = self.records.get_or_insert(name, LedgerRecord::new);
        *count(&mut record.leases, holder) += 1;
        *count(&mut self.leases, holder) += 1;
        self.settle(name);
    }

    pub(crate) fn release(&mut self, name: Multihash, holder: LeaseHolder) {
        if let Some(record) = self.records.get_mut(&name)
            && *count(&mut record.leases, holder) > 0
        {
            *count(&mut record.leases, holder) -= 1;
            *count(&mut self.leases, holder) -= 1;
            self.settle(name);
        }
    }

    /// Makes the payload durable, and reports the result to the waiter.
    pub(crate) fn store(
        &mut self,
        payload: P,
        waiter: PayloadWaiter,
        space: WriteSpaceAllowance,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let named = payload.named();
        if self.poisoned {
            self.completed.push_back(CompletedPayloadWait { named, waiter, result: Err(StoreFailure::Poisoned) });
            return;
        }
        let now = self.now;
        let record = self.records.get_or_insert(named.name, LedgerRecord::new);
        // The block isn't in the catalog, so restart the grace period after which it is deleted: the requesting node
        // may rely on this copy once the write is acknowledged.
        if record.row != CatalogVisibility::Visible {
            record.staged_since = Some(now);
        }
        record.grace = GracePeriodState::Granted;
        record.check = None;
        match record.state {
            StorageState::Durable if now < record.trusted_until => {
                self.completed.push_back(CompletedPayloadWait { named, waiter, result: Ok(()) });
            }
            // Write even if an older durable copy exists, because it may have been corrupted. The store keeps the old
            // copy only if it is intact.
            StorageState::Durable | StorageState::Unknown | StorageState::Absent | StorageState::Damaged => {
                let intent = record.intent();
                record.state = StorageState::Storing(intent, space);
                record.trusted_until = now.saturating_add(self.grace_ticks);
                record.length = named.length;
                record.waiters.push(waiter);
                self.storing_bytes += u64::from(named.length);
                self.write_begins();
                out.push(ExchangeEffect::Store { payload, intent, space });
            }
            StorageState::Storing(..) => record.waiters.push(waiter),
            StorageState::Statting | StorageState::Reclaiming => {
                record.waiters.push(waiter);
                if record.again.replace(Box::new((payload, ExistingCopyPolicy::Keep))).is_none() {
                    self.storing_bytes += u64::from(named.length);
                }
            }
        }
        self.settle(named.name);
    }

    /// Asks the store whether it has the block, unless that is already known or an operation on the block is in
    /// progress.
    pub(crate) fn stat(&mut self, name: Multihash, out: &mut Vec<ExchangeEffect<P>>) {
        let record = self.records.get_or_insert(name, LedgerRecord::new);
        if record.state == StorageState::Unknown {
            record.state = StorageState::Statting;
            out.push(ExchangeEffect::Stat { name });
        }
        self.settle(name);
    }

    /// Records a missing or damaged copy found by a read.
    pub(crate) fn damaged(&mut self, name: Multihash, length: u32) {
        let record = self.records.get_or_insert(name, LedgerRecord::new);
        // Mark the copy as damaged even while a `Stat` is asking the store whether it exists. The copy is known to be
        // bad, so that response will be ignored.
        let is_statting = record.state == StorageState::Statting && record.again.is_none();
        if is_statting || matches!(record.state, StorageState::Unknown | StorageState::Durable | StorageState::Absent) {
            record.state = StorageState::Damaged;
            record.length = length;
            if record.row != CatalogVisibility::Absent {
                record.row = CatalogVisibility::Visible;
            }
        }
        self.settle(name);
    }

    pub(crate) fn stored(&mut self, name: Multihash, result: Result<(), StoreFailure>) {
        let Some(record) = self.records.get_mut(&name) else { return };
        let StorageState::Storing(intent, space) = record.state else { return };
        self.storing_bytes = self.storing_bytes.saturating_sub(u64::from(record.length));
        self.writes = self.writes.saturating_sub(1);
        self.write_moved_at = self.now;
        record.state = match (result, intent) {
            (Ok(()), _) => StorageState::Durable,
            (Err(_), ExistingCopyPolicy::Keep) => StorageState::Unknown,
            // The write failed to replace a bad copy, so mark the block as `Damaged`. With `Unknown`, the store would
            // be queried, and might report the bad copy as present.
            (Err(_), ExistingCopyPolicy::Replace) => StorageState::Damaged,
        };
        record.is_suspected = result.is_err();
        let named = BlockDescriptor { name, length: record.length };
        let is_probe = matches!(record.waiters[..], [PayloadWaiter::Probe]);
        for waiter in core::mem::take(&mut record.waiters) {
            self.completed.push_back(CompletedPayloadWait { named, waiter, result });
        }
        if is_probe {
            self.note_probe(named, result);
        } else {
            self.note_write(named.length, space, result);
        }
        self.changed.push_back(name);
        self.settle(name);
    }

    pub(crate) fn statted(&mut self, name: Multihash, length: Option<u32>, out: &mut Vec<ExchangeEffect<P>>) {
        let Some(record) = self.records.get_mut(&name).filter(|record| record.state == StorageState::Statting) else {
            return;
        };
        if let Some(length) = length {
            record.state = StorageState::Durable;
            record.length = length;
            record.trusted_until = 0;
        } else {
            record.state = StorageState::Absent;
        }
        self.store_again(name, out);
        self.changed.push_back(name);
        self.settle(name);
    }

    pub(crate) fn removed(
        &mut self,
        name: Multihash,
        result: Result<(), StoreFailure>,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let Some(record) = self.records.get_mut(&name).filter(|record| record.state == StorageState::Reclaiming) else {
            return;
        };
        self.reclaiming -= 1;
        if result.is_ok() {
            record.state = StorageState::Absent;
            self.reclaimed += 1;
        } else {
            // The deletion failed, so the block may or may not exist. Retry after another grace period.
            record.state = StorageState::Unknown;
            record.row = CatalogVisibility::Absent;
            record.staged_since = Some(self.now);
        }
        self.note_failure(0, result);
        self.store_again(name, out);
        self.changed.push_back(name);
        self.settle(name);
    }

    pub(crate) fn log_gained(&mut self, named: BlockDescriptor) {
        let record = self.records.get_or_insert(named.name, LedgerRecord::new);
        if record.state == StorageState::Unknown {
            record.length = named.length;
            record.is_suspected = true;
        }
        record.log_entries += 1;
        self.settle(named.name);
    }

    /// Records that a log entry no longer protects the block from deletion. If the entry was truncated, the block first
    /// gets a grace period.
    pub(crate) fn log_lost(&mut self, name: Multihash, end: LogProtectionEnd) {
        if let Some(record) = self.records.get_mut(&name) {
            record.log_entries = record.log_entries.saturating_sub(1);
            if end == LogProtectionEnd::Truncated && record.row != CatalogVisibility::Visible {
                record.staged_since.get_or_insert(self.now);
            }
            self.settle(name);
        }
    }

    /// Records that the block is in the catalog.
    pub(crate) fn created(&mut self, name: Multihash) {
        if let Some(record) = self.records.get_mut(&name) {
            record.row = CatalogVisibility::Visible;
            record.staged_since = None;
            self.settle(name);
        }
    }

    /// Records that the log entry at `index` deleted a block. The block's bytes stay until the log is compacted past
    /// that entry.
    pub(crate) fn deleted(&mut self, name: Multihash, index: LogIndex) {
        let record = self.records.get_or_insert(name, LedgerRecord::new);
        record.row = CatalogVisibility::Absent;
        record.trusted_until = 0;
        record.held_until = record.held_until.max(index);
        self.held_blocks += usize::from(self.held.entry(index).or_default().insert(name));
        self.settle(name);
    }

    /// Allows the blocks deleted by entries up to `through`, which are now compacted, to be reclaimed. Handles a
    /// limited number per call, and returns the index reached.
    pub(crate) fn compacted(&mut self, through: LogIndex) -> LogIndex {
        let mut settled = 0;
        while let Some(first) = self.held.first_entry().filter(|first| *first.key() <= through) {
            if settled >= SETTLED_AT_ONCE {
                return self.compacted;
            }
            let (index, names) = first.remove_entry();
            self.compacted = self.compacted.max(index);
            settled += names.len();
            self.held_blocks -= names.len();
            names.into_iter().for_each(|name| self.settle(name));
        }
        self.compacted = self.compacted.max(through);
        through
    }

    /// Forgets which blocks are in the catalog, after a snapshot has replaced it. Every block must be looked up again.
    pub(crate) fn forget_rows(&mut self) {
        self.watched.clear();
        let names: Vec<Multihash> = self.records.keys().copied().collect();
        for name in names {
            if let Some(record) = self.records.get_mut(&name) {
                record.row = CatalogVisibility::Unknown;
                record.check = None;
                // The block may no longer be in the catalog, so start the grace period after which an unreferenced
                // block is deleted.
                record.staged_since.get_or_insert(self.now);
            }
            self.settle(name);
        }
    }

    /// The first delete entry not yet compacted, and the number of deleted blocks waiting for compaction.
    pub(crate) fn held_back(&self) -> Option<(LogIndex, usize)> {
        self.held.first_key_value().map(|(index, _)| (*index, self.held_blocks))
    }

    /// Records a block that the sweep found in the store but not in the catalog: an orphan from an earlier run, unless
    /// the ledger already tracks it. The listing may be outdated, so the block may be gone.
    pub(crate) fn found_orphan(&mut self, named: BlockDescriptor) {
        if !self.listed(named.name) {
            let mut record = LedgerRecord::new();
            record.is_suspected = true;
            record.grace = GracePeriodState::Orphan;
            record.length = named.length;
            record.staged_since = Some(self.now);
            self.records.get_or_insert(named.name, || record);
            self.settle(named.name);
        }
    }

    /// Records that a listing of the store included the block. Returns whether the ledger already tracks it, and so
    /// will decide whether to reclaim it.
    pub(crate) fn listed(&mut self, name: Multihash) -> bool {
        let Some(record) = self.records.get_mut(&name) else { return false };
        record.is_suspected |= record.state == StorageState::Unknown;
        true
    }

    pub(crate) fn next_completed(&mut self) -> Option<CompletedPayloadWait> {
        self.completed.pop_front()
    }

    /// Takes the next block whose store operation has finished.
    pub(crate) fn next_changed(&mut self) -> Option<Multihash> {
        self.changed.pop_front()
    }

    pub(crate) const fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    pub(crate) const fn is_short(&self) -> bool {
        self.capacity.is_short()
    }

    pub(crate) const fn refused(&self) -> Option<u32> {
        self.capacity.refused()
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.capacity.is_full(self.now)
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        self.writes > 0 && self.write_moved_at.saturating_add(self.stall_ticks) <= self.now
    }

    pub(crate) const fn staged(&self) -> (usize, u64) {
        (self.staging.blocks, self.staging.bytes)
    }

    pub(crate) const fn staged_and_surplus_blocks(&self) -> usize {
        self.staging.blocks + self.staging.surplus_blocks
    }

    pub(crate) const fn storing_bytes(&self) -> u64 {
        self.storing_bytes
    }

    pub(crate) const fn reclaiming(&self) -> usize {
        self.reclaiming
    }

    pub(crate) const fn reclaimed(&self) -> u64 {
        self.reclaimed
    }

    pub(crate) const fn leases(&self) -> LeaseCounts {
        self.leases
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    const fn write_begins(&mut self) {
        if self.writes == 0 {
            self.write_moved_at = self.now;
        }
        self.writes += 1;
    }

    fn store_again(&mut self, name: Multihash, out: &mut Vec<ExchangeEffect<P>>) {
        let Some(record) = self.records.get_mut(&name) else { return };
        let Some((payload, intent)) = record.again.take().map(|again| *again) else { return };
        if self.poisoned {
            let named = payload.named();
            self.storing_bytes = self.storing_bytes.saturating_sub(u64::from(named.length));
            for waiter in core::mem::take(&mut record.waiters) {
                self.completed.push_back(CompletedPayloadWait { named, waiter, result: Err(StoreFailure::Poisoned) });
            }
            return;
        }
        record.state = StorageState::Storing(intent, WriteSpaceAllowance::Common);
        record.trusted_until = self.now.saturating_add(self.grace_ticks);
        record.length = payload.length();
        self.write_begins();
        out.push(ExchangeEffect::Store { payload, intent, space: WriteSpaceAllowance::Common });
    }

    /// Updates a block's staging charge and reclamation deadline after its record has changed, and drops the record if
    /// it is no longer needed.
    fn settle(&mut self, name: Multihash) {
        self.watched.remove(&name);
        let Some(record) = self.records.get_mut(&name) else { return };

        let logged = record.log_entries > 0;
        let takes_space = matches!(record.state, StorageState::Durable | StorageState::Storing(..))
            || (record.state == StorageState::Unknown && record.is_suspected);
        let staged = takes_space && !logged && record.row != CatalogVisibility::Visible;
        if staged && record.staged_since.is_some() {
            let location = if matches!(record.state, StorageState::Storing(..)) {
                StagedLocation::Arriving
            } else {
                StagedLocation::Stored
            };
            record.charge = Some(self.staging.charge(record.charge, record.length, location));
        } else {
            self.staging.refund(record.charge.take());
        }

        let busy =
            matches!(record.state, StorageState::Statting | StorageState::Storing(..) | StorageState::Reclaiming);
        let used = logged || record.leases.total() > 0;
        let there = match record.state {
            StorageState::Durable => true,
            StorageState::Unknown => record.is_suspected || record.row == CatalogVisibility::Absent,
            StorageState::Statting
            | StorageState::Storing(..)
            | StorageState::Absent
            | StorageState::Damaged
            | StorageState::Reclaiming => false,
        };
        let forget =
            !busy && !used && (!there || record.row == CatalogVisibility::Visible) && record.leases.total() == 0;
        let candidate = !busy && !used && there && record.row != CatalogVisibility::Visible;
        let held_back = record.held_until > self.compacted && record.row == CatalogVisibility::Absent;
        let due = if candidate && !held_back {
            let ticks = if record.awaits_eviction() { self.evict_ticks_min } else { self.grace_ticks };
            let since = record.staged_since.filter(|_| record.grace != GracePeriodState::Forfeited);
            let tick = since.map_or(self.now, |since| since.saturating_add(ticks));
            Some(ReclaimDeadline { tick, is_surplus: record.charge == Some(StagingCharge::Surplus) })
        } else {
            record.check = None;
            None
        };
        let due = if record.check.is_some() { None } else { due };
        let overdue = record
            .due
            .zip(due)
            .is_some_and(|(old, new)| old.tick <= self.now && new.tick <= self.now && old.is_surplus == new.is_surplus);
        if record.due != due && !overdue {
            if let Some(old) = record.due {
                self.due.remove(old, name);
            }
            match due {
                Some(new) if self.now < new.tick => self.due_later.push(name),
                Some(new) => self.due.insert(new, name),
                None => {}
            }
            record.due = due;
        }
        if forget {
            self.records.swap_remove(&name);
        }
    }
}

/// Why an entry no longer protects a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogProtectionEnd {
    /// The entry was applied, and the block is now in the catalog.
    Applied,
    Compacted,
    Truncated,
}

/// The maximum number of deleted blocks processed in one step after a compaction: about a millisecond of work for the
/// consensus loop.
const SETTLED_AT_ONCE: usize = 4_096;
