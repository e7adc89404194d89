//! Tracks which blocks are missing, and which are lost.

use std::io;

use crate::backend::{BlockStoreBackend, PAGE_KEYS};
use crate::key::Key;
use crate::rows::{KeyPage, KeySet};
use crate::tracker::queue::RepairWaiter;
use crate::tracker::state::{BlockTracker, RestorePhase, StartupPhase};

/// How certain a member is that it lacks a block that it can't supply. The variants are ordered from least to most
/// certain, and the group's verdict is the least certain one of any member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BlockAbsenceVerdict {
    /// The member can't rule out that it has a copy, or the block isn't in its block list.
    Unknown,
    /// The member's store has no copy, but isn't recognised as the member's own.
    Unconfirmed,
    /// The member lists the block, and has no copy.
    Confirmed,
}

/// The tracker's state just before a read of the store. Comparing it afterwards shows whether the read's result is
/// still valid.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PreReadTrackerState {
    /// The number of snapshot restores so far, which reveals a restore during the read. `None` while the member is
    /// catching up, restoring or identifying its store: a read that finds nothing then doesn't prove that the member
    /// lacks the block.
    settled: Option<u64>,
    removal_events: u64,
}

impl<B: BlockStoreBackend> BlockTracker<B> {
    pub(crate) fn is_missing(&self, key: &Key) -> io::Result<bool> {
        self.list.rows.contains(KeySet::Missing, key)
    }

    pub(crate) fn is_lost(&self, key: &Key) -> io::Result<bool> {
        self.list.rows.contains(self.lost(), key)
    }

    /// Whether no member has found the block, and one of them may lack it only because its volume isn't mounted.
    pub(crate) fn is_unconfirmed_loss(&self, key: &Key) -> io::Result<bool> {
        self.list.rows.contains(KeySet::Unconfirmed, key)
    }

    pub(super) const fn lost(&self) -> KeySet {
        KeySet::Lost(self.inquiry)
    }

    /// Marks the block as missing and queues it for repair, if it is in the block list and isn't waiting to be written
    /// to the store.
    pub(crate) fn set_missing(&mut self, key: &Key) -> io::Result<()> {
        if self.list.has(key)? { self.add_missing(key) } else { Ok(()) }
    }

    /// As [`set_missing`](Self::set_missing), for a key that is listed.
    pub(super) fn add_missing(&mut self, key: &Key) -> io::Result<()> {
        if self.pending_writes.get(key).is_none() && self.list.rows.set(KeySet::Missing, key, true)? {
            self.queue.add(key);
        }
        Ok(())
    }

    /// Clears the block's missing and lost status. Returns whether it was missing.
    pub(super) fn clear_missing(&mut self, key: &Key) -> io::Result<bool> {
        self.set_absence(key, BlockAbsenceVerdict::Unknown)?;
        self.list.rows.set(KeySet::Missing, key, false)
    }

    /// Records that a read found no intact copy of a block, or failed with `error`.
    pub(crate) fn not_read(&mut self, key: &Key, error: Option<&io::Error>) -> io::Result<()> {
        if self.list.has(key)? && self.expects_file(key)? {
            self.queue.has_found_damage = true;
            self.add_missing(key)?;
        }
        match error {
            Some(error) if self.is_missing(key)? => self.record_error(key, error, false),
            Some(_) => {}
            None => drop(self.last_error.take_if(|earlier| earlier.key == *key)),
        }
        Ok(())
    }

    /// Returns the next page of keys for the startup check to look up in the store. If the store may have torn copies,
    /// marks them all as missing instead, so that each is verified.
    pub(crate) fn begin_check(&mut self) -> io::Result<KeyPage> {
        let StartupPhase::Checking { after } = &self.stage else { return Ok(KeyPage::default()) };
        let mut page = self.list.rows.page(KeySet::Listed, after.as_ref(), PAGE_KEYS)?;
        if self.ownership.may_have_torn_copies() {
            page.keys.drain(..).try_for_each(|key| self.add_missing(&key))?;
        }
        Ok(page)
    }

