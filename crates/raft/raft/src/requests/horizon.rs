//! Finds the log entries that are old enough for their request ids to be forgotten.
//!
//! Only the proposing member reads a clock, its own monotonic one. It writes the resulting log index into its batches,
//! so all members evict the same ids. After a restart it considers no entry old, which only delays eviction.

use core::time::Duration;
use std::collections::VecDeque;

use blockraft_types::LogIndex;
use tokio::time::Instant;

/// Tracks the highest log index that this process had already applied one retention period ago.
pub(crate) struct RetentionHorizon {
    index: LogIndex,
    retention: Duration,
    /// Applied indexes above `index` that aren't old enough yet, each with a time by which it had been applied.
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

    /// Records that the entries up to `applied` are applied by now, and advances the horizon over those that are old
    /// enough.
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

// If you change the two constants below, also update the documentation of `Deduplicated`, which states their values.
const RETENTION_MIN: Duration = Duration::from_secs(60);
const RETENTION_TIMEOUTS: u32 = 6;
