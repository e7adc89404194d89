//! Decides when the log is compacted, and how far.
//!
//! The state machine is flushed first. Then the log drops entries that every member holds, and the oldest of the
//! others. It does so in small steps, because appends wait while a log store deletes entries.

use std::collections::VecDeque;

use blockraft_types::LogIndex;

use crate::config::CompactionPolicy;

/// Watches the size of the log and keeps the steps of a compaction in order.
#[derive(Debug)]
pub(crate) struct LogCompactionTracker {
    configured: CompactionPolicy,
    /// The configured policy, lowered to fit `limit`.
    policy: CompactionPolicy,
    /// The gate's limit for the whole log.
    limit: Option<u64>,
    anchor: LogIndex,
    last: LogIndex,
    bytes: u64,
    /// The body bytes up to an index, since the previous mark. Marks are coarse, to limit their number.
    marks: VecDeque<(LogIndex, u64)>,
    /// When the log was compacted last.
    compacted_at: u64,
    /// The gate's oldest suggestion that is still in the log, and its tick.
    suggestion: Option<(LogIndex, u64)>,
    step: CompactionStep,
    /// The bytes of all appends so far.
    appended_bytes: u64,
    /// The values of `last` and `appended_bytes` at the last step of a compaction.
    at_last_step: (LogIndex, u64),
}

/// How far the log may be compacted, and how far without harm to any member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CompactionLimits {
    /// The last entry that may be dropped.
    pub(crate) limit: LogIndex,
    /// Every member holds the log up to here.
    pub(crate) held_by_all: LogIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CompactionStep {
    Idle,
    /// The state machine is being flushed. The gate wants the log compacted through `wanted`.
    Flushing {
        wanted: Option<LogIndex>,
    },
    /// The log is dropping entries, step by step.
    Compacting {
        through: LogIndex,
    },
}

impl LogCompactionTracker {
    pub(crate) const fn new(policy: CompactionPolicy, anchor: LogIndex) -> Self {
        Self {
            configured: policy,
            policy,
            limit: None,
            anchor,
            last: anchor,
            bytes: 0,
            marks: VecDeque::new(),
            compacted_at: 0,
            suggestion: None,
            step: CompactionStep::Idle,
            appended_bytes: 0,
            at_last_step: (anchor, 0),
        }
    }

    /// Sets the log's size limit. Compaction starts at half of `limit`, and keeps at most a quarter for lagging
    /// members.
    pub(crate) fn set_limit(&mut self, limit: Option<u64>) {
        let configured = self.configured;
        let bytes = limit.unwrap_or(u64::MAX);
        self.limit = limit;
        self.policy = CompactionPolicy {
            entries_max: configured.entries_max.min(bytes / 2 / ENTRY_BYTES_MIN),
            bytes_max: configured.bytes_max.min(bytes / 2),
            entries_kept: configured.entries_kept.min(bytes / 4 / ENTRY_BYTES_MIN),
            bytes_kept: configured.bytes_kept.min(bytes / 4),
            ticks_max: configured.ticks_max,
        };
    }

    /// Whether a leader must refuse proposals. The rest of the limit is for entries that are already in flight.
    pub(crate) fn is_nearly_full(&self, applied: LogIndex) -> bool {
        self.reaches(self.limit() - self.limit() / 8, applied, self.last)
    }

    /// Whether a follower must hold back appends. Uncommitted entries don't count, since their commit may need further
    /// entries, and no compaction could make space for those.
    pub(crate) fn is_full(&self, applied: LogIndex, committed: LogIndex) -> bool {
        self.reaches(self.limit(), applied, committed)
    }

    fn limit(&self) -> u64 {
        self.limit.unwrap_or_else(|| self.policy.bytes_max.saturating_mul(2).max(UNAPPLIED_BYTES_MIN))
    }

    /// Whether the entries up to `through` that count against the limit take `bytes` or more.
    fn reaches(&self, bytes: u64, applied: LogIndex, through: LogIndex) -> bool {
        let after = if self.limit.is_some() { self.anchor } else { applied };
        bytes / ENTRY_BYTES_MIN <= through.since(after)
            || bytes <= self.bytes && bytes <= self.bytes_through(through).saturating_sub(self.bytes_through(after))
    }

    /// Records an append: the log now ends at `last`, and the new entries have `bytes` of bodies.
    pub(crate) fn appended(&mut self, last: LogIndex, bytes: u64) {
        self.last = last;
        self.bytes = self.bytes.saturating_add(bytes);
        self.appended_bytes = self.appended_bytes.saturating_add(bytes);
        let mark_bytes = (self.policy.bytes_max / MARKS).min(STEP_BYTES);
        match self.marks.back_mut() {
            Some((index, marked)) if marked.saturating_add(bytes) <= mark_bytes => {
                *index = last;
                *marked = marked.saturating_add(bytes);
            }
            _ => self.marks.push_back((last, bytes)),
        }
    }