    /// Records the progress of the startup check for missing blocks: it has covered the listed keys up to `next`, or
    /// all of them for `None`.
    pub(crate) fn checked(&mut self, next: Option<Key>) {
        self.progress += 1;
        self.stage = match next {
            Some(next) => StartupPhase::Checking { after: Some(next) },
            None if self.list.rows.count(KeySet::Missing) > 0 || self.ownership.is_joining() => StartupPhase::Saving,
            None => StartupPhase::Ready,
        };
    }

    pub(crate) fn read_mark(&self) -> PreReadTrackerState {
        let is_settled =
            self.has_caught_up() && self.install == RestorePhase::Finished && !self.ownership.is_undecided();
        PreReadTrackerState { settled: is_settled.then_some(self.restores), removal_events: self.removals.events }
    }

    /// Returns how certain it is that this member lacks the block, after a read that began at `mark` completed without
    /// finding an intact copy.
    pub(crate) fn absence(&self, key: &Key, mark: PreReadTrackerState) -> BlockAbsenceVerdict {
        // The failed read proves nothing if the member was catching up, restoring or identifying its store meanwhile.
        // Nor does it on a joining member, whose log may contain puts that it hasn't written to the store.
        let is_settled =
            mark.settled.is_some() && mark.settled == self.read_mark().settled && !self.ownership.is_joining();
        if !is_settled || !self.is_missing(key).unwrap_or(false) {
            BlockAbsenceVerdict::Unknown
        } else if self.ownership.is_recognised() {
            BlockAbsenceVerdict::Confirmed
        } else {
            BlockAbsenceVerdict::Unconfirmed
        }
    }

    /// Records that a read which began at `mark` has found an intact copy. Returns false if its file may have been
    /// deleted since.
    pub(crate) fn verified(&mut self, key: &Key, mark: PreReadTrackerState) -> io::Result<bool> {
        let is_current = mark.removal_events == self.removals.events && self.removals.events.is_multiple_of(2);
        if is_current {
            self.set_repaired(key)?;
        }
        Ok(is_current)
    }

    /// Whether blocks fetched from peers may be written to the store yet. They may only after the startup check has
    /// been saved: a power cut may tear a fetched copy, and the next start notices that only if the saved state records
    /// the block as missing.
    pub(crate) fn may_store_fetched(&self) -> bool {
        self.is_checked()
    }

    /// Queues `key` for repair again, because its block was fetched before the store may be written. Returns the reads
    /// that wait for the block, so that the caller can give it to them.
    pub(crate) fn fetched_early(&mut self, key: &Key) -> Vec<RepairWaiter> {
        self.queue.add(key);
        self.queue.take_waiters(key)
    }

    /// Records that the store has accepted a fetched block, and can read it.
    pub(crate) fn fetched(&mut self, key: &Key, block: &B::Block) -> io::Result<()> {
        self.has_refused_fetched = false;
        self.repaired += u64::from(self.is_missing(key)?);
        self.count_unflushed(core::slice::from_ref(block));
        self.set_repaired(key)
    }

    /// Records that the store is full, or can't read the fetched block. The block stays missing, but isn't lost.
    /// Returns the reads that wait for it.
    pub(crate) fn fetched_but_not_stored(&mut self, key: &Key, error: &io::Error) -> io::Result<Vec<RepairWaiter>> {
        let is_full = error.kind() == io::ErrorKind::StorageFull;
        if is_full {
            self.has_refused_fetched = true;
            self.queue.pause();
        }
        self.set_absence(key, BlockAbsenceVerdict::Unknown)?;
        self.record_error(key, error, !is_full);
        Ok(self.queue.take_waiters(key))
    }

    /// Marks the block as repaired. The next flush makes the copy durable.
    fn set_repaired(&mut self, key: &Key) -> io::Result<()> {
        if self.clear_missing(key)? {
            self.unflushed.repairs += 1;
            self.progress += 1;
        }
        Ok(())
    }

    pub(crate) const fn inquiry(&self) -> u64 {
        self.inquiry
    }

