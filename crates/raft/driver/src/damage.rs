//! The entries of the local log that can't be read, and the followers that wait for them.

use std::collections::BTreeMap;

use blockraft_types::{LogIndex, NodeId};

#[derive(Debug, Default)]
pub(crate) struct LogDamageTracker {
    /// The entries that have failed a read, each with the error.
    entries: BTreeMap<LogIndex, String>,
    /// The followers of this leader whose next append needs an unreadable entry.
    stranded: BTreeMap<NodeId, LogIndex>,
    /// The tick at which the current damage was first detected.
    since: u64,
    /// The number of failed reads since the current damage was first detected.
    failures: u32,
    next_read: u64,
    next_alarm: u64,
}

impl LogDamageTracker {
    /// Notes a failed read of the entry at `index`. Returns whether an alarm is due.
    pub(crate) fn add(&mut self, now: u64, index: LogIndex, error: String) -> bool {
        if self.entries.is_empty() {
            self.since = now;
            self.failures = 0;
        }
        self.entries.insert(index, error);
        self.next_read = now + (RETRY_TICKS << self.failures.min(DOUBLINGS_MAX));
        self.failures = self.failures.saturating_add(1);
        let is_due = now >= self.next_alarm;
        if is_due {
            self.next_alarm = now + ALARM_TICKS;
        }
        is_due
    }

    /// Forgets the damaged entries for which `is_gone` returns true: those that were removed from the log, or later
    /// read successfully.
    pub(crate) fn remove(&mut self, is_gone: impl Fn(LogIndex) -> bool) {
        self.entries.retain(|index, _| !is_gone(*index));
        self.stranded.retain(|_, index| !is_gone(*index));
    }

    /// Returns the last index of `first..=last` that can be read for the follower `to` without reaching an entry known
    /// to be damaged.
    ///
    /// Returns `None` if `first` itself is damaged, and records that the follower is blocked on it. Read errors can be
    /// transient, so the read is still allowed now and then.
    pub(crate) fn limit_read(&mut self, now: u64, to: NodeId, first: LogIndex, last: LogIndex) -> Option<LogIndex> {
        if self.entries.contains_key(&first) && now < self.next_read {
            self.stranded.insert(to, first);
            return None;
        }
        Some(self.entries.range(first.next()..).next().map_or(last, |(index, _)| last.min(index.previous())))
    }

    /// The first damaged entry.
    pub(crate) fn first(&self) -> Option<LogIndex> {
        self.entries.keys().next().copied()
    }

    /// The first damaged entry, if the log has been damaged for at least `ticks`.
    pub(crate) fn first_after(&self, now: u64, ticks: u64) -> Option<LogIndex> {
        self.first().filter(|_| now >= self.since + ticks)
    }

    /// The last entry up to `index` that isn't known to be damaged.
    pub(crate) fn last_intact(&self, mut index: LogIndex) -> LogIndex {
        while index > LogIndex::ZERO && self.entries.contains_key(&index) {
            index = index.previous();
        }
        index
    }

    /// The first unreadable entry that a follower needs.
    pub(crate) fn first_awaited(&self) -> Option<LogIndex> {
        self.stranded.values().min().copied()
    }

    /// Returns the followers that are blocked on an unreadable entry, each with that entry's read error.
    pub(crate) fn stranded(&self) -> BTreeMap<NodeId, String> {
        self.stranded.iter().filter_map(|(node, index)| Some((*node, self.entries.get(index)?.clone()))).collect()
    }

    pub(crate) fn forget_followers(&mut self) {
        self.stranded.clear();
    }
}

/// The initial delay, in ticks, before a damaged entry is read again. It doubles with each failure, from 0.2 s to 51 s
/// at 10 ms per tick.
const RETRY_TICKS: u64 = 20;
const DOUBLINGS_MAX: u32 = 8;

/// Minimum ticks between two alarms about unreadable entries: one minute at 10 ms per tick.
const ALARM_TICKS: u64 = 6_000;
