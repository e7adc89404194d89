//! Tracks the applied index, and the bodies in memory that wait to be applied.

use std::collections::VecDeque;

use blockraft_types::{Entry, LogIndex};

use crate::held_appends::body_bytes;

#[derive(Debug)]
pub(crate) struct ApplyBacklog {
    applied: LogIndex,
    /// For each unapplied range passed to the state machine from memory: its last index, and the total size of its
    /// bodies.
    given: VecDeque<(LogIndex, u64)>,
    bytes: u64,
    bytes_max: u64,
}

impl ApplyBacklog {
    pub(crate) const fn new(applied: LogIndex, bytes_max: u64) -> Self {
        Self { applied, given: VecDeque::new(), bytes: 0, bytes_max }
    }

    pub(crate) const fn applied(&self) -> LogIndex {
        self.applied
    }

    /// Whether more entries may be passed to the state machine in memory. Otherwise the apply thread reads them from
    /// the log when it gets to them.
    pub(crate) const fn has_capacity(&self) -> bool {
        self.bytes < self.bytes_max
    }

    pub(crate) fn give(&mut self, last: LogIndex, entries: &[Entry]) {
        let bytes = body_bytes(entries);
        self.bytes += bytes;
        self.given.push_back((last, bytes));
    }

    pub(crate) fn take(&mut self, applied: LogIndex) {
        self.applied = self.applied.max(applied);
        while let Some((_, bytes)) = self.given.pop_front_if(|(last, _)| *last <= applied) {
            self.bytes -= bytes;
        }
    }
}
