//! Tracks the age of log entries.
//!
//! The catalog has no clock, so a node periodically records how far the log was applied. After a restart these samples
//! start over, and all entries count as recent for a while.

use core::time::Duration;
use std::collections::VecDeque;

use blockraft_types::LogIndex;

use crate::member::freshness::MonotonicTime;

/// Samples of the last applied index, each with its time.
#[derive(Clone, Debug, Default)]
pub struct EntryAges {
    notes: VecDeque<(MonotonicTime, LogIndex)>,
}

impl EntryAges {
    /// Records the last applied entry. Call this method at intervals shorter than `age` / 32.
    ///
    /// `age` must be the value that is passed to [`older_than`](Self::older_than). About 34 samples are kept.
    pub fn note(&mut self, now: MonotonicTime, applied: LogIndex, age: Duration) {
        let is_due = |(last, _): &(MonotonicTime, LogIndex)| age / NOTES_PER_AGE <= now.0.saturating_sub(last.0);
        if self.notes.back().is_none_or(is_due) {
            self.notes.push_back((now, applied));
        }
        // Of the samples that are old enough, only the newest is needed.
        while let Some((second, _)) = self.notes.get(1)
            && age <= now.0.saturating_sub(second.0)
        {
            self.notes.pop_front();
        }
    }

    /// Returns the index of the first entry that may be younger than `age`. All earlier entries are at least that old.
    #[must_use]
    pub fn older_than(&self, now: MonotonicTime, age: Duration) -> LogIndex {
        let old = self.notes.iter().rev().find(|(noted, _)| age <= now.0.saturating_sub(noted.0));
        old.map_or(LogIndex::ZERO, |(_, applied)| applied.next())
    }
}

/// The number of samples taken per `age`. An entry is therefore recognised as old at most `age` / 32 late.
const NOTES_PER_AGE: u32 = 32;

#[cfg(test)]
mod tests;
