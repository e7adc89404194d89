//! Measures the size of an existing log at a restart.

use blockraft_log::LogReader;
use blockraft_types::{GroupId, LogIndex};

use crate::compaction::STEP_BYTES;
use crate::held_appends::body_bytes;

/// Measures the log after `anchor` and through `last`, in sections. Returns each section's last index and the total
/// size of its entry bodies.
///
/// The list ends early at an unreadable entry. The code that needs that entry reports the error.
pub(crate) fn measure(log: &dyn LogReader, group: GroupId, anchor: LogIndex, last: LogIndex) -> Vec<(LogIndex, u64)> {
    let mut sizes = Vec::new();
    let mut end = anchor;
    while end < last
        && let Ok(entries) = log.entries(group, end.next(), last, STEP_BYTES / 2)
        && let Some(entry) = entries.last()
    {
        end = entry.head.position.index;
        sizes.push((end, body_bytes(&entries)));
    }
    sizes
}
