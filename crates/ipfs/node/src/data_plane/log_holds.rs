//! Holds that delay log compaction. The payload of a deleted block is kept while the log contains the delete entry.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use blockraft_types::LogIndex;
use parking_lot::Mutex;

/// The holds of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogCompactionHolds {
    holds: Arc<Mutex<Vec<Weak<LogIndex>>>>,
    /// Entries up to this index may be compacted despite holds.
    given: Arc<AtomicU64>,
}

impl LogCompactionHolds {
    /// Keeps the entries after `index` until the returned value is dropped.
    pub(crate) fn hold(&self, index: LogIndex) -> Arc<LogIndex> {
        let hold = Arc::new(index);
        let mut all = self.holds.lock();
        all.retain(|hold| hold.strong_count() > 0);
        all.push(Arc::downgrade(&hold));
        hold
    }

    /// Allows compaction up to `through` despite holds, because evictions are waiting for it. Holds are best effort.
    pub(crate) fn give_way(&self, through: LogIndex) {
        self.given.fetch_max(through.0, Ordering::Relaxed);
    }

    /// Lowers the index of a compaction to what the holds allow.
    pub(crate) fn limit(&self, through: LogIndex) -> LogIndex {
        let given = LogIndex(self.given.load(Ordering::Relaxed));
        self.holds.lock().iter().filter_map(Weak::upgrade).fold(through, |through, hold| through.min(given.max(*hold)))
    }
}
