//! Advances the start of the log, by compaction or by installing a snapshot.

use blockraft_core::{Input, Snapshot};
use blockraft_log::Anchor;
use blockraft_types::LogIndex;

use crate::compaction::CompactionLimits;
use crate::effect::Effect;
use crate::gate::{AppendGate, LogEvent};
use crate::replica::{ProposalBody, Replica};

impl<G: AppendGate> Replica<G> {
    /// Sets the size of the existing log after a restart. `sizes` lists consecutive log sections, each with its last
    /// index and the total size of its entry bodies.
    pub fn found(&mut self, sizes: &[(LogIndex, u64)]) {
        self.compaction.found(sizes);
    }

    /// Starts tracking configuration entries in the log, for a state machine that isn't known to store the
    /// configuration. `first` is the first such entry already in the log.
    pub(crate) fn watch_memberships(&mut self, first: Option<LogIndex>) {
        self.effects.extend(self.retention.watch_memberships(first).map(Effect::Alarm));
    }

    /// Returns the entry through which the log should be compacted soon: to drop a damaged entry, to let the
    /// `AppendGate` free payload space, or to get a stuck follower a snapshot.
    pub(super) fn compaction_wanted(&mut self) -> Option<LogIndex> {
        let overdue = |timeout| self.stuck.overdue(self.tick, &self.raft.status(), timeout);
        let stuck = self.gate.held_ticks_max().and_then(overdue);
        let stuck = stuck.filter(|index| *index <= self.gate.compaction_floor());
        // Prefer the index that drops a damaged entry, even if it is lower than the one that the `AppendGate` wants: a
        // compaction starts only if it can reach the wanted index, and the gate's may be out of reach.
        self.healing_goal().or_else(|| self.gate.compaction_wanted().max(stuck))
    }

    /// Passes a snapshot to the core. If the core accepts it, drops the cached entries and pending requests that it
    /// replaces.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        let point = snapshot.point;
        let before = self.raft.anchor();
        self.raft.step(Input::InstallSnapshot(snapshot));
        // Stop if the core didn't install the snapshot, for example because the log was already compacted up to it.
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
        // Report only the entries after the snapshot to the `AppendGate` as truncated: the entries that the snapshot
        // covers stay in the log on disk until the state machine has installed it.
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

    /// Starts a compaction if one is due, by flushing the state machine: entries must be durable there before the log
    /// drops them.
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
        // Ignore an outdated result: a snapshot may have replaced the log while the compaction ran.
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

    /// Requests the next step of the running compaction. Steps are small, so that the log can write queued batches
    /// between them.
    fn compact_further(&mut self) {
        let limit = self.reach().limit;
        let Some(step) = self.compaction.next_step(limit) else { return };
        let goal = self.compaction.goal().map_or(step, |goal| goal.min(limit));
        // If the compaction will drop damaged entries, go past all of them in a single step. A smaller step could fail,
        // because a log store may read the entry at which a step ends, or the entries that remain.
        let passes_damage = self.damage.first().is_some_and(|first| first <= goal);
        let through = if passes_damage { self.damage.last_intact(goal) } else { step };
        if through > self.compaction.anchor() {
            self.effects.push(Effect::Compact { through });
        } else {
            self.compaction.give_up();
        }
    }

    /// Returns the limits up to which the log can be compacted. The last dropped entry must not be a damaged one.
    pub(super) fn reach(&self) -> CompactionLimits {
        CompactionLimits {
            limit: self.damage.last_intact(self.droppable_through()),
            held_by_all: self.raft.held_by_all(),
        }
    }

    /// Returns the last entry that may be dropped: it is applied, the gate doesn't need it, and no member needs it for
    /// lack of snapshots.
    pub(super) fn droppable_through(&self) -> LogIndex {
        let limit = self.raft.compactable_through().min(self.gate.compaction_floor()).min(self.backlog.applied());
        limit.min(self.retention.floor(self.raft.held_by_all()))
    }
}
