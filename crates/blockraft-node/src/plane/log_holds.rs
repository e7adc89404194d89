//! Holds on the compaction of the log. The payload of a deleted block stays while the log has the delete.

use std::sync::{Arc, Weak};

use blockraft_types::LogIndex;
use parking_lot::Mutex;

/// The holds of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogHolds(Arc<Mutex<Vec<Weak<LogIndex>>>>);

impl LogHolds {
    /// Keeps the entries after `index` until the returned value is dropped.
    pub(crate) fn hold(&self, index: LogIndex) -> Arc<LogIndex> {
        let (hold, mut all) = (Arc::new(index), self.0.lock());
        all.retain(|hold| 0 < hold.strong_count());
        all.push(Arc::downgrade(&hold));
        hold
    }

    /// Lowers the index of a compaction to what the holds allow.
    pub(crate) fn limit(&self, through: LogIndex) -> LogIndex {
        self.0.lock().iter().filter_map(Weak::upgrade).fold(through, |through, hold| through.min(*hold))
    }
}
