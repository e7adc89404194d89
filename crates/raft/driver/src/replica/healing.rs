//! Removes unreadable entries from the log, and unblocks the followers that need them.
//!
//! A leader first transfers its leadership, because another voter can probably send the entries. In any role, the
//! member then compacts its log past the damaged entries. That way its next start succeeds, and a follower that still
//! lacks the entries is offered a snapshot.

use blockraft_core::{Input, PositionWithDigest};
use blockraft_log::Anchor;
use blockraft_types::LogIndex;

use crate::effect::{DriverAlarm, Effect};
use crate::gate::{AppendGate, LogEvent};
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    pub(crate) const fn set_first_applied(&mut self, anchor: Anchor) {
        self.first_applied = Some(anchor);
    }

    /// Records that the log entry at `index` can't be read. Returns whether the caller should raise the
    /// unreadable-entry alarm.
    pub(super) fn note_damage(&mut self, index: LogIndex, error: &str) -> bool {
        self.gate.observe(LogEvent::Unreadable(index));
        // Ignore the damage if a compaction or a snapshot has removed the entry since the read was requested.
        index > self.compaction.anchor() && self.damage.add(self.tick, index, error.to_owned())
    }

    /// Handles a compaction that failed because the last entry to drop is unreadable. A log store has to read that
    /// entry to get the log's new anchor.
    pub(super) fn compaction_refused(&mut self, index: LogIndex, what: String) {
        self.compaction.give_up();
        if self.note_damage(index, &what) {
            self.effects.push(Effect::Alarm(DriverAlarm::UnreadableEntry { index, what }));
        }
    }

    /// The entry through which the log must be compacted to drop its first damaged entry, if that is possible now.
    pub(super) fn healing_goal(&self) -> Option<LogIndex> {
        let first = self.damage.first_after(self.tick, HEALING_TICKS)?;
        let limit = self.reach().limit;
        // Compact as far as possible, because damage rarely affects only one entry.
        let goals = [self.damage.last_intact(self.sparing_followers(first, limit)), limit];
        goals.into_iter().find(|goal| *goal > first)
    }

    /// Makes the core offer a snapshot to followers that are blocked on a damaged entry, without waiting for the log
    /// store to drop that entry.
    ///
    /// Waiting for a compaction to drop the entry isn't enough, since it can be slow or fail. It is even impossible if
    /// the damaged entry is the last committed one, and then no later entry is committed while the quorum needs the
    /// follower.
    pub(super) fn skip_lasting_damage(&mut self) {
        let is_lasting = |_: &LogIndex| self.damage.first_after(self.tick, self.reports.tolerance).is_some();
        let Some(awaited) = self.damage.first_awaited().filter(is_lasting) else { return };
        let limit = self.droppable_through();
        let goals = [self.sparing_followers(awaited, limit), limit];
        let found = goals.into_iter().filter(|goal| *goal >= awaited).find_map(|goal| self.anchor_at(goal));
        let Some(anchor) = found else { return };
        self.begin_log_after(anchor);
        self.damage.forget_followers();
    }

    /// Returns the compaction limit `limit`, lowered so that followers that have already stored entries beyond
    /// `damaged` won't need a snapshot.
    fn sparing_followers(&self, damaged: LogIndex, limit: LogIndex) -> LogIndex {
        let stored = self.raft.status().progress.into_values().map(|progress| progress.match_index);
        stored.filter(|index| *index > damaged).fold(limit, LogIndex::min)
    }

    /// Returns the position and digest of the entry at `index`, if they are known without reading the log.
    fn anchor_at(&self, index: LogIndex) -> Option<Anchor> {
        let known = self.raft.point_at(index).map(|PositionWithDigest { position, chain }| Anchor { position, chain });
        let cached = self.cache.get(index).map(|it| Anchor { position: it.head.position, chain: it.head.chain });
        known.or(cached).or_else(|| self.first_applied.filter(|anchor| anchor.position.index == index))
    }

    /// Tells the core that the log starts after `anchor`, so that no entry up to `anchor` is sent to followers any
    /// more.
    pub(super) fn begin_log_after(&mut self, anchor: Anchor) {
        if anchor.position.index >= self.raft.anchor().position.index {
            self.ranges.set_anchor(anchor);
            self.raft.step(Input::Compacted(PositionWithDigest { position: anchor.position, chain: anchor.chain }));
        }
    }
}

/// Ticks to wait before compacting away a damaged entry. Meanwhile a leadership transfer or a repeated read may
/// succeed, and both are cheaper than a snapshot.
const HEALING_TICKS: u64 = 50;
