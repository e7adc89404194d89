//! The in-flight window of one follower: unacknowledged appends, counted in messages and in bytes.

use alloc::collections::VecDeque;

use blockraft_types::LogIndex;

use crate::config::Options;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct InflightAppends {
    /// The last index and the size in bytes of each unacknowledged append, oldest first.
    appends: VecDeque<(LogIndex, u64)>,
    bytes: u64,
}

impl InflightAppends {
    pub(crate) fn messages(&self) -> usize {
        self.appends.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.appends.is_empty()
    }

    /// The bytes available for the next append; `None` while the window is full.
    pub(crate) fn capacity(&self, options: &Options) -> Option<u64> {
        if self.appends.len() >= options.inflight_messages_max || self.bytes >= options.inflight_bytes_max {
            return None;
        }
        Some(options.append_bytes_max.min(options.inflight_bytes_max - self.bytes))
    }

    pub(crate) fn push(&mut self, last: LogIndex, bytes: u64) {
        assert!(
            self.appends.back().is_none_or(|(before, _)| *before < last),
            "in-flight appends must have increasing indexes"
        );
        self.appends.push_back((last, bytes));
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Removes all appends up to `match_index` from the window, since acknowledgements are cumulative.
    pub(crate) fn free_through(&mut self, match_index: LogIndex) {
        while let Some((_, bytes)) = self.appends.pop_front_if(|(last, _)| *last <= match_index) {
            self.bytes = self.bytes.saturating_sub(bytes);
        }
        assert!(!self.appends.is_empty() || self.bytes == 0, "an empty window has no bytes");
    }

    pub(crate) fn clear(&mut self) {
        self.appends.clear();
        self.bytes = 0;
    }
}
