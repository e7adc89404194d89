//! Writes frames to the last segment, and starts new segments.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;

use blockraft_log::WriteTotals;
use blockraft_log::directory::{WatermarkSyncMode, WriteCountWatermark};

use crate::frame::{ChecksumSalt, Frame, GroupLogUpdate};
use crate::reader::EntryReader;
use crate::segment::{Segment, SegmentName};

/// Appends frames (atomic batches of log changes) to the last segment. It must not be used after an error.
#[derive(Debug)]
pub(crate) struct LogAppender {
    /// The segment that is being appended to; `None` until the first frame of a new log is written.
    tail: Option<TailSegment>,
    frames: u64,
    /// Identifies the oldest segment that the log still needs, by the number of its first frame. Written to every frame
    /// header.
    pub(crate) oldest: u64,
    /// The total size of the small frames written since the last large one. It limits how many zeros are written to
    /// pre-extend the file, since zeroing only pays off while frames are small.
    small_bytes: u64,
    watermark: WriteCountWatermark,
    tuning: AppenderOptions,
    pub(crate) totals: WriteTotals,
}

impl LogAppender {
    /// Prepares to append after the last intact frame, whose number is `frames`, and truncates the last segment there.
    pub(crate) fn resume(
        reader: &EntryReader,
        frames: u64,
        watermark: WriteCountWatermark,
        tuning: AppenderOptions,
    ) -> io::Result<Self> {
        let index = reader.index.read();
        let oldest = index.segments.keys().next().copied().unwrap_or(1);
        let last = index.segments.values().next_back();
        let tail =
            last.map(|last| TailSegment { segment: Arc::clone(&last.segment), end: last.bytes, length: last.bytes });
        drop(index);
        if let Some(TailSegment { segment, end, .. }) = &tail {
            // Truncate the last segment after its last intact frame, and sync it. Otherwise the sectors of a torn frame
            // could mix with those of the next frame written, which gets the same frame number.
            segment.file.truncate(*end)?;
            segment.file.sync()?;
        }
        Ok(Self { tail, frames, oldest, small_bytes: 0, watermark, tuning, totals: WriteTotals::default() })
    }

    /// Makes `changes` durable in one frame, and then visible to readers.
    pub(crate) fn append(
        &mut self,
        reader: &EntryReader,
        changes: &[GroupLogUpdate<'_>],
        mut urgency: WatermarkSyncMode,
    ) -> io::Result<()> {
        self.frames += 1;
        let segment_bytes = self.tuning.segment_limit(reader.index.read().live_bytes());
        let tail = match &mut self.tail {
            Some(tail) if tail.end < segment_bytes => tail,
            full => {
                let name = SegmentName { first: self.frames, salt: (self.tuning.salt)(self.frames) };
                let segment = Arc::new(Segment::create(&*reader.volume, name)?);
                self.totals.syncs += 2;
                reader.index.write().add_segment(Arc::clone(&segment));
                full.insert(TailSegment { segment, end: 0, length: 0 })
            }
        };
        if tail.end == 0 {
            // Sync the watermark (the count of acknowledged frames) for a segment's first frame. Without it, recovery
            // couldn't notice if this new last segment went missing.
            urgency = WatermarkSyncMode::Now;
        }
        let frame = Frame::encode(tail.segment.name.salt, self.frames, self.oldest, changes);
        let mut parts = frame.parts();
        let bytes: u64 = parts.iter().map(|part| part.len() as u64).sum();
        let end = tail.end + bytes;
        self.small_bytes = if bytes <= SMALL_FRAME_BYTES { self.small_bytes + bytes } else { 0 };
        tail.segment.file.write_at(&mut parts, tail.end)?;
        let mut zeros = 0;
        if tail.length < end {
            zeros = segment_bytes.saturating_sub(end).min(self.small_bytes).min(ZERO_BYTES_MAX);
            write_zeros(&tail.segment, end..end + zeros)?;
        }
        tail.segment.file.sync()?;
        self.totals.bytes_written += bytes + zeros;
        self.totals.syncs += 1 + self.watermark.raise(self.frames, urgency)?;
        reader.index.write().apply(tail.segment.name.first, tail.end + frame.entries_offset(), &frame.table);
        tail.end = end;
        tail.length = tail.length.max(end + zeros);
        Ok(())
    }
}

/// Fills `range` with zeros, in aligned pieces that each take a write of their own.
///
/// Linux sizes a folio (a group of pages in the page cache) by the write that creates it. Each later write and sync of a
/// small frame goes through all blocks of its folio, and the whole folio counts as dirty.
fn write_zeros(segment: &Segment, range: Range<u64>) -> io::Result<()> {
    let piece_bytes = ZEROS.len() as u64;
    let mut offset = range.start;
    while offset < range.end {
        let bytes = (piece_bytes - offset % piece_bytes).min(range.end - offset);
        segment.file.write_at(&mut [IoSlice::new(&ZEROS[..bytes as usize])], offset)?;
        offset += bytes;
    }
    Ok(())
}

/// The segment size, copy size and checksum salt that the log uses for writing. Tests can override them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppenderOptions {
    /// The maximum size in bytes at which a segment is closed and a new one is started.
    pub(crate) segment_bytes: u64,
    /// The size of the frames in which live entries are copied out of old segments. Each log compaction may copy at
    /// least this many bytes.
    pub(crate) copy_bytes: u64,
    /// Chooses the checksum salt for a new segment, given the number of its first frame.
    pub(crate) salt: fn(u64) -> ChecksumSalt,
}

impl AppenderOptions {
    /// Returns the size at which to start a new segment, given the log's `live_bytes`. Space is freed only in whole
    /// segments, so a small log (for example on a small volume) needs small segments.
    fn segment_limit(&self, live_bytes: u64) -> u64 {
        (live_bytes / 4).max(SEGMENT_BYTES_MIN).min(self.segment_bytes)
    }
}

impl Default for AppenderOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            copy_bytes: 4 << 20,
            salt: |first| ChecksumSalt(RandomState::new().hash_one(first)),
        }
    }
}

/// The last segment of the log, to which frames are appended.
#[derive(Debug)]
struct TailSegment {
    segment: Arc<Segment>,
    /// The file offset of the end of the last frame.
    end: u64,
    /// The length of the segment file in bytes. The part after `end` is filled with zeros.
    length: u64,
}

const SEGMENT_BYTES_MIN: u64 = 4 << 20;

/// The maximum size of a frame after which the file is pre-extended with zeros, to spare later syncs a metadata update.
/// For a larger frame, writing its space twice costs as much as that update.
const SMALL_FRAME_BYTES: u64 = 128 << 10;
const ZERO_BYTES_MAX: u64 = 1 << 20;
/// The zeros of one write. Smaller pieces would take more system calls, and larger ones make larger folios.
static ZEROS: [u8; 64 << 10] = [0; _];
