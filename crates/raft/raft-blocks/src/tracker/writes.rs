//! Decides what the store is given next: pending blocks, or copies from a peer. Only one write or removal runs at a time.

use core::time::Duration;
use std::io::ErrorKind;

use crate::backend::PAGE_KEYS;
use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effect, Effects, LookUp, StoreWrite};
use crate::tracker::event::{CopyEvent, WriteRequest, WriteResult};
use crate::tracker::facts::{BlockAbsenceVerdict, CopyFacts, SizedBlock, StoreFault};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::state::{OpenWrite, StoreError};
use crate::tracker::ticket::Ticket;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    pub(super) fn begin_write(&mut self, request: WriteRequest<Block>, effects: &mut Effects<Block, Waiter>) {
        match request {
            _ if !self.writes.is_empty() => effects.push(Action::RefuseSecondWrite.into()),
            WriteRequest::Pending(before) => self.write_pending(before, effects),
            WriteRequest::Fetched(blocks) => effects.push(LookUp::FetchedBlocks(blocks).into()),
            WriteRequest::RemoveDeleted => self.find_deleted_files(effects),
            WriteRequest::RemoveUntracked(keys) => effects.push(self.find_untracked_files(keys)),
        }
    }

    pub(super) fn end_write(&mut self, ticket: Ticket, result: WriteResult, effects: &mut Effects<Block, Waiter>) {
        match self.writes.redeem(ticket) {
            Some(OpenWrite::Pending { keys, bytes }) => self.end_pending_write(&keys, bytes, result, effects),
            Some(OpenWrite::Fetched(blocks)) => self.end_fetched_write(blocks, &result, effects),
            Some(OpenWrite::Removal(keys)) => self.end_removal(keys, &result, effects),
            None => {}
        }
    }

    pub(super) fn is_being_written(&self, key: &Key) -> bool {
        self.writes.values().any(|write| matches!(write, OpenWrite::Pending { keys, .. } if keys.contains(key)))
    }

    /// Whether pending blocks may be written to the store. A volume may yet be mounted over an unrecognised store,
    /// which would hide the blocks. So they wait, unless a peer stores them too or they have reached half of their
    /// limit.
    pub(super) fn may_store(&self) -> bool {
        let is_also_elsewhere = self.ownership.is_unrecognised() && self.ownership.has_recognised_peer;
        self.ownership.is_recognised()
            || is_also_elsewhere
            || self.pending_writes.bytes > self.pending_writes.bytes_max / 2
    }

    /// How far the store lags behind the commands. Commands never wait for a full store, since they may be the deletes
    /// that free space.
    pub(super) fn backlog(&self) -> Option<StoreBacklog> {
        if !self.may_store() || self.pending_writes.is_refused() {
            return None;
        }
        StoreBacklog::of(self.pending_writes.blocks.len(), self.pending_writes.bytes)
    }

    fn write_pending(&mut self, before: QueuePosition, effects: &mut Effects<Block, Waiter>) {
        if !self.may_store() {
            return;
        }
        let mut keys = Vec::new();
        let mut blocks = Vec::new();
        let mut bytes = 0;
        for (key, pending) in self.pending_writes.before(before).take(self.pending_writes.batch_blocks) {
            if bytes >= BATCH_BYTES {
                break;
            }
            bytes += pending.bytes;
            keys.push(key.clone());
            blocks.push(pending.block.clone());
        }
        if !keys.is_empty() {
            let ticket = self.writes.issue(OpenWrite::Pending { keys, bytes });
            effects.push(Action::Write(ticket, StoreWrite::PutPending(blocks)).into());
        }
    }

    fn end_pending_write(
        &mut self,
        keys: &[Key],
        bytes: usize,
        result: WriteResult,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let was_refused = self.pending_writes.is_refused();
        match result {
            WriteResult::Done { .. } => {
                self.pending_writes.batch_blocks = PAGE_KEYS.min(2 * self.pending_writes.batch_blocks);
                self.make_stored(keys, bytes);
                self.progress += u64::from(was_refused);
                if was_refused && !self.pending_writes.is_refused() {
                    effects.push(Action::ReportStoreHasSpace.into());
                }
            }
            WriteResult::NoSpace(fault) => {
                let Some(key) = keys.iter().find(|key| self.is_pending(key)) else { return };
                self.pending_writes.batch_blocks = 1;
                self.record_error(StoreError { key: key.clone(), fault, is_missing: false, is_unrepairable: false });
                if !was_refused {
                    effects.push(Action::ReportStoreFull.into());
                }
            }
            WriteResult::Failed => {}
        }
    }

    /// A power cut may tear a fetched copy, and the next start notices that only if the saved state doesn't trust the
    /// block's file. So fetched blocks wait until the startup check, and a snapshot that may undo a delete, are saved.
    pub(super) const fn may_store_fetched(&self) -> bool {
        self.is_joined_and_checked() && !self.has_unsaved_restore
    }

    pub(super) fn write_fetched(
        &mut self,
        mut fetched: Vec<(CopyFacts, SizedBlock<Block>)>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        // Store only the blocks that are still missing, so that a block deleted during the fetch isn't written back.
        fetched.retain(|(facts, _)| facts.is_missing());
        let keys = Vec::from_iter(fetched.iter().map(|(facts, _)| facts.key.clone()));
        if !self.may_store_fetched() {
            for (facts, fetched) in fetched {
                self.queue.add(&facts.key);
                effects.push(Effect::ServeReads(self.queue.take_waiters(&facts.key), fetched.block));
            }
            effects.push(Action::PostponeFetched(keys).into());
        } else if !keys.is_empty() {
            let blocks = fetched.iter().map(|(_, fetched)| fetched.block.clone()).collect();
            let write = OpenWrite::Fetched(fetched.into_iter().map(|(facts, block)| (facts.key, block)).collect());
            effects.push(Action::Write(self.writes.issue(write), StoreWrite::PutFetched { keys, blocks }).into());
        }
    }

    fn end_fetched_write(
        &self,
        blocks: Vec<(Key, SizedBlock<Block>)>,
        result: &WriteResult,
        effects: &mut Effects<Block, Waiter>,
    ) {
        if matches!(result, WriteResult::NoSpace(_)) && !self.is_store_full() {
            effects.push(Action::ReportStoreFull.into());
        }
        for (index, (key, SizedBlock { block, bytes })) in blocks.into_iter().enumerate() {
            let fault = match result {
                WriteResult::Done { unreadable } => unreadable.get(&index),
                WriteResult::NoSpace(fault) => Some(fault),
                WriteResult::Failed => return,
            };
            let event = match fault {
                Some(fault) => CopyEvent::FetchedRejected(block, fault.clone()),
                None => CopyEvent::FetchedStored { bytes },
            };
            effects.push(LookUp::Copy(key, event).into());
        }
    }

    pub(super) fn fetched_stored(&mut self, facts: &CopyFacts, bytes: usize, effects: &mut Effects<Block, Waiter>) {
        self.has_refused_fetched = false;
        self.repaired += u64::from(facts.is_missing());
        self.count_unflushed(1, bytes);
        self.make_repaired(facts, effects);
    }

    /// The block stays missing, but isn't lost, since a peer has it.
    pub(super) fn fetched_rejected(
        &mut self,
        facts: &CopyFacts,
        block: Block,
        fault: StoreFault,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let is_full = fault.kind == ErrorKind::StorageFull;
        if is_full {
            self.has_refused_fetched = true;
            self.queue.pause();
        }
        self.set_verdict(facts, BlockAbsenceVerdict::Unknown, effects);
        let key = facts.key.clone();
        self.record_error(StoreError { key, fault, is_missing: facts.is_missing(), is_unrepairable: !is_full });
        effects.push(Effect::ServeReads(self.queue.take_waiters(&facts.key), block));
    }

    pub(super) fn record_error(&mut self, mut error: StoreError) {
        let earlier = self.last_error.take();
        error.is_unrepairable |= earlier.is_some_and(|earlier| earlier.is_unrepairable && earlier.key == error.key);
        self.last_error = Some(error);
    }
}