    /// Records that the entries from `from` on were truncated. A mark that is cut keeps its bytes, since the sizes of
    /// single entries aren't known.
    pub(crate) fn truncated(&mut self, from: LogIndex) {
        self.last = self.last.min(from.previous());
        let mut cut = 0;
        while let Some((_, bytes)) = self.marks.pop_back_if(|(index, _)| from <= *index) {
            self.bytes = self.bytes.saturating_sub(bytes);
            cut = bytes;
        }
        if self.marks.back().map_or(self.anchor, |(index, _)| *index) < self.last {
            self.appended(self.last, cut);
        }
    }

    /// Sets the size of a log found at a restart: bytes of bodies up to each entry, since the previous one.
    pub(crate) fn found(&mut self, sizes: &[(LogIndex, u64)]) {
        let last = self.last;
        if sizes.last().is_some_and(|(index, _)| *index == last) {
            self.bytes = 0;
            self.marks = VecDeque::new();
            sizes.iter().for_each(|(index, bytes)| self.appended(*index, *bytes));
        }
    }

    /// Whether to flush now, as the first step of a compaction. The gate wants the log compacted through `wanted`.
    pub(crate) fn wants_flush(&mut self, now: u64, reach: CompactionLimits, wanted: Option<LogIndex>) -> bool {
        let through = self.through(reach, wanted);
        if self.step != CompactionStep::Idle || through <= self.anchor {
            return false;
        }
        let exceeded = self.is_exceeded();
        // A lagging member can hold compaction back for long: a few entries aren't worth a flush.
        let worthwhile = through.since(self.anchor) >= self.policy.entries_max / WORTHWHILE
            || self.bytes_through(through) >= self.policy.bytes_max / WORTHWHILE;
        let needed = wanted.is_some_and(|wanted| wanted <= through);
        let aged = now.saturating_sub(self.compacted_at) >= self.policy.ticks_max;
        let wants = exceeded && worthwhile || needed || aged;
        if wants {
            self.step = CompactionStep::Flushing { wanted };
            self.compacted_at = now;
        }
        wants
    }

    /// The last entry to drop now, so that a restart has little to replay. Every member holds that entry.
    pub(crate) fn early(&self, now: u64, reach: CompactionLimits) -> Option<LogIndex> {
        let through = reach.limit.min(reach.held_by_all);
        let is_long = (self.policy.entries_max / EARLY_SHARE).max(EARLY_ENTRIES_MIN) <= through.since(self.anchor)
            || (self.policy.bytes_max / MARKS).max(EARLY_BYTES_MIN) <= self.bytes_through(through);
        (is_long && self.has_paused(now)).then_some(through)
    }

    /// The last entry to drop now for a gate that suggests `index`. Lagging members get `ticks_max` to catch up.
    pub(crate) fn suggested(&mut self, now: u64, reach: CompactionLimits, index: Option<LogIndex>) -> Option<LogIndex> {
        self.suggestion.take_if(|(oldest, _)| index.is_none() || *oldest <= self.anchor);
        let index = index?;
        let (oldest, since) = *self.suggestion.get_or_insert((index, now));
        let is_overdue = now.saturating_sub(since) >= self.policy.ticks_max;
        let through = reach.limit.min(if is_overdue { index } else { reach.held_by_all });
        (self.anchor < oldest && oldest <= through && (is_overdue || self.has_paused(now))).then_some(through)
    }

    const fn has_paused(&self, now: u64) -> bool {
        now.saturating_sub(self.compacted_at) >= PAUSE_TICKS
    }

    const fn is_exceeded(&self) -> bool {
        self.policy.entries_max < self.entries() || self.bytes > self.policy.bytes_max
    }

    /// If the log exceeds its limits, returns the last entry that the policy doesn't keep for lagging members.
    pub(crate) fn excess(&self) -> Option<LogIndex> {
        self.is_exceeded().then(|| self.before_window())
    }

    /// Records that the state machine was flushed. Returns the last entry to drop, if any.
    pub(crate) fn flushed(&mut self, reach: CompactionLimits) -> Option<LogIndex> {
        let CompactionStep::Flushing { wanted } = self.step else { return None };
        let through = self.through(reach, wanted);
        self.at_last_step = (self.last, self.appended_bytes);
        self.step = if self.anchor < through { CompactionStep::Compacting { through } } else { CompactionStep::Idle };
        (self.anchor < through).then_some(through)
    }

