//! Finds the log entries that are old enough for their request ids to be forgotten.
//!
//! Only a proposer looks at a clock, and only at its own monotonic one. It writes the result into its batches, so all members
//! forget alike. A restart begins with no old entries, and so only delays the forgetting.

use core::time::Duration;
use std::collections::VecDeque;

use blockraft_types::LogIndex;
use tokio::time::Instant;

/// The highest index that this process had applied at least the retention time ago.
pub(crate) struct RetentionHorizon {
    index: LogIndex,
    retention: Duration,
    /// Later indexes, each with a time at which it had been applied.
    recent: VecDeque<(Instant, LogIndex)>,
}

impl RetentionHorizon {
    pub(crate) fn new(request_timeout: Duration) -> Self {
        let retention = request_timeout.saturating_mul(RETENTION_TIMEOUTS).max(RETENTION_MIN);
        Self { index: LogIndex::ZERO, retention, recent: VecDeque::new() }
    }

    pub(crate) const fn index(&self) -> LogIndex {
        self.index
    }

    /// Notes that the entries up to `applied` have been applied by now.
    pub(crate) fn advance(&mut self, applied: LogIndex) {
        let now = Instant::now();
        if applied > self.recent.back().map_or(self.index, |(_, index)| *index) {
            self.recent.push_back((now, applied));
        }
        while let Some((_, index)) = self.recent.pop_front_if(|(time, _)| now.duration_since(*time) >= self.retention) {
            self.index = index;
        }
    }
}

// The documentation of `Deduplicated` states these numbers.
const RETENTION_MIN: Duration = Duration::from_secs(60);
const RETENTION_TIMEOUTS: u32 = 6;
