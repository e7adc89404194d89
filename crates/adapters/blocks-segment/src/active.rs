//! The active segment, to which records are appended.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::disk::{Disk, DiskFile, is_full};
use crate::failure::StoreFailure;
use crate::format::footer::{FooterBuilder, TRAILER_BYTES};
use crate::format::segment::RECORDS_FROM;
use crate::format::{FooterEntry, RecordHeader, RecordKind, RecordMagic, SegmentHeader, aligned};
use crate::index::{BlockLocation, RecordPosition};
use crate::staged::StagedBytes;

/// The segment file that is currently being appended to. Appended records become durable only on [`sync`](Self::sync).
#[derive(Debug)]
pub(crate) struct ActiveSegment {
    number: u64,
    mark: RecordMagic,
    file: Arc<dyn DiskFile>,
    /// The file offset at which the next record will be appended.
    tail: u64,
    /// The file offset at which the buffered bytes in `staged` will be written.
    staged_from: u64,
    staged: StagedBytes,
    synced: u64,
    /// The end offset of the bytes that are synced, or whose writeback has started.
    written_back: u64,
    allocated: u64,
    /// False once the system has said that it can't preallocate, so that later records skip the attempt.
    can_preallocate: bool,
    footer: FooterBuilder,
}

impl ActiveSegment {
    /// Creates a segment. Its file name and header are durable on return.
    pub(crate) fn create(disk: &dyn Disk, number: u64) -> Result<Self, StoreFailure> {
        let file = disk.create(&file_name(number)).map_err(StoreFailure::to(|| format!("create segment {number}")))?;
        Self::begin(disk, number, file)
    }

    /// Like [`create`](Self::create), but initializes a new, empty `file` that the caller has already created.
    pub(crate) fn begin(disk: &dyn Disk, number: u64, file: Arc<dyn DiskFile>) -> Result<Self, StoreFailure> {
        let create = || format!("create segment {number}");
        let mark = RecordMagic(disk.random());
        file.write_at(&SegmentHeader { number, mark }.encode(), 0).map_err(StoreFailure::to(create))?;
        file.sync_data().map_err(StoreFailure::to(create))?;
        disk.sync_directory().map_err(StoreFailure::to(create))?;
        Ok(Self::resume(number, mark, file, RECORDS_FROM, &[]))
    }

    /// Continues appending to an existing segment at offset `tail`. `entries` lists the records before `tail`, which
    /// must all be synced.
    pub(crate) fn resume(
        number: u64,
        mark: RecordMagic,
        file: Arc<dyn DiskFile>,
        tail: u64,
        entries: &[FooterEntry],
    ) -> Self {
        let staged = StagedBytes::default();
        let staged_from = tail;
        let synced = tail;
        let written_back = tail;
        let allocated = tail;
        Self {
            number,
            mark,
            file,
            tail,
            staged_from,
            staged,
            synced,
            written_back,
            allocated,
            can_preallocate: true,
            footer: FooterBuilder::of(entries),
        }
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn file(&self) -> &Arc<dyn DiskFile> {
        &self.file
    }

    pub(crate) fn tail(&self) -> RecordPosition {
        RecordPosition { segment: self.number, offset: self.tail }
    }

    /// The position up to which this segment's records are synced to disk.
    pub(crate) fn synced(&self) -> RecordPosition {
        RecordPosition { segment: self.number, offset: self.synced }
    }

    pub(crate) fn record_bytes(&self) -> u64 {
        self.tail - RECORDS_FROM
    }

    pub(crate) fn records(&self) -> usize {
        self.footer.entries()
    }

    /// Whether some appended records are not synced.
    pub(crate) fn is_dirty(&self) -> bool {
        self.synced < self.tail
    }

    pub(crate) fn can_preallocate(&self) -> bool {
        self.can_preallocate
    }

    /// The number of bytes preallocated in the file that records haven't used yet.
    pub(crate) fn reserved_bytes(&self) -> u64 {
        self.allocated.saturating_sub(self.tail)
    }

    /// The length that the file will have once the buffered bytes are written.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.staged_from + self.staged.len() as u64
    }

    /// The disk space, in bytes, for this segment's footer after one more record, plus the header of the next segment.
    pub(crate) fn rolling_bytes(&self) -> u64 {
        (self.records() as u64 + 1) * FOOTER_LINE_BYTES_MAX + TRAILER_BYTES as u64 + RECORDS_FROM
    }

    /// Preallocates file space so that `bytes` more bytes fit after the last record. Allocates at least `extent_bytes`.
    pub(crate) fn reserve(&mut self, bytes: u64, extent_bytes: u64) -> Result<SpaceCheck, StoreFailure> {
        let more = extent_bytes.max((self.tail + bytes).saturating_sub(self.allocated));
        match self.file.allocate(self.allocated, more) {
            Ok(()) => self.allocated += more,
            Err(error) if is_full(&error) => {
                // The disk is full, and the failed preallocation may have taken space that other writers need. Release
                // all of the segment's preallocated space, then try to preallocate again what it had before this call.
                let end = self.staged_from;
                let allocated = self.allocated;
                self.release()?;
                if end < allocated && self.file.allocate(end, allocated - end).is_ok() {
                    self.allocated = allocated;
                }
                return Ok(SpaceCheck::Refused);
            }
            // Ignore errors other than a full disk: some file systems can't preallocate. If such a disk is full, the
            // write itself fails.
            Err(error) => self.can_preallocate = error.kind() != io::ErrorKind::Unsupported,
        }
        Ok(SpaceCheck::Expected)
    }

