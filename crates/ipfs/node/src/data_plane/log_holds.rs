//! Holds on the compaction of the log. The payload of a deleted block stays while the log has the delete.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use blockraft_types::LogIndex;
use parking_lot::Mutex;

/// The holds of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogHolds {
    holds: Arc<Mutex<Vec<Weak<LogIndex>>>>,
    /// No hold keeps the entries up to this index.
    given: Arc<AtomicU64>,
}

impl LogHolds {
    /// Keeps the entries after `index` until the returned value is dropped.
    pub(crate) fn hold(&self, index: LogIndex) -> Arc<LogIndex> {
        let hold = Arc::new(index);
        let mut all = self.holds.lock();
        all.retain(|hold| hold.strong_count() > 0);
        all.push(Arc::downgrade(&hold));
        hold
    }

    /// Lets the entries up to `through` go in spite of holds, since evictions wait. No hold is a promise.
    pub(crate) fn give_way(&self, through: LogIndex) {
        self.given.fetch_max(through.0, Ordering::Relaxed);
    }

    /// Lowers the index of a compaction to what the holds allow.
    pub(crate) fn limit(&self, through: LogIndex) -> LogIndex {
        let given = LogIndex(self.given.load(Ordering::Relaxed));
        self.holds.lock().iter().filter_map(Weak::upgrade).fold(through, |through, hold| through.min(given.max(*hold)))
    }
}
