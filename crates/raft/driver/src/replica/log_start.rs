//! The beginning of the log: compaction, and snapshots that replace the log.

use blockraft_core::{Input, Snapshot};
use blockraft_log::Anchor;
use blockraft_types::LogIndex;

use crate::compaction::CompactionLimits;
use crate::effect::Effect;
use crate::gate::{AppendGate, LogEvent};
use crate::replica::{ProposalBody, Replica};

impl<G: AppendGate> Replica<G> {
    /// Sets the size of a log found at a restart: bytes of bodies by the last entry of each section, in order.
    pub fn found(&mut self, sizes: &[(LogIndex, u64)]) {
        self.compaction.found(sizes);
    }

    /// Watches for configuration entries, since the state machine isn't known to store them. `first` is the first one
    /// in the log.
    pub(crate) fn watch_memberships(&mut self, first: Option<LogIndex>) {
        self.effects.extend(self.retention.watch_memberships(first).map(Effect::Alarm));
    }

    /// The entry that has to leave the log soon, for the sake of the gate, of a stuck follower, or of a damaged log.
    pub(super) fn compaction_wanted(&mut self) -> Option<LogIndex> {
        let overdue = |timeout| self.stuck.overdue(self.tick, &self.raft.status(), timeout);
        let stuck = self.gate.held_ticks_max().and_then(overdue);
        let stuck = stuck.filter(|index| *index <= self.gate.compaction_floor());
        // A compaction begins only if it can reach the wanted entry, and the gate's entry may be out of reach.
        self.healing_goal().or_else(|| self.gate.compaction_wanted().max(stuck))
    }

    /// Lets the core check a snapshot, and drops the state that the snapshot replaces.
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
        for ProposalBody { ticket, .. } in self.accepted.drain_from(LogIndex::ZERO) {
            self.gate.observe(LogEvent::ProposalRefused { ticket });
        }
        // The log on disk holds the entries covered by the snapshot until the state machine has the snapshot.
        self.gate.observe(LogEvent::Truncated { from: point.position.index.next() });
        self.handed = point.position.index;
        self.durable = self.raft.durable_index();
        self.ranges.clear();
        self.damage.remove(|_| true);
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
        let reach = CompactionLimits { limit: reach.limit.min(index), ..reach };
        if self.compaction.flushed(reach).is_some() {
            self.compact_further();
        }
    }

    pub(super) fn compacted(&mut self, anchor: Anchor) {
        // A snapshot may have replaced the log meanwhile.
        if anchor.position.index < self.compaction.anchor() {
            return;
        }
        self.begin_log_after(anchor);
        self.compaction.compacted(anchor.position.index);
        self.damage.remove(|index| index <= anchor.position.index);
        self.gate.observe(LogEvent::Compacted { through: anchor.position.index });
        self.compact_further();
        self.release_if_there_is_space();
    }

    /// Drops the next few entries. The log writes the waiting batches between two steps.
    fn compact_further(&mut self) {
        let limit = self.reach().limit;
        let Some(step) = self.compaction.next_step(limit) else { return };
        let goal = self.compaction.goal().map_or(step, |goal| goal.min(limit));
        // A single step covers all damaged entries, because a log store may read the entries that a step ends at or
        // leaves behind.
        let passes_damage = self.damage.first().is_some_and(|first| first <= goal);
        let through = if passes_damage { self.damage.last_intact(goal) } else { step };
        if through > self.compaction.anchor() {
            self.effects.push(Effect::Compact { through });
        } else {
            self.compaction.give_up();
        }
    }

    /// How far the log can be compacted. A compaction can't end at a damaged entry.
    pub(super) fn reach(&self) -> CompactionLimits {
        CompactionLimits {
            limit: self.damage.last_intact(self.droppable_through()),
            held_by_all: self.raft.held_by_all(),
        }
    }

    /// The last entry that is applied, and that neither the gate nor a member without snapshots needs.
    pub(super) fn droppable_through(&self) -> LogIndex {
        let limit = self.raft.compactable_through().min(self.gate.compaction_floor()).min(self.backlog.applied());
        limit.min(self.retention.floor(self.raft.held_by_all()))
    }
}
