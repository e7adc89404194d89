//! Decides when the log is compacted, and how far.
//!
//! The state machine is flushed first. Then the log drops the entries that every member has stored, and the oldest of
//! those that some member still lacks. It does so in small steps, because appends wait while a log store deletes
//! entries.
//!
//! At startup, an IPFS node reads its whole log, and verifies the stored copy of each inlined block, since the log may
//! have the only intact one. To keep restarts short, it compacts long before the limits whenever all members have the
//! entries.
//!
//! Unapplied entries can't be dropped, so an IPFS node accepts no more than 512 MiB of them, or twice `log_bytes_max`
//! if that is more.

use std::collections::VecDeque;

use blockraft_types::LogIndex;

use crate::config::CompactionPolicy;

/// Tracks the size of the log and the progress of the current compaction.
#[derive(Debug)]
pub(crate) struct LogCompactionTracker {
    configured: CompactionPolicy,
    /// The compaction policy in effect: `configured`, with its thresholds lowered to fit the log size limit `limit`.
    policy: CompactionPolicy,
    /// Maximum size of the log in bytes, from `AppendGate::log_bytes_max`.
    limit: Option<u64>,
    anchor: LogIndex,
    last: LogIndex,
    bytes: u64,
    /// The log's size in sections. Each mark is a section's last index and the total size of its entry bodies. A
    /// section can span many entries, to limit the number of marks.
    marks: VecDeque<(LogIndex, u64)>,
    /// The tick at which the last compaction started.
    compacted_at: u64,
    /// The oldest index from `AppendGate::compaction_suggested` that isn't compacted yet, and the tick at which it was
    /// first suggested.
    suggestion: Option<(LogIndex, u64)>,
    step: CompactionStep,
    /// The running total of appended body bytes, which compaction doesn't reduce.
    appended_bytes: u64,
    /// The values of `last` and `appended_bytes` at the last step of a compaction.
    at_last_step: (LogIndex, u64),
}

