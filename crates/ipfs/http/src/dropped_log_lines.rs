//! Counts the log lines that this process has dropped, for the metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Adds one to `blockraft_log_lines_dropped_total`. Only for the `blockraft` binary.
pub fn count_dropped_log_line() {
    DROPPED.fetch_add(1, Ordering::Relaxed);
}

pub(crate) fn dropped_log_lines() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// The number of dropped log lines. It is process-wide, like standard error, to which the lines are written.
static DROPPED: AtomicU64 = AtomicU64::new(0);
