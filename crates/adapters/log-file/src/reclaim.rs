//! Decides which segments to delete.

use blockraft_types::{GroupId, LogIndex};

use crate::index::LogFileIndex;

/// If the oldest segments are worth deleting, returns the first segment to keep. Live entries in the segments before it
/// must be copied first.
///
/// The last segment is never deleted.
pub(crate) fn next_oldest(index: &LogFileIndex) -> Option<u64> {
    let mut oldest = None;
    let mut segments = 0;
    let mut bytes = 0;
    let mut live_bytes = 0;
    for (usage, next) in index.segments.values().zip(index.segments.keys().skip(1)) {
        live_bytes += usage.live_bytes;
        if live_bytes != 0 {
            segments += 1;
            bytes += usage.bytes;
        }
        // The segments up to here can be deleted if they have no live entries. Otherwise those entries must be copied,
        // which is worthwhile only if it frees several segments that are at least three quarters garbage. A single such
        // segment is usually where a busy group's log begins, and the next compaction frees it without copying.
        if live_bytes == 0 || (segments > 1 && live_bytes <= bytes / 4) {
            oldest = Some(*next);
        }
    }
    oldest
}

/// Returns the next entries to copy out of the segments before `oldest`, as ranges of (group, first index, last index).
///
/// The entries total at most `bytes_max` bytes, unless a single entry is larger.
pub(crate) fn entries_before(index: &LogFileIndex, oldest: u64, bytes_max: u64) -> Vec<(GroupId, LogIndex, LogIndex)> {
    // Take the entries of the oldest segment first, or successive calls could copy the same entries again and again.
    let segments = index.segments.range(..oldest).filter(|(_, usage)| usage.live_bytes != 0);
    let slots = || index.groups.iter().flat_map(|(id, group)| group.slots.iter().map(|(at, slot)| (*id, *at, slot)));
    let mut chosen = Vec::new();
    let mut bytes = 0;
    for (id, at, slot) in segments.flat_map(|(first, _)| slots().filter(|(_, _, slot)| slot.segment == *first)) {
        bytes += slot.size.bytes();
        if bytes > bytes_max && !chosen.is_empty() {
            break;
        }
        chosen.push((id, at));
    }
    chosen.sort_unstable();
    let ranges = chosen.chunk_by(|(id, at), (next_id, next)| id == next_id && at.next() == *next);
    ranges.filter_map(|range| Some((range.first()?.0, range.first()?.1, range.last()?.1))).collect()
}

/// Returns the first segment that contains a live log entry, or the segment number `limit` if that is lower.
pub(crate) fn first_in_use(index: &LogFileIndex, limit: u64) -> u64 {
    index.segments.range(..limit).find(|(_, usage)| usage.live_bytes != 0).map_or(limit, |(first, _)| *first)
}