/// How far the log may be compacted at all, and how far without forcing any member to fetch a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CompactionLimits {
    /// The last log entry that a compaction may drop.
    pub(crate) limit: LogIndex,
    /// Every member holds the log up to here.
    pub(crate) held_by_all: LogIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CompactionStep {
    Idle,
    /// The state machine is being flushed before the compaction. `wanted` is the index through which the append gate
    /// asked for the log to be compacted, if it did.
    Flushing {
        wanted: Option<LogIndex>,
    },
    /// The log store is deleting old entries, a limited number at a time.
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

    /// Whether the log has reached seven eighths of its size limit, so that a leader must refuse proposals. The last
    /// eighth is reserved for entries that are already in flight.
    pub(crate) fn is_nearly_full(&self, applied: LogIndex) -> bool {
        self.reaches(self.limit() - self.limit() / 8, applied, self.last)
    }

    /// Whether the log has reached its size limit, so that a follower must delay appends. Uncommitted entries don't
    /// count: committing them may need further entries, and no compaction could make space for those.
    pub(crate) fn is_full(&self, applied: LogIndex, committed: LogIndex) -> bool {
        self.reaches(self.limit(), applied, committed)
    }

    fn limit(&self) -> u64 {
        self.limit.unwrap_or_else(|| self.policy.bytes_max.saturating_mul(2).max(UNAPPLIED_BYTES_MIN))
    }

    /// Whether the entries up to `through` take at least `bytes`. If the gate sets no size limit, only the entries
    /// after `applied` count.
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

    /// Records that the entries from index `from` on were truncated. A partly truncated section of `marks` keeps its
    /// full byte count, since the sizes of single entries aren't known.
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

    /// Initializes the log's size after a restart. Each item of `sizes` is the last index of a log section and the
    /// total size of that section's entry bodies.
    pub(crate) fn found(&mut self, sizes: &[(LogIndex, u64)]) {
        let last = self.last;
        if sizes.last().is_some_and(|(index, _)| *index == last) {
            self.bytes = 0;
            self.marks = VecDeque::new();
            sizes.iter().for_each(|(index, bytes)| self.appended(*index, *bytes));
        }
    }

    /// Decides whether to start a compaction now. If it returns true, the caller must flush the state machine as the
    /// first step. `wanted` is the index through which the `AppendGate` wants the log compacted.
    pub(crate) fn wants_flush(&mut self, now: u64, reach: CompactionLimits, wanted: Option<LogIndex>) -> bool {
        let through = self.through(reach, wanted);
        if self.step != CompactionStep::Idle || through <= self.anchor {
            return false;
        }
        let exceeded = self.is_exceeded();
        // A lagging member can block compaction for a long time, so avoid repeated flushes that would each drop only a
        // few entries.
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

    /// Returns the last entry to drop if an early compaction is due, which leaves a restart little to replay. It drops
    /// only entries that every member has.
    pub(crate) fn early(&self, now: u64, reach: CompactionLimits) -> Option<LogIndex> {
        let through = reach.limit.min(reach.held_by_all);
        let is_long = (self.policy.entries_max / EARLY_SHARE).max(EARLY_ENTRIES_MIN) <= through.since(self.anchor)
            || (self.policy.bytes_max / MARKS).max(EARLY_BYTES_MIN) <= self.bytes_through(through);
        (is_long && self.has_paused(now)).then_some(through)
    }

    /// Returns the last entry to drop if the `AppendGate`'s suggestion to compact through `index` is due. Lagging
    /// members get up to `ticks_max` to catch up first.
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

    /// If the log exceeds the compaction policy's limits, returns the last entry that isn't among the recent ones kept
    /// for lagging members.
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

    /// Returns the last entry to drop in the next step of a compaction, at most `limit`; `None` once the compaction is
    /// finished.
    ///
    /// On top of its base size, a step drops twice as much as was appended during the previous step, so that compaction
    /// keeps up with any write load.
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

    /// Returns the last entry that a compaction would drop now, at most `reach.limit`. It drops entries that every
    /// member has, entries too old to keep for lagging members, and entries up to `wanted`.
    fn through(&self, reach: CompactionLimits, wanted: Option<LogIndex>) -> LogIndex {
        let dispensable = reach.held_by_all.max(self.before_window()).max(wanted.unwrap_or_default());
        reach.limit.min(dispensable)
    }

    /// Returns the last entry that is too old to keep for lagging members, according to `entries_kept` and
    /// `bytes_kept`.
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
        // Find the newest log section that no longer fits in `bytes_kept`. The very newest section is skipped, and so
        // kept even if it is too large, unless it exceeds half of the log's size limit (checked above).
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

/// The approximate overhead of an entry in a log store besides its body, in bytes. Used to derive a maximum number of
/// entries from a size limit.
const ENTRY_BYTES_MIN: u64 = 128;

/// The default limit on the bytes of unapplied entries, if the `AppendGate` sets no log size limit. Twice the policy's
/// `bytes_max` applies instead if that is more.
const UNAPPLIED_BYTES_MIN: u64 = 512 << 20;

/// The minimum number of sections in which the size of a log of `bytes_max` bytes is tracked.
const MARKS: u64 = 64;

/// A compaction triggered by the log's size must drop at least `entries_max` or `bytes_max` divided by this number.
const WORTHWHILE: u64 = 8;

/// An early compaction must drop at least `entries_max` divided by this number, or at least `bytes_max / MARKS` bytes.
const EARLY_SHARE: u64 = 16;

/// The minimum number of entries that justifies an early compaction, whatever the policy. Fewer are replayed quickly at
/// a restart.
const EARLY_ENTRIES_MIN: u64 = 4_096;
const EARLY_BYTES_MIN: u64 = 4 << 20;

/// Minimum ticks from one compaction to the next early or suggested one. This limits how often the state machine is
/// flushed under load.
const PAUSE_TICKS: u64 = 1_000;

#[cfg(test)]
mod tests;
