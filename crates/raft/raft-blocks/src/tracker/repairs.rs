//! Decides which missing blocks are fetched next, and which are lost.
//!
//! An *inquiry* is a round of asking all members for the missing blocks. Only denials from the current one count.

use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effect, Effects, LookUp};
use crate::tracker::event::{CopyEvent, CopySource};
use crate::tracker::facts::BlockAbsenceVerdict;
use crate::tracker::queue::RepairSource;
use crate::tracker::state::RestorePhase;
use crate::tracker::ticket::Ticket;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// Makes a read wait for a peer's copy. Without a background task, nothing would fetch one.
    pub(super) fn add_waiter(
        &mut self,
        key: &Key,
        source: CopySource,
        waiter: Waiter,
        effects: &mut Effects<Block, Waiter>,
    ) {
        match source {
            _ if self.schedule.is_none() => effects.push(Effect::WakeReads(vec![waiter])),
            CopySource::Repair => self.queue.wait(key, waiter),
            CopySource::Relay => self.queue.wait_for_relay(key, waiter),
        }
    }

    pub(super) fn has_queued_repairs(&self) -> bool {
        !self.queue.is_idle() && self.restore == RestorePhase::Finished && !self.ownership.is_undecided()
    }

    /// Starts the next batch of repairs, if one may start. Two batches per peer may run, so that a peer sends one while
    /// this member stores the other. Blocks that reads are waiting for may use two more batches. Until the startup check
    /// has ended, only those blocks are fetched, and they aren't stored.
    pub(super) fn begin_repair(&mut self, peers: usize, effects: &mut Effects<Block, Waiter>) {
        let limit = 2 * peers.clamp(1, PEERS_MAX);
        if !self.has_queued_repairs() || self.queue.batches() >= limit + 2 {
            return;
        }
        if let Some((ticket, keys)) = self.queue.begin(self.queue.awaited()) {
            effects.push(Action::Repair(ticket, keys).into());
        } else if self.queue.batches() < limit && self.may_store_fetched() {
            self.begin_background_repair(Vec::new(), effects);
        }
    }

    pub(super) fn repair_page(&mut self, keys: Vec<Key>, next: Option<Key>, effects: &mut Effects<Block, Waiter>) {
        let keys = self.queue.advance_pass(keys, next);
        self.begin_background_repair(keys, effects);
    }

    /// Starts a batch with `keys`, or with the next queued ones if none of them needs one.
    fn begin_background_repair(&mut self, mut keys: Vec<Key>, effects: &mut Effects<Block, Waiter>) {
        loop {
            if let Some((ticket, keys)) = self.queue.begin(keys) {
                return effects.push(Action::Repair(ticket, keys).into());
            }
            match self.queue.next_source() {
                Some(RepairSource::Keys(found)) => keys = found,
                Some(RepairSource::Page(after)) => return effects.push(LookUp::MissingPage { after }.into()),
                None => return,
            }
        }
    }

    pub(super) fn begin_fetch(&mut self, effects: &mut Effects<Block, Waiter>) {
        if core::mem::take(&mut self.queue.has_found_damage) {
            effects.push(Action::ReportDamage.into());
        }
    }

    /// Invariant 5: a block is lost only if every member has denied it during the current inquiry.
    pub(super) fn conclude(
        &self,
        ticket: Ticket,
        verdicts: Vec<(Key, Vec<BlockAbsenceVerdict>)>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        if self.queue.running.get(ticket).is_none_or(|batch| batch.is_outdated) {
            return;
        }
        for (key, of_members) in verdicts {
            let least_certain = of_members.into_iter().min().unwrap_or(BlockAbsenceVerdict::Unknown);
            if least_certain != BlockAbsenceVerdict::Unknown {
                effects.push(LookUp::Copy(key, CopyEvent::Denied(least_certain)).into());
            }
        }
    }

    pub(super) fn end_repair(&mut self, ticket: Ticket, effects: &mut Effects<Block, Waiter>) {
        let Some((batch, waiters)) = self.queue.end(ticket) else { return };
        effects.push(Effect::WakeReads(waiters));
        if batch.is_outdated {
            effects.extend(batch.keys.into_iter().map(|key| LookUp::Copy(key, CopyEvent::NotAsked).into()));
        }
    }

    /// Starts a new inquiry: discards the previous results, and asks the members for the missing blocks again, unless
    /// that is already in progress.
    pub(super) fn begin_inquiry(&mut self, effects: &mut Effects<Block, Waiter>) {
        if self.counts.missing > 0 && self.queue.is_idle() || self.counts.lost > 0 {
            self.queue.request_pass();
        }
        self.counts.lost = 0;
        self.queue.running.values_mut().for_each(|batch| batch.is_outdated = true);
        effects.push(Effect::ForgetLosses);
    }
}

/// The maximum number of peers by which the limit of concurrent repair batches is scaled.
const PEERS_MAX: usize = 4;
