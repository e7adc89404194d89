//! Decides which segments to delete.

use blockraft_types::{GroupId, LogIndex};

use crate::index::Index;

/// The new oldest segment, if those before it are worth deleting. Their remaining entries must be copied first.
///
/// The last segment always stays.
pub(crate) fn next_oldest(index: &Index) -> Option<u64> {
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
        // The segment in which a busy group's log begins isn't worth a copy: the next compaction frees it.
        if live_bytes == 0 || (1 < segments && live_bytes <= bytes / 4) {
            oldest = Some(*next);
        }
    }
    oldest
}

/// The ranges of entries that are stored before the segment `oldest`, each with its first and last index.
pub(crate) fn entries_before(index: &Index, oldest: u64) -> Vec<(GroupId, LogIndex, LogIndex)> {
    let mut ranges = Vec::<(GroupId, LogIndex, LogIndex)>::new();
    if index.segments.range(..oldest).all(|(_, usage)| usage.live_bytes == 0) {
        return ranges;
    }
    for (id, group) in &index.groups {
        for (at, _) in group.slots.iter().filter(|(_, slot)| slot.segment < oldest) {
            match ranges.last_mut() {
                Some((owner, _, last)) if owner == id && last.next() == *at => *last = *at,
                _ => ranges.push((*id, *at, *at)),
            }
        }
    }
    ranges
}
