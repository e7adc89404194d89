//! How old entries of the log are.
//!
//! The catalog has no clock. A node therefore notes once in a while how far the log was applied. After a restart, the
//! notes begin anew, and all entries count as young for a while.

use core::time::Duration;
use std::collections::VecDeque;

use blockraft_types::LogIndex;

use crate::member::freshness::MonotonicTime;

/// The last applied entries at several moments.
#[derive(Clone, Debug, Default)]
pub struct EntryAges {
    notes: VecDeque<(MonotonicTime, LogIndex)>,
}

impl EntryAges {
    /// Notes the last applied entry. Call this method more often than `age` / 32 passes.
    ///
    /// `age` is the one that [`older_than`](Self::older_than) is asked for. About 34 notes are kept.
    pub fn note(&mut self, now: MonotonicTime, applied: LogIndex, age: Duration) {
        let is_due = |(last, _): &(MonotonicTime, LogIndex)| age / NOTES_PER_AGE <= now.0.saturating_sub(last.0);
        if self.notes.back().is_none_or(is_due) {
            self.notes.push_back((now, applied));
        }
        // The newest of the notes that are old enough is the best one.
        while let Some((second, _)) = self.notes.get(1)
            && age <= now.0.saturating_sub(second.0)
        {
            self.notes.pop_front();
        }
    }

    /// The first entry that may be younger than `age`: all entries before are older.
    #[must_use]
    pub fn older_than(&self, now: MonotonicTime, age: Duration) -> LogIndex {
        let old = self.notes.iter().rev().find(|(noted, _)| age <= now.0.saturating_sub(noted.0));
        old.map_or(LogIndex::ZERO, |(_, applied)| applied.next())
    }
}

/// An entry counts as old at most this part of the age too late.
const NOTES_PER_AGE: u32 = 32;

#[cfg(test)]
mod tests;
