//! The in-memory index of where each log entry is stored. The writer and recovery both update it by applying one frame
//! at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_types::{GroupId, LogIndex};

use crate::frame::{EntrySize, FrameGroupRow, GroupRecord};
use crate::segment::Segment;

/// The in-memory index of a log: the location of each group's entries, and the space usage of each segment.
#[derive(Debug, Default)]
pub(crate) struct LogFileIndex {
    pub(crate) groups: BTreeMap<GroupId, GroupIndex>,
    /// The log's segments, keyed by the number of their first frame. Includes every segment that contains an indexed
    /// entry.
    pub(crate) segments: BTreeMap<u64, SegmentUsage>,
}

impl LogFileIndex {
    pub(crate) fn add_segment(&mut self, segment: Arc<Segment>) {
        self.segments.insert(segment.name.first, SegmentUsage { segment, bytes: 0, live_bytes: 0 });
    }

    /// Updates the index with a frame that was written to `segment`. `offset` is the file offset of the frame's first
    /// entry.
    pub(crate) fn apply(&mut self, segment: u64, mut offset: u64, table: &[FrameGroupRow]) {
        let start = offset;
        let mut dropped = Vec::new();
        for FrameGroupRow { group, record, sizes } in table {
            let group =
                self.groups.entry(*group).or_insert_with(|| GroupIndex { record: *record, slots: BTreeMap::new() });
            group.record = *record;
            for (index, size) in sizes {
                dropped.extend(group.slots.insert(*index, EntryLocation { segment, offset, size: *size }));
                offset += size.bytes();
            }
            while let Some(slot) = group.slots.first_entry().filter(|at| *at.key() <= record.anchor().position.index) {
                dropped.push(slot.remove());
            }
            while let Some(slot) = group.slots.last_entry().filter(|at| record.last().position.index < *at.key()) {
                dropped.push(slot.remove());
            }
        }
        self.segments.entry(segment).and_modify(|usage| {
            usage.bytes = offset;
            usage.live_bytes += offset - start;
        });
        for slot in dropped {
            self.segments.entry(slot.segment).and_modify(|usage| usage.live_bytes -= slot.size.bytes());
        }
    }

    /// The total length of all indexed entries.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.segments.values().map(|usage| usage.live_bytes).sum()
    }

    /// Removes the segments before `oldest` from the index, and returns them.
    pub(crate) fn take_segments_before(&mut self, oldest: u64) -> Vec<Arc<Segment>> {
        self.segments.extract_if(..oldest, |_, _| true).map(|(_, usage)| usage.segment).collect()
    }
}

/// One group's part of the index.
#[derive(Debug)]
pub(crate) struct GroupIndex {
    pub(crate) record: GroupRecord,
    pub(crate) slots: BTreeMap<LogIndex, EntryLocation>,
}

/// The location of an entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryLocation {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
    pub(crate) size: EntrySize,
}

impl EntryLocation {
    pub(crate) fn end(self) -> u64 {
        self.offset + self.size.bytes()
    }
}

/// A segment, and how much of it is in use.
#[derive(Debug)]
pub(crate) struct SegmentUsage {
    pub(crate) segment: Arc<Segment>,
    /// The total size of the segment's frames, in bytes.
    pub(crate) bytes: u64,
    /// The total length of the segment's entries that are still in the index.
    pub(crate) live_bytes: u64,
}
