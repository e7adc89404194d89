//! Lets backups and checkpoints delay log compaction, by taking a *hold* on the log. The payload of a deleted block is
//! kept while the log contains the delete entry.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use blockraft_types::LogIndex;
use parking_lot::Mutex;

/// The active holds on one node's log. Each keeps the entries after its index from being compacted.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogCompactionHolds {
    holds: Arc<Mutex<Vec<Weak<LogIndex>>>>,
    /// Entries up to this index may be compacted even if a backup or a checkpoint wants them retained.
    given: Arc<AtomicU64>,
}

impl LogCompactionHolds {
    /// Keeps the entries after `index` from being compacted, until the returned guard is dropped.
    pub(crate) fn hold(&self, index: LogIndex) -> Arc<LogIndex> {
        let hold = Arc::new(index);
        let mut all = self.holds.lock();
        all.retain(|hold| hold.strong_count() > 0);
        all.push(Arc::downgrade(&hold));
        hold
    }

    /// Allows compaction up to `through` even if those entries are being retained, because evictions are waiting for
    /// it. Retention is best effort.
    pub(crate) fn give_way(&self, through: LogIndex) {
        self.given.fetch_max(through.0, Ordering::Relaxed);
    }

    /// Returns how far the log may be compacted: `through`, or less if earlier entries are being retained.
    pub(crate) fn limit(&self, through: LogIndex) -> LogIndex {
        let given = LogIndex(self.given.load(Ordering::Relaxed));
        self.holds.lock().iter().filter_map(Weak::upgrade).fold(through, |through, hold| through.min(given.max(*hold)))
    }
}
