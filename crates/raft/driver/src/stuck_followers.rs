//! Lets the leader detect followers that wait too long for the payloads of the same committed entry.

use std::collections::BTreeMap;

use blockraft_core::Status;
use blockraft_types::{LogIndex, NodeId};

#[derive(Debug, Default)]
pub(crate) struct StuckFollowers {
    /// For each follower and the log entry whose payloads it is waiting for, the tick at which the leader first saw it
    /// waiting.
    waits: BTreeMap<(NodeId, LogIndex), u64>,
}

impl StuckFollowers {
    /// Returns the highest applied, uncompacted entry whose payloads some follower has reported waiting for during at
    /// least `timeout` ticks.
    pub(crate) fn overdue(&mut self, now: u64, status: &Status, timeout: u64) -> Option<LogIndex> {
        let before = core::mem::take(&mut self.waits);
        let mut overdue = None;
        let in_log = status.anchor.index.next()..=status.applied_index;
        for (&node, progress) in &status.progress {
            let Some(index) = progress.waiting_for.filter(|index| in_log.contains(index)) else { continue };
            let since = before.get(&(node, index)).copied().unwrap_or(now);
            self.waits.insert((node, index), since);
            let heard_at = now.saturating_sub(u64::from(progress.silent_ticks));
            if since.saturating_add(timeout) <= heard_at {
                overdue = overdue.max(Some(index));
            }
        }
        overdue
    }
}