    /// The last entry to drop in the next step of a compaction, at most `limit`; `None` once it is finished.
    ///
    /// A step also drops twice as much as was appended during the previous one, so that no load outruns the compaction.
    pub(crate) fn next_step(&mut self, limit: LogIndex) -> Option<LogIndex> {
        let CompactionStep::Compacting { through } = self.step else { return None };
        let (last, appended_bytes) = core::mem::replace(&mut self.at_last_step, (self.last, self.appended_bytes));
        let bytes_max = STEP_BYTES + 2 * (self.appended_bytes - appended_bytes);
        let entries_max = STEP_ENTRIES + 2 * self.last.since(last);
        let mut end = self.anchor;
        let mut bytes = 0;
        for (index, marked) in &self.marks {
            bytes += marked;
            if bytes > bytes_max && self.anchor < end {
                break;
            }
            end = *index;
        }
        let end = end.min(self.anchor.plus(entries_max)).min(through).min(limit);
        if end <= self.anchor {
            self.step = CompactionStep::Idle;
        }
        (self.anchor < end).then_some(end)
    }

    /// The last entry that the compaction under way is to drop.
    pub(crate) const fn goal(&self) -> Option<LogIndex> {
        if let CompactionStep::Compacting { through } = self.step { Some(through) } else { None }
    }

    /// Abandons the running compaction before it reaches its goal.
    pub(crate) const fn give_up(&mut self) {
        if self.goal().is_some() {
            self.step = CompactionStep::Idle;
        }
    }

    /// The last entry to drop. The log can do without entries held by every member, entries older than the window, and
    /// entries that the gate wants dropped.
    fn through(&self, reach: CompactionLimits, wanted: Option<LogIndex>) -> LogIndex {
        let dispensable = reach.held_by_all.max(self.before_window()).max(wanted.unwrap_or_default());
        reach.limit.min(dispensable)
    }

    /// The last entry before the window that is kept for lagging members.
    fn before_window(&self) -> LogIndex {
        let by_entries = LogIndex(self.last.0.saturating_sub(self.policy.entries_kept));
        let mut bytes = self.marks.back().map_or(0, |(_, marked)| *marked);
        if self.limit.is_some_and(|limit| bytes > limit / 2) {
            return self.last;
        }
        let too_old = |(_, marked): &&(LogIndex, u64)| {
            bytes = bytes.saturating_add(*marked);
            self.policy.bytes_kept < bytes
        };
        // The entries of the newest mark are kept, unless they would keep the log full.
        let by_bytes = self.marks.iter().rev().skip(1).find(too_old).map_or(LogIndex::ZERO, |(index, _)| *index);
        by_entries.max(by_bytes)
    }

    /// Records that the log now begins after `anchor`.
    pub(crate) fn compacted(&mut self, anchor: LogIndex) {
        self.anchor = self.anchor.max(anchor);
        if !matches!(self.step, CompactionStep::Compacting { through } if self.anchor < through) {
            self.step = CompactionStep::Idle;
        }
        while let Some((_, bytes)) = self.marks.pop_front_if(|(index, _)| *index <= anchor) {
            self.bytes = self.bytes.saturating_sub(bytes);
        }
    }

    /// Records that the log was reset to begin after `anchor`. Abandons a running compaction.
    pub(crate) fn reset(&mut self, anchor: LogIndex) {
        let Self { policy, limit, compacted_at, .. } = *self;
        *self = Self { policy, limit, compacted_at, ..Self::new(self.configured, anchor) };
    }

    /// The last entry that the log store has dropped.
    pub(crate) const fn anchor(&self) -> LogIndex {
        self.anchor
    }

    pub(crate) const fn entries(&self) -> u64 {
        self.last.since(self.anchor)
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    fn bytes_through(&self, index: LogIndex) -> u64 {
        self.marks.iter().take_while(|(last, _)| *last <= index).map(|(_, bytes)| bytes).sum()
    }
}

/// One step of a compaction on an idle log drops at most this many bytes, or a single larger entry.
pub(crate) const STEP_BYTES: u64 = 4 << 20;
const STEP_ENTRIES: u64 = 8_192;

/// The approximate overhead of an entry in a log store, besides its body. It limits the number of small entries.
const ENTRY_BYTES_MIN: u64 = 128;

/// The limit of unapplied entries under a gate that sets none, unless the policy allows a longer log.
const UNAPPLIED_BYTES_MIN: u64 = 512 << 20;

/// The minimum number of marks in a log of `bytes_max` bytes.
const MARKS: u64 = 64;

/// A compaction must drop at least this fraction (one eighth) of the policy's limits.
const WORTHWHILE: u64 = 8;

/// An early compaction must drop this fraction of `entries_max`, or the bytes of one mark.
const EARLY_SHARE: u64 = 16;

/// A shorter log is replayed quickly, whatever the policy.
const EARLY_ENTRIES_MIN: u64 = 4_096;
const EARLY_BYTES_MIN: u64 = 4 << 20;

/// The minimum time from one compaction to an optional one, which limits the flushes under load.
const PAUSE_TICKS: u64 = 1_000;

#[cfg(test)]
mod tests;
