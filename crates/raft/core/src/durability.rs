//! Tracks which entries are durable, which batches are being written, and what the next batch contains.
//!
//! A leader's own copy counts towards a majority only once it is durable, like a follower's, so the leader can send
//! entries while it writes them (thesis 10.2.1). Batches are numbered and become durable in that order. The driver
//! confirms each batch with a receipt, which marks as durable only entries that are still in the log: a truncation
//! removes the dropped entries from every batch in flight, so that a late receipt never marks their replacements as
//! durable (the append ABA problem of etcd-io/raft).

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use blockraft_types::{EntryMetadata, GroupId, LogIndex, PersistBatchNumber, PersistReceipt, PersistTicket};

use crate::buffer_pool;
use crate::config::Config;
use crate::log_point::PositionWithDigest;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PersistTracker {
    config: Config,
    group: GroupId,
    /// The number of the last batch given to the driver to persist.
    issued: PersistBatchNumber,
    /// The number of the last batch known to be durable; at most `issued`.
    confirmed: PersistBatchNumber,
    /// The batches that the driver is persisting and hasn't confirmed yet, oldest first.
    under_way: VecDeque<InFlightWrite>,
    /// The last durable entry of the current log.
    durable: LogIndex,
    /// After a snapshot has replaced the log: the last durable index of the old log. That entry is still durable, in
    /// the old log or in the snapshot.
    replaced: LogIndex,
    /// The last entry of the current log that is durable or being written.
    issued_last: LogIndex,
    /// The number of the batch that persists the latest term and vote.
    hard_state_number: PersistBatchNumber,
    next_reset: Option<PositionWithDigest>,
    next_truncate_from: Option<LogIndex>,
    /// The headers of the entries that the next persist batch will write. They directly follow `issued_last`.
    next_heads: Vec<EntryMetadata>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct InFlightWrite {
    number: PersistBatchNumber,
    /// The index up to which the current log is durable once this batch has been written.
    proves: LogIndex,
    /// Like `proves`, but for the old log, if a snapshot has replaced the log since this batch was issued.
    replaced: LogIndex,
}

/// The next batch to persist. It only flags whether term and vote must be written; the caller adds their values.
#[derive(Debug)]
pub(crate) struct NextPersistBatch {
    pub(crate) ticket: PersistTicket,
    pub(crate) carries_hard_state: bool,
    pub(crate) reset: Option<PositionWithDigest>,
    pub(crate) truncate_from: Option<LogIndex>,
    pub(crate) heads: Vec<EntryMetadata>,
}

/// The error for a persist receipt that belongs to another group, or to a batch that was never issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnexpectedPersistReceipt;

impl PersistTracker {
    pub(crate) const fn new(config: Config, group: GroupId, last: LogIndex) -> Self {
        Self {
            config,
            group,
            issued: PersistBatchNumber(0),
            confirmed: PersistBatchNumber(0),
            under_way: VecDeque::new(),
            durable: last,
            replaced: LogIndex::ZERO,
            issued_last: last,
            hard_state_number: PersistBatchNumber(0),
            next_reset: None,
            next_truncate_from: None,
            next_heads: Vec::new(),
        }
    }

    pub(crate) const fn group(&self) -> GroupId {
        self.group
    }

    /// The last entry of the current log that is durable.
    pub(crate) const fn durable_index(&self) -> LogIndex {
        self.durable
    }

    /// The last entry up to which all acknowledged entries are durable. Unlike [`durable_index`](Self::durable_index),
    /// `kept_index` doesn't fall while a snapshot replaces the log.
    pub(crate) fn kept_index(&self) -> LogIndex {
        self.durable.max(self.replaced)
    }

    /// Returns the last index of the current log that was given to the driver to persist, and that the driver can
    /// therefore read.
    pub(crate) const fn issued_last(&self) -> LogIndex {
        self.issued_last
    }

    /// Returns the number of the last batch given to the driver to persist.
    pub(crate) const fn issued(&self) -> PersistBatchNumber {
        self.issued
    }

    /// Returns the number of entries queued for the next persist batch.
    pub(crate) fn waiting_entries(&self) -> u64 {
        self.next_heads.len() as u64
    }

    /// Whether no batch is in flight or waiting.
    pub(crate) fn is_idle(&self) -> bool {
        self.under_way.is_empty() && !self.has_next()
    }

    /// Records that the term or vote has changed, so that the next batch persists them.
    pub(crate) fn change_hard_state(&mut self) {
        self.hard_state_number = self.next_number();
    }

    /// Queues newly appended, contiguous entries for the next batch, and returns their headers.
    pub(crate) fn append(&mut self, heads: impl IntoIterator<Item = EntryMetadata>) -> &[EntryMetadata] {
        let before = self.next_heads.len();
        self.next_heads.extend(heads);
        self.assert_no_gaps();
        self.next_heads.split_at(before).1
    }

    /// Like [`append`](Self::append), but takes over the vector instead of copying it, unless entries are already
    /// queued or the queue's buffer is larger.
    pub(crate) fn adopt(&mut self, mut heads: Vec<EntryMetadata>) {
        if self.next_heads.is_empty() && self.next_heads.capacity() <= heads.capacity() {
            self.next_heads = heads;
        } else {
            self.next_heads.append(&mut heads);
        }
        self.assert_no_gaps();
    }

    /// Reuses `heads` as the buffer for the next batch, unless that batch already has entries or a larger buffer.
    pub(crate) fn recycle(&mut self, mut heads: Vec<EntryMetadata>) {
        buffer_pool::empty(&mut heads);
        if self.next_heads.is_empty() && self.next_heads.capacity() < heads.capacity() {
            self.next_heads = heads;
        }
    }

    fn assert_no_gaps(&self) {
        let last = self.issued_last.plus(self.waiting_entries());
        assert!(self.next_heads.last().is_none_or(|head| head.position.index == last), "a batch has no gaps");
    }

    /// Drops the entry at `index` and all later entries. If any of them was already given to the driver, the next batch
    /// truncates the log on disk.
    pub(crate) fn truncate_from(&mut self, index: LogIndex) {
        self.next_heads.retain(|head| head.position.index < index);
        if index <= self.issued_last {
            self.next_truncate_from = Some(self.next_truncate_from.map_or(index, |earlier| earlier.min(index)));
            self.issued_last = index.previous();
        }
        self.durable = self.durable.min(index.previous());
        for batch in &mut self.under_way {
            batch.proves = batch.proves.min(index.previous());
        }
    }

    /// Replaces the log with a snapshot that ends at `point`; the next batch resets the log on disk. Only the old
    /// entries up to `committed` are known to match the snapshot, so no later entry counts as durable until the
    /// snapshot itself is durable.
    pub(crate) fn reset(&mut self, point: PositionWithDigest, committed: LogIndex) {
        self.next_heads.clear();
        self.next_truncate_from = None;
        self.next_reset = Some(point);
        self.issued_last = point.position.index;
        self.replaced = self.kept_index().min(point.position.index);
        self.durable = self.durable.min(committed);
        for batch in &mut self.under_way {
            batch.replaced = batch.replaced.max(batch.proves.min(point.position.index));
            batch.proves = batch.proves.min(committed);
        }
    }

    /// The batch that makes term and vote durable; `None` if they are durable already.
    pub(crate) fn hard_state_waits_for(&self) -> Option<PersistBatchNumber> {
        (self.confirmed < self.hard_state_number).then_some(self.hard_state_number)
    }

    /// The batch that makes the entry at `index` durable; `None` if the entry is durable already.
    pub(crate) fn entry_waits_for(&self, index: LogIndex) -> Option<PersistBatchNumber> {
        if index <= self.durable {
            return None;
        }
        let carrier = self.under_way.iter().find(|batch| index <= batch.proves);
        Some(carrier.map_or(self.next_number(), |batch| batch.number))
    }

    /// Takes the next batch to persist. Returns `None` if there is nothing to write, or too many batches are in flight.
    pub(crate) fn take_next(&mut self) -> Option<NextPersistBatch> {
        if !self.has_next() || self.under_way.len() >= self.config.options().persists_inflight_max {
            return None;
        }
        let number = self.next_number();
        let heads = core::mem::take(&mut self.next_heads);
        self.issued_last = heads.last().map_or(self.issued_last, |head| head.position.index);
        self.under_way.push_back(InFlightWrite { number, proves: self.issued_last, replaced: LogIndex::ZERO });
        self.issued = number;
        Some(NextPersistBatch {
            ticket: PersistTicket::new(self.group, number),
            carries_hard_state: self.hard_state_number == number,
            reset: self.next_reset.take(),
            truncate_from: self.next_truncate_from.take(),
            heads,
        })
    }

    /// Records that all batches up to the receipt's are durable. A repeated receipt has no effect.
    pub(crate) fn confirm(&mut self, receipt: PersistReceipt) -> Result<(), UnexpectedPersistReceipt> {
        if receipt.group() != self.group || self.issued < receipt.number() {
            return Err(UnexpectedPersistReceipt);
        }
        while let Some(batch) = self.under_way.pop_front_if(|batch| batch.number <= receipt.number()) {
            self.durable = self.durable.max(batch.proves);
            self.replaced = self.replaced.max(batch.replaced);
        }
        self.confirmed = self.confirmed.max(receipt.number());
        assert!(self.durable <= self.issued_last, "only entries issued for writing can be durable");
        assert!(self.confirmed <= self.issued, "only issued write batches can be confirmed");
        Ok(())
    }

    fn has_next(&self) -> bool {
        !self.next_heads.is_empty()
            || self.next_truncate_from.is_some()
            || self.next_reset.is_some()
            || self.issued < self.hard_state_number
    }

    const fn next_number(&self) -> PersistBatchNumber {
        PersistBatchNumber(self.issued.0.saturating_add(1))
    }
}

#[cfg(test)]
mod tests;