/// So many pending blocks that commands must wait for the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreBacklog {
    /// Commands wait for a limited time, which triples with each step. One write of a slow store can take longer than
    /// the request timeout, so they must slow down to its rate without waiting for whole writes.
    Long { steps: u32 },
    /// Commands wait however long the store takes, which limits the memory.
    TooLong,
}

impl StoreBacklog {
    pub(crate) fn of(blocks: usize, bytes: usize) -> Option<Self> {
        if blocks > 2 * BACKLOG_BLOCKS || bytes > 2 * BACKLOG_BYTES {
            return Some(Self::TooLong);
        }
        let steps = (blocks.saturating_sub(BACKLOG_BLOCKS) * BACKLOG_STEPS / BACKLOG_BLOCKS) as u32;
        (blocks > BACKLOG_BLOCKS || bytes > BACKLOG_BYTES).then_some(Self::Long { steps })
    }

    /// The longest time for which `commands` commands wait until the backlog is gone. `None` if there is no limit.
    pub(crate) fn wait_max(self, commands: usize, request_timeout: Duration) -> Option<Duration> {
        let Self::Long { steps } = self else { return None };
        let each = FIRST_WAIT * 3_u32.pow(steps);
        let all = each.saturating_mul(u32::try_from(commands).unwrap_or(u32::MAX));
        Some(all.clamp(WAIT_MIN.min(request_timeout / 16), request_timeout))
    }
}

/// Beyond either size, commands slow down. Beyond twice the size, they stop.
const BACKLOG_BYTES: usize = 16 << 20;
const BACKLOG_BLOCKS: usize = 8_192;

const BACKLOG_STEPS: usize = 6;

/// The wait for each command at the first step of a backlog.
const FIRST_WAIT: Duration = Duration::from_micros(100);

/// Within this time, a fast store clears its backlog. So commands that wait for one never run ahead of it.
const WAIT_MIN: Duration = Duration::from_millis(250);

/// No further block is added to a write batch once it has this many bytes.
const BATCH_BYTES: usize = 8 << 20;
