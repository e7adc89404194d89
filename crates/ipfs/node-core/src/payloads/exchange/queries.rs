//! Read-only queries of an exchange.

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

use crate::payloads::exchange::PayloadExchange;
use crate::payloads::payload::Payload;
use crate::payloads::replication_lag::ReplicationLag;
use crate::payloads::status::{ExchangeStatus, SnapshotImportStatus, StoreStatus};

impl<P: Payload> PayloadExchange<P> {
    /// Whether a repair could get any member's copy: all members are connected, and the store has free space.
    #[must_use]
    pub fn can_repair_from_all(&self) -> bool {
        !self.lacks_space() && self.view.members().all(|node| node == self.view.me() || self.view.is_connected(node))
    }

    /// Whether a put of `length` bytes would be accepted now.
    ///
    /// A node that checks before reading a client's bytes stays within the memory limits.
    #[must_use]
    pub(crate) fn has_capacity_for_put(&self, length: u32) -> bool {
        let (blocks, bytes) = self.dissemination.staged(&self.ledger);
        let may_stage = blocks < self.config.staged_blocks_max.saturating_add(self.config.puts_max)
            && bytes + u64::from(length) <= self.config.staged_bytes_max.saturating_add(self.config.put_bytes_max);
        may_stage && !self.ledger.is_poisoned() && self.dissemination.has_capacity(length, &self.config)
    }

    /// Whether the inlined blocks that await their write to the store are below `inline_bytes_max`, so that the node
    /// may apply more entries that inline blocks.
    #[must_use]
    pub(crate) const fn has_capacity_for_inline(&self) -> bool {
        self.inlines.bytes() < self.config.inline_bytes_max
    }

    /// The highest index the log may be compacted to, as far as the exchange is concerned; zero before
    /// `ReplayFinished`.
    ///
    /// The inlined blocks of every *applied* entry up to the index are durable in the store, and no snapshot export
    /// needs an entry up to the index. Never compact beyond the minimum of this index, the applied index and the
    /// catalog's flushed index.
    #[must_use]
    pub fn compaction_floor(&self) -> LogIndex {
        self.inlines.floor().min(self.exports.floor())
    }

    /// Returns the index through which the log should be compacted urgently, if any: to reclaim deleted blocks when the
    /// store is short of space or too many are waiting, or because [an eviction needs it](Self::want_compaction).
    #[must_use]
    pub fn compaction_wanted(&self) -> Option<LogIndex> {
        self.compaction_for_deletes()
            .max(self.eviction.compaction_wanted(self.ledger.compacted_through(), self.compaction_floor()))
    }

    /// Returns the index through which to compact the log to reclaim all deleted blocks, if there are enough to justify
    /// a catalog flush. This isn't urgent, so the node should first let lagging members catch up.
    #[must_use]
    pub(crate) fn compaction_suggested(&self) -> Option<LogIndex> {
        let (_, blocks) = self.ledger.held_back()?;
        self.ledger.last_delete().filter(|_| blocks > MANY_BLOCKS)
    }

    fn compaction_for_deletes(&self) -> Option<LogIndex> {
        let Some((first, blocks)) = self.ledger.held_back() else {
            // No deleted block is known to wait for a compaction, but deletes from before a restart aren't tracked, and
            // the replayed log entries may still keep such blocks from being reclaimed. If space is short, compact
            // those entries.
            let through = self.replayed.min(self.compaction_floor());
            let may_free = self.log.len() > MANY_BLOCKS && self.ledger.compacted_through() < through;
            return (self.ledger.is_short() && may_free).then_some(through);
        };
        (self.ledger.is_short() || blocks > self.config.deleted_blocks_max).then_some(first)
    }

    /// Whether a recent write to the store failed for lack of space.
    #[must_use]
    pub(crate) const fn is_full(&self) -> bool {
        self.ledger.is_full()
    }

    /// Whether payload writes are in progress and none has ended for `stall_ticks`.
    #[must_use]
    pub(crate) const fn is_stalled(&self) -> bool {
        self.ledger.is_stalled()
    }

