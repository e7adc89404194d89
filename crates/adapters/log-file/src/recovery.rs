//! Reads the segments at startup, and distinguishes a torn last frame from damage. Recovery doesn't change the contents
//! of any file.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_log::directory::LogFileSystem;
use blockraft_log::{LogState, ReadError};
use blockraft_types::GroupId;

use crate::error::OpenError;
use crate::frame::{FrameGroupRow, FrameHeader, HEADER_BYTES, decode_entry};
use crate::index::LogFileIndex;
use crate::reader::{EntryReader, damaged};
use crate::segment::{Segment, SegmentName};

/// The state recovered from the segments.
pub(crate) struct ReplayedLog {
    pub(crate) index: LogFileIndex,
    /// The sequence number of the log's last intact frame.
    pub(crate) frames: u64,
    /// Segments that the log no longer needs, but that a crash kept from being deleted.
    pub(crate) obsolete: Vec<Arc<Segment>>,
}

/// Scans the frames of all segments, and rebuilds the in-memory index from them.
pub(crate) fn replay(volume: &dyn LogFileSystem) -> Result<ReplayedLog, OpenError> {
    let mut names: Vec<_> = volume.names()?.iter().filter_map(|name| SegmentName::parse(name)).collect();
    names.sort_unstable();
    let mut index = LogFileIndex::default();
    let mut frames = 0;
    let mut oldest = 1;
    // The first frame after the last gap in the frame numbers. Segment deletions can become durable in any order, so a
    // gap is harmless if the log no longer needs any segment before it.
    let mut complete_from = 1;
    let mut obsolete = Vec::new();
    for name in &names {
        if name.first <= frames || index.segments.contains_key(&name.first) {
            return Err(OpenError::Damaged(format!("{} overlaps the segment before it", name.text()).into()));
        }
        if name.first != frames + 1 {
            obsolete.extend(std::mem::take(&mut index).take_segments_before(name.first));
            complete_from = name.first;
            frames = name.first - 1;
        }
        let segment = Arc::new(Segment::open(volume, *name)?);
        index.add_segment(Arc::clone(&segment));
        let is_last = Some(name) == names.last();
        if is_last {
            // Make the disk match the page cache first: a frame whose sync failed may exist only in the cache, where it
            // would pass all checks. Only the last segment can be affected, since no segment is created after a
            // failure.
            segment.file.reconcile()?;
        }
        let scan = SegmentScan { segment: &segment, length: segment.file.length()? };
        let mut end = 0;
        let mut next = scan.frame_at(0, name.first)?;
        while let Some(frame) = next {
            next = scan.frame_at(frame.end, frame.header.number + 1)?;
            if is_last && next.is_none() && !scan.has_intact_entries(&frame)? {
                break;
            }
            index.apply(name.first, frame.entries_offset, &frame.table);
            frames = frame.header.number;
            oldest = frame.header.oldest;
            end = frame.end;
        }
        // A frame is written only once the previous one is durable. So if a later frame exists, the invalid frame at
        // `end` is corrupt rather than torn.
        if is_last && scan.has_header_after(end, frames + 1)? {
            return Err(OpenError::Damaged(format!("the frame at byte {end} of {} is corrupt", name.text()).into()));
        }
    }
    if oldest < complete_from {
        let loss = format!("a segment before frame {complete_from:016x} is missing, incomplete or corrupt");
        return Err(OpenError::Damaged(loss.into()));
    }
    obsolete.extend(index.take_segments_before(oldest.min(names.last().map_or(0, |name| name.first))));
    Ok(ReplayedLog { index, frames, obsolete })
}

/// Verifies all entries, and returns the state of each group.
pub(crate) fn load(reader: &EntryReader) -> Result<BTreeMap<GroupId, LogState>, ReadError> {
    let records: Vec<_> = reader.index.read().groups.iter().map(|(id, group)| (*id, group.record)).collect();
    let mut states = BTreeMap::new();
    for (group, record) in records {
        let mut state = LogState::empty(record.hard_state, record.anchor());
        let last = record.last().position.index;
        while state.last.position.index < last {
            let first = state.last.position.index.next();
            for entry in reader.entries_with_verified_heads(group, first, last, CHUNK_BYTES)? {
                state.append(&entry).map_err(|_| damaged(group, entry.head.position.index))?;
            }
        }
        if state.last != record.last() {
            return Err(damaged(group, last));
        }
        states.insert(group, state);
    }
    Ok(states)
}

/// A segment that recovery is scanning for frames.
struct SegmentScan<'a> {
    segment: &'a Segment,
    length: u64,
}

impl SegmentScan<'_> {
    /// Reads the frame at `offset`. Returns `None` unless it has the frame number `number`, has an intact header and
    /// table, and fits in the file.
    fn frame_at(&self, offset: u64, number: u64) -> io::Result<Option<StoredFrame>> {
        let salt = self.segment.name.salt;
        let header = self.read(offset, HEADER_BYTES as u64)?.and_then(|bytes| FrameHeader::decode(salt, &bytes));
        let Some(header) = header.filter(|header| header.number == number) else { return Ok(None) };
        let table_offset = offset + HEADER_BYTES as u64;
        let table =
            self.read(table_offset, header.table_bytes)?.and_then(|bytes| salt.unseal::<Vec<FrameGroupRow>>(&bytes));
        let Some(table) = table else { return Ok(None) };
        let entries_offset = table_offset + header.table_bytes;
        let sizes = table.iter().flat_map(|row| &row.sizes);
        let end = sizes.fold(entries_offset, |end, (_, size)| end.saturating_add(size.bytes()));
        Ok((end <= self.length).then_some(StoredFrame { header, table, entries_offset, end }))
    }

    fn has_intact_entries(&self, frame: &StoredFrame) -> io::Result<bool> {
        let mut offset = frame.entries_offset;
        for (index, size) in frame.table.iter().flat_map(|row| &row.sizes) {
            let stored = self.segment.read(offset, size.bytes())?.into();
            let entry = decode_entry(self.segment.name.salt, *index, *size, &stored);
            if !entry.is_some_and(|entry| entry.body_matches_head()) {
                return Ok(false);
            }
            offset += size.bytes();
        }
        Ok(true)
    }

    /// Whether the file contains, at offset `start` or later, a valid frame header with a number greater than `number`.
    fn has_header_after(&self, start: u64, number: u64) -> io::Result<bool> {
        let salt = self.segment.name.salt;
        for offset in (start..self.length).step_by(CHUNK_BYTES as usize) {
            let bytes = self.segment.read(offset, (self.length - offset).min(CHUNK_BYTES + HEADER_BYTES as u64))?;
            let mut headers = bytes.windows(HEADER_BYTES).filter_map(|bytes| FrameHeader::decode(salt, bytes));
            if headers.any(|header| number < header.number) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads `bytes` bytes at `offset`. Returns `None` if that range extends past the end of the file.
    fn read(&self, offset: u64, bytes: u64) -> io::Result<Option<Vec<u8>>> {
        (offset.saturating_add(bytes) <= self.length).then(|| self.segment.read(offset, bytes)).transpose()
    }
}

struct StoredFrame {
    header: FrameHeader,
    table: Vec<FrameGroupRow>,
    entries_offset: u64,
    end: u64,
}

const CHUNK_BYTES: u64 = 1 << 20;
