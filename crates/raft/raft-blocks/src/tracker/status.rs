//! What others may know about the tracker's state, above all whether the member is complete.

use blockraft_raft::StoreReport;

use crate::key::Key;
use crate::ownership_record::OwnershipRecord;
use crate::tracker::BlockTracker;
use crate::tracker::facts::KeyCounts;
use crate::tracker::state::ownership::StoreOwnershipVerdict;
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::state::{RestorePhase, StoreError};
use crate::tracker::writes::StoreBacklog;

/// A summary of the tracker's state at one moment.
pub(crate) struct TrackerStatus {
    pub(crate) counts: KeyCounts,
    /// The member's health, without the text of an error.
    pub(crate) report: StoreReport,
    /// The number of replicated blocks that a direct reader of the store may not find; `None` until that is known.
    pub(crate) missing_blocks: Option<u64>,
    pub(crate) ownership: StoreOwnershipVerdict,
    /// Whether the member depends on the store's label: the store is recognised, and saved states lack the blocks.
    pub(crate) relies_on_label: bool,
    pub(crate) has_task: bool,
    pub(crate) has_caught_up: bool,
    /// The position that separates the blocks that are pending now from later ones.
    pub(crate) queue_end: QueuePosition,
    /// Whether `apply` must itself perform outstanding writes or removals, because no background task runs or the store
    /// is volatile.
    pub(crate) writes_at_once: bool,
    pub(crate) backlog: Option<StoreBacklog>,
    /// The size of the pending blocks, if it exceeds their limit. That happens only if the group keeps accepting puts
    /// while this member's store is full.
    pub(crate) excessive_bytes: Option<usize>,
    pub(crate) sealed_buffers: usize,
    pub(crate) is_flush_due: bool,
    pub(crate) must_flush: bool,
    pub(crate) is_removal_due: bool,
    pub(crate) has_unsaved_deletes: bool,
    /// Whether the saved state still lists removed files as due for removal, so that the next start would delete them
    /// again.
    pub(crate) has_stale_rows: bool,
    pub(crate) has_queued_repairs: bool,
    /// The store's last error, unless its block has been stored or deleted since.
    pub(crate) store_error: Option<StoreError>,
    /// Whether no repair can overcome that error.
    pub(crate) is_unrepairable: bool,
}

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    pub(crate) fn status(&self) -> TrackerStatus {
        let pending = &self.pending_writes;
        let is_removal_due = self.is_removal_due();
        TrackerStatus {
            counts: self.counts,
            report: self.report(),
            missing_blocks: self.without_durable_copy().map(|count| count + pending.count()),
            ownership: self.ownership.verdict,
            relies_on_label: self.has_saved_lists && self.ownership.is_recognised(),
            has_task: self.schedule.is_some(),
            has_caught_up: self.has_caught_up(),
            queue_end: pending.end,
            writes_at_once: (!self.has_saved_lists || self.schedule.is_none())
                && (pending.count() > 0 || is_removal_due),
            backlog: self.backlog(),
            excessive_bytes: (pending.bytes > pending.bytes_max).then_some(pending.bytes),
            sealed_buffers: self.unflushed.sealed_buffers,
            is_flush_due: self.is_flush_due(),
            must_flush: self.must_flush(),
            is_removal_due,
            has_unsaved_deletes: self.has_unsaved_deletes(),
            has_stale_rows: self.removals.has_stale_rows,
            has_queued_repairs: self.has_queued_repairs(),
            store_error: self.store_error().cloned(),
            is_unrepairable: self.last_error.as_ref().is_some_and(|error| error.is_unrepairable),
        }
    }

    fn report(&self) -> StoreReport {
        let mut report = StoreReport::default();
        report.health.missing = self.blocks_until_complete().map(|count| count + self.counts.lost);
        report.health.lost = self.counts.lost;
        report.health.is_full = self.is_store_full();
        report.progress = self.progress;
        report.blocks = self.counts.listed;
        report.repaired = self.repaired;
        report.is_recognised = self.ownership.is_recognised();
        report.unconfirmed_losses = self.counts.unconfirmed;
        report
    }

    /// The member is *complete* if this is `Some(0)`, unless its list has failed, which the owner's view adds.
    /// Invariants 1, 3 and 4 rely on that, through `BlockHealth::is_complete`. `None` while the member is joining, hasn't
    /// checked its store since the start, or is replacing its list.
    fn blocks_until_complete(&self) -> Option<u64> {
        let is_known = self.is_joined_and_checked() && self.restore != RestorePhase::Listing;
        let missing_but_not_lost = self.counts.missing.saturating_sub(self.counts.lost);
        let repaired = self.unflushed_repairs();
        // Blocks that wait for space are durable in the log or the saved state, but such a member shouldn't take on more.
        let waiting_for_space = if self.pending_writes.is_refused() { self.pending_writes.count() } else { 0 };
        is_known.then_some(missing_but_not_lost + repaired + waiting_for_space)
    }

    /// The number of missing and repaired blocks; `None` while that is unknown.
    pub(super) fn without_durable_copy(&self) -> Option<u64> {
        self.blocks_until_complete().map(|_| self.counts.missing + self.unflushed_repairs())
    }

    pub(super) const fn is_store_full(&self) -> bool {
        let can_be_fetched = self.counts.lost < self.counts.missing;
        self.pending_writes.is_refused() || self.has_refused_fetched && can_be_fetched
    }

    fn store_error(&self) -> Option<&StoreError> {
        self.last_error.as_ref().filter(|error| error.is_missing || self.is_pending(&error.key))
    }

    pub(crate) const fn counts(&self) -> KeyCounts {
        self.counts
    }

    pub(crate) const fn record(&self) -> &OwnershipRecord {
        &self.ownership.record
    }

    pub(crate) fn pending_block(&self, key: &Key) -> Option<&Block> {
        self.pending_writes.get(key)
    }

    /// The blocks that were queued before `position`, and are still pending.
    pub(crate) fn pending_before(&self, position: QueuePosition) -> Vec<Block> {
        self.pending_writes.before(position).map(|(_, pending)| pending.block.clone()).collect()
    }

    /// Whether a read waits for the repair of `key`.
    pub(crate) fn is_awaited(&self, key: &Key) -> bool {
        self.queue.is_awaited(key)
    }

    #[cfg(test)]
    pub(crate) fn is_restoring(&self) -> bool {
        self.restore != RestorePhase::Finished
    }
}