    /// Gives the unused preallocated space back to the file system.
    pub(crate) fn release(&mut self) -> Result<(), StoreFailure> {
        let release = || format!("release space of segment {}", self.number);
        self.file.truncate(self.staged_from).map_err(StoreFailure::to(release))?;
        self.allocated = self.staged_from;
        Ok(())
    }

    /// Appends a record to the write buffer, and writes the buffer to the file if it is full. Returns the record's
    /// location and the number of bytes written to the file.
    pub(crate) fn append(
        &mut self,
        kind: RecordKind,
        body: &Bytes,
        body_crc: u32,
    ) -> Result<(BlockLocation, u64), StoreFailure> {
        self.start_writeback();
        let location = BlockLocation { segment: self.number, offset: self.tail, length: body.len() as u32 };
        let header = RecordHeader { kind, length: location.length, body_crc, synced: self.synced };
        self.staged.encode(|bytes| header.encode(self.mark, self.tail, bytes));
        self.staged.push(body);
        self.tail += kind.record_bytes(location.length);
        self.staged.pad_to((self.tail - self.staged_from) as usize);
        let written = if self.staged.len() >= STAGED_BYTES_MAX { self.write_staged()? } else { 0 };
        self.footer.push(&FooterEntry { kind, offset: location.offset, length: location.length });
        Ok((location, written))
    }

    /// Pads a large group commit to a page boundary with a filler (`Void`) record, if the file prefers whole-page
    /// writes. Does nothing if the padding would need more than the preallocated space, or extend past offset
    /// `end_max`.
    pub(crate) fn pad(&mut self, end_max: u64) {
        let Some(page_bytes) = self.file.preferred_page_bytes().map(|bytes| aligned(bytes.get().into())) else {
            return;
        };
        let void_bytes_min = RecordKind::Void.header_bytes();
        let end = (self.tail + void_bytes_min).next_multiple_of(page_bytes);
        let is_long = BATCH_PER_PADDING_MIN * (page_bytes + void_bytes_min) <= self.tail - self.synced;
        let spare_end = self.allocated.saturating_sub(self.rolling_bytes());
        if is_long && !self.tail.is_multiple_of(page_bytes) && end <= end_max.min(spare_end) {
            let header = RecordHeader::void(end - self.tail, self.synced);
            self.staged.encode(|bytes| header.encode(self.mark, self.tail, bytes));
            self.staged.pad_to((end - self.staged_from) as usize);
            self.tail = end;
        }
    }

    /// Makes all appended records durable, and returns the number of bytes written.
    pub(crate) fn sync(&mut self) -> Result<u64, StoreFailure> {
        let written = self.write_staged()?;
        self.file.sync_data().map_err(StoreFailure::to(|| format!("sync segment {}", self.number)))?;
        self.synced = self.tail;
        self.written_back = self.tail;
        Ok(written)
    }

    /// Ends the segment with its footer, makes the whole file durable, and returns the number of bytes written. Nothing
    /// may be appended afterwards.
    pub(crate) fn seal(&mut self) -> Result<u64, StoreFailure> {
        // Sync the records before writing the footer, which is synced separately. An intact footer then proves that all
        // records are durable.
        let mut written = self.sync()?;
        let table = core::mem::take(&mut self.footer).finish(self.tail, self.mark);
        let file_bytes = self.tail + table.len() as u64;
        self.staged.push(&table.into());
        written += self.write_staged()?;
        let seal = || format!("seal segment {}", self.number);
        self.file.truncate(file_bytes).map_err(StoreFailure::to(seal))?;
        self.file.sync_data().map_err(StoreFailure::to(seal))?;
        Ok(written)
    }

    /// Starts asynchronous writeback of the bytes written so far, so that the device stores the earlier records of a
    /// group commit while the later ones are still being copied.
    fn start_writeback(&mut self) {
        let length = self.staged_from - self.written_back;
        if length > 0 {
            self.file.start_writeback(self.written_back, length);
            self.written_back = self.staged_from;
        }
    }

    /// Writes the buffered bytes to the end of the file, and returns their length.
    fn write_staged(&mut self) -> Result<u64, StoreFailure> {
        let write = || format!("write to segment {}", self.number);
        self.file.write_parts_at(&self.staged.parts(), self.staged_from).map_err(StoreFailure::to(write))?;
        let written = self.staged.len() as u64;
        self.staged_from += written;
        self.staged.clear();
        Ok(written)
    }
}

/// Whether the file system has space for a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpaceCheck {
    Expected,
    Refused,
}

/// The name of a segment's file.
pub(crate) fn file_name(number: u64) -> String {
    format!("{number:016x}{SUFFIX}")
}

/// Parses the name of a segment's file.
pub(crate) fn segment_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SUFFIX)?;
    let number = u64::from_str_radix(digits, 16).ok()?;
    (file_name(number) == name).then_some(number)
}

/// The disk space, in bytes, that a record with a body of `length` bytes takes.
pub(crate) fn record_bytes_for(kind: RecordKind, length: u32) -> u64 {
    // Add the space for the record's entry in the segment's footer.
    kind.record_bytes(length) + aligned(FOOTER_LINE_BYTES_MAX)
}

const SUFFIX: &str = ".segment";
const FOOTER_LINE_BYTES_MAX: u64 = 80;
/// The size at which the write buffer is written to the file without waiting for the end of the group commit.
const STAGED_BYTES_MAX: usize = 4 << 20;
/// The minimum ratio of a group commit's size to its padding. Smaller commits aren't padded to a page boundary.
pub(crate) const BATCH_PER_PADDING_MIN: u64 = 16;