    /// Starts a new inquiry into which blocks are lost: discards the previous results, and asks the members for the
    /// missing blocks again, unless that is already in progress.
    pub(crate) fn begin_inquiry(&mut self) {
        let rows = &mut self.list.rows;
        let lost = KeySet::Lost(self.inquiry);
        if rows.count(KeySet::Missing) > 0 && self.queue.is_idle() || rows.count(lost) > 0 {
            self.queue.request_pass();
        }
        rows.drop_set(lost);
        self.inquiry += 1;
    }

    /// Records whether a missing block is lost. `absence` is the least certain verdict that any member gave during
    /// `inquiry`, and is ignored if a newer inquiry has begun.
    pub(crate) fn conclude(&mut self, key: &Key, absence: BlockAbsenceVerdict, inquiry: u64) -> io::Result<()> {
        if absence != BlockAbsenceVerdict::Unknown && inquiry == self.inquiry && self.is_missing(key)? {
            self.progress += u64::from(absence == BlockAbsenceVerdict::Confirmed && !self.is_lost(key)?);
            self.set_absence(key, absence)?;
        }
        Ok(())
    }

    fn set_absence(&mut self, key: &Key, absence: BlockAbsenceVerdict) -> io::Result<()> {
        self.list.rows.set(self.lost(), key, absence == BlockAbsenceVerdict::Confirmed)?;
        self.list.rows.set(KeySet::Unconfirmed, key, absence == BlockAbsenceVerdict::Unconfirmed).map(drop)
    }

    /// Makes a read wait for the next attempt at a repair. If no background task runs, `waiter` is dropped at once.
    pub(crate) fn await_repair(&mut self, key: &Key, waiter: RepairWaiter) {
        if self.schedule.is_some() {
            self.queue.wait(key, waiter);
        }
    }

    /// As [`await_repair`](Self::await_repair), for a read to which the store doesn't respond. It gets a peer's copy
    /// directly.
    pub(crate) fn await_relay(&mut self, key: &Key, waiter: RepairWaiter) {
        if self.schedule.is_some() {
            self.queue.wait_for_relay(key, waiter);
        }
    }

    pub(crate) fn take_relays(&mut self) -> Vec<(Key, Vec<RepairWaiter>)> {
        self.queue.take_relays()
    }

    pub(crate) fn is_awaited(&self, key: &Key) -> bool {
        self.queue.is_awaited(key)
    }

    /// Returns whether, since the last call, a block that the store once had was found missing or damaged.
    pub(crate) fn take_found_damage(&mut self) -> bool {
        core::mem::take(&mut self.queue.has_found_damage)
    }

    pub(crate) fn has_queued_repairs(&self) -> bool {
        !self.queue.is_idle() && self.install == RestorePhase::Finished && !self.ownership.is_undecided()
    }

    /// Returns the next batch of missing blocks to repair, if one may start. Two batches per peer may run, so that a
    /// peer sends one while this member stores the other. Blocks that reads are waiting for may use two more batches.
    /// Until the startup check has ended, only those blocks are fetched, and they aren't stored.
    pub(crate) fn begin_repair(&mut self, peers: usize) -> io::Result<Option<Vec<Key>>> {
        if !self.has_queued_repairs() {
            return Ok(None);
        }
        let limit = 2 * peers.clamp(1, PEERS_MAX);
        let mut keys = if self.queue.batches() < limit + 2 { self.queue.next_awaited() } else { Vec::new() };
        if keys.is_empty() && self.queue.batches() < limit && self.is_checked() {
            keys = self.queue.next(&self.list.rows)?;
        }
        Ok(Some(keys).filter(|keys| !keys.is_empty()))
    }

    /// Ends the repair attempt for a batch, and wakes the reads that wait for its blocks.
    pub(crate) fn end_repair(&mut self, keys: &[Key], inquiry: u64) -> io::Result<()> {
        self.queue.end(keys);
        // If a new inquiry into lost blocks began during this batch, the batch's responses don't count for it, so ask
        // again for the blocks that are still missing.
        for key in keys.iter().filter(|_| inquiry != self.inquiry) {
            if self.list.rows.contains(KeySet::Missing, key)? {
                self.queue.request_pass();
            }
        }
        Ok(())
    }
}

/// The maximum number of peers by which the limit of concurrent repair batches is scaled.
const PEERS_MAX: usize = 4;
