//! The beginning of the log: compaction, and snapshots that replace the log.

use blockraft_core::{Input, LogPoint, Snapshot};
use blockraft_log::Anchor;
use blockraft_types::LogIndex;

use crate::compaction::Reach;
use crate::effect::Effect;
use crate::gate::{AppendGate, LogEvent};
use crate::replica::{Body, Replica};

impl<G: AppendGate> Replica<G> {
    /// Sets the size of a log found at a restart: bytes of bodies by the last entry of each section, in order.
    pub fn found(&mut self, sizes: &[(LogIndex, u64)]) {
        self.compaction.found(sizes);
    }

    /// The state machine isn't known to store configurations; `first` is the first one in the log.
    pub(crate) fn watch_memberships(&mut self, first: Option<LogIndex>) {
        self.effects.extend(self.retention.watch_memberships(first).map(Effect::Alarm));
    }

    /// The entry that has to leave the log soon, for the sake of the gate or of a stuck follower.
    pub(super) fn compaction_wanted(&mut self) -> Option<LogIndex> {
        let overdue = |patience| self.stuck.overdue(self.tick, &self.raft.status(), patience);
        let stuck = self.gate.held_ticks_max().and_then(overdue);
        self.gate.compaction_wanted().max(stuck.filter(|index| *index <= self.gate.compaction_floor()))
    }

    /// Lets the core judge a snapshot, and drops the state that the snapshot replaces.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        let point = snapshot.point;
        let before = self.raft.anchor();
        self.raft.step(Input::InstallSnapshot(snapshot));
        // The log was already compacted up to the snapshot and has no use for it.
        if before == point || self.raft.anchor() != point {
            return;
        }
        let anchor = Anchor { position: point.position, chain: point.chain };
        self.drop_held();
        let unhanded = self.cache.reset(self.handed);
        if !unhanded.is_empty() {
            self.gate.observe(LogEvent::Dropped { entries: &unhanded });
        }
        for Body { ticket, .. } in self.accepted.drain_from(LogIndex::ZERO) {
            self.gate.observe(LogEvent::ProposalRefused { ticket });
        }
        // The log on disk holds the entries covered by the snapshot until the state machine has the snapshot.
        self.gate.observe(LogEvent::Truncated { from: point.position.index.next() });
        self.handed = point.position.index;
        self.durable = self.raft.durable_index();
        self.ranges.clear();
        self.ranges.set_anchor(anchor);
        self.compaction.reset(point.position.index);
    }

    pub(super) fn installed(&mut self, anchor: Anchor) {
        self.backlog.take(anchor.position.index);
        self.writes.installed(anchor, &mut self.effects);
        self.gate.observe(LogEvent::SnapshotInstalled(anchor.position));
    }

    /// Begins a compaction if one is due. Entries must be durable in the state machine before the log drops them.
    pub(super) fn flush_if_due(&mut self, wanted: Option<LogIndex>) {
        let reach = self.reach();
        if let Some(excess) = self.compaction.excess() {
            self.effects.extend(self.retention.exceeded(self.tick, excess, reach.held_by_all).map(Effect::Alarm));
        }
        let early = if self.gate.prefers_short_log() { self.compaction.early(self.tick, reach) } else { None };
        let suggested = self.compaction.suggested(self.tick, reach, self.gate.compaction_suggested());
        if !self.compaction.wants_flush(self.tick, reach, wanted.max(early).max(suggested)) {
            return;
        }
        self.effects.push(Effect::Flush);
    }

    pub(super) fn flushed(&mut self, index: LogIndex) {
        let reach = self.reach();
        let reach = Reach { limit: reach.limit.min(index), ..reach };
        if self.compaction.flushed(reach).is_some() {
            self.compact_further();
        }
    }

    pub(super) fn compacted(&mut self, anchor: Anchor) {
        // A snapshot may have taken the log's place meanwhile.
        if anchor.position.index < self.raft.anchor().position.index {
            return;
        }
        self.ranges.set_anchor(anchor);
        self.compaction.compacted(anchor.position.index);
        self.raft.step(Input::Compacted(LogPoint { position: anchor.position, chain: anchor.chain }));
        self.gate.observe(LogEvent::Compacted { through: anchor.position.index });
        self.compact_further();
        self.release_if_there_is_space();
    }

    /// Drops the next few entries. The log writes the waiting batches between two steps.
    fn compact_further(&mut self) {
        if let Some(through) = self.compaction.next_step(self.reach().limit) {
            self.effects.push(Effect::Compact { through });
        }
    }

    /// How far the log may be compacted: through entries that are applied and that the gate doesn't need any more.
    pub(super) fn reach(&self) -> Reach {
        let limit = self.raft.compactable_through().min(self.gate.compaction_floor()).min(self.backlog.applied());
        let held_by_all = self.raft.held_by_all();
        Reach { limit: limit.min(self.retention.floor(held_by_all)), held_by_all }
    }
}