    /// The index of the first entry that can't be appended because a payload is missing. Reported to the leader in
    /// heartbeat replies.
    #[must_use]
    pub fn waiting_for(&self) -> Option<LogIndex> {
        self.gate.waiting_for()
    }

    /// Whether a proposal, or an entry that hasn't been appended yet, is waiting for the block.
    #[must_use]
    pub(crate) fn is_awaited(&self, name: Multihash) -> bool {
        self.gate.lacks(name) || self.proposals.waiting_for(name) > 0
    }

    /// At the leader, the lag of every member according to the last [measurement](crate::payloads::ExchangeInput::Measured); empty
    /// elsewhere.
    #[must_use]
    pub(crate) fn lags(&self) -> Vec<ReplicationLag> {
        let Some(lag_inputs) = &self.lag_inputs else { return Vec::new() };
        // Use the later index: the log may have been compacted since `lag_inputs` was measured.
        let compacted = lag_inputs.compacted.max(self.log.compacted());
        let lag = |node| {
            let matched = lag_inputs.matched.get(&node).copied().unwrap_or(LogIndex::ZERO);
            let bytes = if matched < compacted { lag_inputs.state_bytes } else { self.log.bytes_after(matched) };
            ReplicationLag { node, bytes, entries: lag_inputs.last.0.saturating_sub(matched.0) }
        };
        self.view.members().map(lag).collect()
    }

    /// The number of deleted blocks whose payloads are kept until the log is compacted.
    #[cfg(test)]
    pub(crate) fn ledger_held(&self) -> usize {
        self.ledger.held_back().map_or(0, |(_, blocks)| blocks)
    }

    /// Returns the exchange's current counters and queue sizes, along with their limits.
    #[must_use]
    pub fn status(&self) -> ExchangeStatus {
        let (staged_blocks, staged_bytes) = self.ledger.staged();
        ExchangeStatus {
            bounds: self.config.clone(),
            names: self.ledger.len(),
            log_names: self.log.len(),
            leases: self.ledger.leases(),
            staged_blocks,
            staged_bytes,
            arriving_bytes: self.ledger.storing_bytes(),
            puts: self.dissemination.puts(),
            put_bytes: self.dissemination.bytes(),
            lanes: self.dissemination.lanes(),
            gate_fetches: self.fetches.gate_credit().count,
            gate_fetch_bytes: self.fetches.gate_credit().bytes,
            other_fetches: self.fetches.other_credit().count,
            other_fetch_bytes: self.fetches.other_credit().bytes,
            snapshot_fetches: self.fetches.snapshot_credit().count,
            snapshot_fetch_bytes: self.fetches.snapshot_credit().bytes,
            imported_names: self.import.imported,
            snapshot_blocks: self.import.snapshot_blocks,
            full_peers: self.full_peers(),
            import: if self.import.is_idle() { SnapshotImportStatus::Idle } else { SnapshotImportStatus::Running },
            exports: self.exports.len(),
            wanted: self.fetches.len(),
            gate_waiting_for: self.gate.waiting_for(),
            proposals_waiting: self.proposals.waiting_count(),
            repairs: self.repairs.len(),
            serves: self.serves.len(),
            inline_bytes: self.inlines.bytes(),
            reclaims: self.reclamation.checking() + self.ledger.reclaiming(),
            reclaimed: self.ledger.reclaimed(),
            length_conflicts: self.length_conflicts,
            lags: self.lags(),
            sweep: self.reclamation.sweep(),
            store: if self.ledger.is_poisoned() {
                StoreStatus::Poisoned
            } else if self.is_stalled() {
                StoreStatus::Stalled
            } else if self.lacks_space() {
                StoreStatus::Full
            } else {
                StoreStatus::Working
            },
        }
    }
}

/// The number of reclaimable blocks above which compacting the log is worth the catalog flush that it requires.
const MANY_BLOCKS: usize = 4_096;
