//! Reads blocks from any thread, and returns only verified bytes.
//!
//! Segments aren't memory-mapped, so a disk error causes a repair instead of killing the process.

mod runs;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::{Arc, OnceLock};

use blockraft_blocks::{Block, ListedBlock, Lookup, Multihash, Page, ReadError, VouchedBlock};
use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use parking_lot::Mutex;
use tracing::warn;

use crate::disk::{DiskFile, are_too_many_open};
use crate::files::SegmentFiles;
use crate::format::{RecordHeader, RecordKind, RecordMagic};
use crate::index::{BlockIndex, BlockLocation, RecordPosition};

/// The reading half of a store.
#[derive(Debug)]
pub struct SegmentReader {
    index: BlockIndex,
    files: SegmentFiles,
    damaged: Mutex<HashMap<Multihash, BlockLocation>>,
    /// The byte ranges of segments in which recovery found no readable record, as a map from start position to end
    /// offset.
    lost: OnceLock<BTreeMap<RecordPosition, u64>>,
    /// Maps each segment to the number of damaged blocks that reads have found in it. Used to limit the number of
    /// warnings.
    findings: Mutex<HashMap<u64, u64>>,
}

/// The location, checksum and first body bytes of a block's record.
struct RecordStart {
    location: BlockLocation,
    /// The checksum of the record's entire body, not just of `first_bytes`.
    checksum: u32,
    first_bytes: Bytes,
}

impl SegmentReader {
    pub(crate) fn new(index: BlockIndex, files: SegmentFiles) -> Self {
        Self { index, files, damaged: Mutex::default(), lost: OnceLock::new(), findings: Mutex::default() }
    }

    pub(crate) fn files(&self) -> &SegmentFiles {
        &self.files
    }

    /// Reads a block and verifies it.
    ///
    /// If the stored bytes can't be read or don't match the hash, the block is looked up in the index again, since
    /// compaction may have moved the block meanwhile. Only then is the block reported as damaged.
    ///
    /// # Errors
    ///
    /// [`ReadError::Failed`] if the index can't be read, or if too many files are open.
    pub fn get(&self, multihash: &Multihash) -> Result<Lookup, ReadError> {
        let mut tried = None;
        loop {
            let Some(location) = self.index.get(multihash).map_err(index_failed)? else { return Ok(Lookup::Absent) };
            if tried == Some(location) {
                if self.remember_damaged(*multihash, location) {
                    self.warn_of_damage(multihash, location.segment);
                }
                return Ok(Lookup::Damaged);
            }
            if let Some(block) = self.read(multihash, &location)? {
                self.forget_damage(multihash, &location);
                return Ok(Lookup::Present(block));
            }
            tried = Some(location);
        }
    }

    /// Reads a block and verifies its stored checksum, but not its hash. Returns `None` if there is no intact copy.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get).
    pub fn get_vouched(&self, multihash: &Multihash) -> Result<Option<VouchedBlock>, ReadError> {
        let Some(copy) = self.begin_record(multihash, usize::MAX)? else { return Ok(None) };
        Ok(VouchedBlock::receive(*multihash, copy.first_bytes, copy.checksum).ok())
    }

    /// Whether [`get_vouched`](Self::get_vouched) would find the block. Reads in pieces that fit the processor's cache.
    pub(crate) fn is_intact(&self, multihash: &Multihash) -> Result<bool, ReadError> {
        let Some(RecordStart { location, checksum, first_bytes }) = self.begin_record(multihash, PIECE_BYTES)? else {
            return Ok(false);
        };
        let mut found = Digest::new(CrcAlgorithm::Crc32Iscsi);
        found.update(&first_bytes);
        let body = location.offset + RecordKind::Block(*multihash).header_bytes();
        let mut piece = Vec::from(first_bytes);
        for from in (PIECE_BYTES..location.length as usize).step_by(PIECE_BYTES) {
            piece.truncate(location.length as usize - from);
            if !self.read_into(&location, body + from as u64, &mut piece)? {
                return Ok(false);
            }
            found.update(&piece);
        }
        Ok(found.finalize() == u64::from(checksum))
    }

    /// Reads the header of a block's record and up to `bytes_max` of its body; `None` without a matching header.
    fn begin_record(&self, multihash: &Multihash, bytes_max: usize) -> Result<Option<RecordStart>, ReadError> {
        let Some(location) = self.index.get(multihash).map_err(index_failed)? else { return Ok(None) };
        if self.is_damaged(multihash, &location) {
            return Ok(None);
        }
        let kind = RecordKind::Block(*multihash);
        let header_bytes = kind.header_bytes() as usize;
        let length = header_bytes + bytes_max.min(location.length as usize);
        let Some(record) = self.read_at(&location, location.offset, length)? else { return Ok(None) };
        // Decoding the header needs the segment's record magic, so take it unchecked from the record's first bytes.
        // That is safe: the magic only serves to find records in damaged segments. Here the index gives the offset, and
        // the header's checksum covers offset, multihash and length.
        let mark = record.first_chunk().copied().map(RecordMagic);
        let header = mark.and_then(|mark| RecordHeader::decode(&record, mark, location.offset));
        let Some(header) = header.filter(|header| header.kind == kind && header.length == location.length) else {
            return Ok(None);
        };
        let first_bytes = Bytes::from(record).slice(header_bytes..);
        Ok(Some(RecordStart { location, checksum: header.body_crc, first_bytes }))
    }

    /// Reads the stored copy of `block`, and returns whether that copy is intact. The copy is hashed only if it differs
    /// from `block`.
    pub(crate) fn has_intact(&self, block: &VouchedBlock) -> bool {
        matches!(self.get_vouched(block.multihash()), Ok(Some(copy)) if copy.bytes() == block.bytes())
            || matches!(self.get(block.multihash()), Ok(Lookup::Present(_)))
    }

    /// The length of a block that is durable and not known to be damaged, from the index alone.
    ///
    /// # Errors
    ///
    /// [`ReadError::Failed`] if the index can't be read.
    pub fn stat(&self, multihash: &Multihash) -> Result<Option<u32>, ReadError> {
        let mut tried = None;
        loop {
            let Some(location) = self.index.get(multihash).map_err(index_failed)? else { return Ok(None) };
            if !self.is_damaged(multihash, &location) {
                return Ok(Some(location.length));
            }
            // Give up only if a second lookup returns the same location: compaction may have just moved the block and
            // removed its old segment.
            if tried == Some(location) {
                return Ok(None);
            }
            tried = Some(location);
        }
    }

    /// Lists up to `limit` stored blocks whose multihashes follow `after`.
    ///
    /// # Errors
    ///
    /// [`ReadError::Failed`] if the index can't be read.
    pub fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        let limit = limit.clamp(1, blockraft_blocks::store::LIST_LIMIT_MAX);
        let rows = self.index.list(after, limit + 1).map_err(index_failed)?;
        let listed = rows.into_iter().map(|(multihash, location)| ListedBlock { multihash, length: location.length });
        Ok(Page::cut(listed, limit))
    }

    /// Whether the block's record at `location` is already known to be damaged or lost. Doesn't read the record.
    pub(crate) fn is_damaged(&self, multihash: &Multihash, location: &BlockLocation) -> bool {
        self.damaged.lock().get(multihash) == Some(location)
            || !self.files.contains(location.segment)
            || self.is_lost(multihash, location)
    }

    fn is_lost(&self, multihash: &Multihash, &BlockLocation { segment, offset, length }: &BlockLocation) -> bool {
        let end = offset.saturating_add(RecordKind::Block(*multihash).header_bytes() + u64::from(length));
        let nearest =
            self.lost.get().and_then(|lost| lost.range(..RecordPosition { segment, offset: end }).next_back());
        nearest.is_some_and(|(from, to)| from.segment == segment && offset < *to)
    }

    /// Sets the segment ranges in which recovery found no readable records. Called once, at the end of recovery.
    pub(crate) fn set_lost(&self, lost: BTreeMap<RecordPosition, u64>) {
        self.lost.get_or_init(|| lost);
    }

    /// How many blocks were found damaged and not repaired since.
    #[must_use]
    pub fn damaged_blocks(&self) -> usize {
        self.damaged.lock().len()
    }

    /// Removes and returns the locations of the blocks known to be damaged, so that they can be passed to a new reader
    /// after an index rebuild.
    pub(crate) fn take_damaged(&self) -> HashMap<Multihash, BlockLocation> {
        core::mem::take(&mut self.damaged.lock())
    }

    /// Marks the block's record at `location` as damaged. Returns true if it was newly marked.
    pub(crate) fn remember_damaged(&self, multihash: Multihash, location: BlockLocation) -> bool {
        let mut damaged = self.damaged.lock();
        damaged.len() < DAMAGED_MAX && damaged.insert(multihash, location) != Some(location)
    }

    /// Clears the damaged mark of a block that was moved to `to` or deleted (`None`), unless the mark is for the new
    /// location.
    pub(crate) fn moved(&self, multihash: &Multihash, to: Option<&BlockLocation>) {
        let mut damaged = self.damaged.lock();
        if damaged.get(multihash).is_some_and(|known| Some(known) != to) {
            damaged.remove(multihash);
        }
    }

    /// Logs a warning for a segment's first damaged block, and again each time the count doubles, because a lost
    /// segment has thousands of them.
    fn warn_of_damage(&self, block: &Multihash, segment: u64) {
        let mut findings = self.findings.lock();
        if findings.len() >= DAMAGED_MAX {
            findings.clear();
        }
        let damaged_in_segment = *findings.entry(segment).and_modify(|count| *count += 1).or_insert(1);
        drop(findings);
        if damaged_in_segment.is_power_of_two() {
            warn!(%block, segment, damaged_in_segment, "block_damaged");
        }
    }

    /// Reads the block at `location` and verifies its hash. Returns `None` if it can't be read or doesn't match.
    fn read(&self, multihash: &Multihash, location: &BlockLocation) -> Result<Option<Block>, ReadError> {
        // Skip the record's checksum: verifying the block's hash is a stronger check.
        Ok(self.read_body(multihash, location)?.and_then(|bytes| Block::verify(*multihash, bytes).ok()))
    }

    /// The unverified bytes of a block; `None` if they can't be read.
    fn read_body(&self, multihash: &Multihash, location: &BlockLocation) -> Result<Option<Vec<u8>>, ReadError> {
        let from = location.offset + RecordKind::Block(*multihash).header_bytes();
        self.read_at(location, from, location.length as usize)
    }

    /// Reads `length` bytes at offset `from` of the segment that `location` is in. Returns `None` if they can't be
    /// read.
    fn read_at(&self, location: &BlockLocation, from: u64, length: usize) -> Result<Option<Vec<u8>>, ReadError> {
        let bytes = self.file_of(location)?.and_then(|file| file.read_to_vec_at(length, from).ok());
        Ok(bytes.filter(|bytes| bytes.len() == length))
    }

    /// Fills `buffer` from offset `from` of the segment that `location` is in. Returns false if the bytes can't be
    /// read.
    fn read_into(&self, location: &BlockLocation, from: u64, buffer: &mut [u8]) -> Result<bool, ReadError> {
        let Some(file) = self.file_of(location)? else { return Ok(false) };
        Ok(file.read_at(buffer, from).is_ok_and(|read| read == buffer.len()))
    }

    /// Opens the file of the segment that `location` is in. Returns `None` if it can't be opened.
    fn file_of(&self, location: &BlockLocation) -> Result<Option<Arc<dyn DiskFile>>, ReadError> {
        match self.files.open(location.segment) {
            // Too many open files doesn't mean that the block is damaged, so return an error instead of `None`.
            Err(error) if are_too_many_open(&error) => {
                let attempt = format!("open segment {}", location.segment);
                Err(ReadError::Failed { attempt, source: Arc::new(error) })
            }
            opened => Ok(opened.ok()),
        }
    }

    /// Clears a block's damaged mark after its record was read successfully, which means that the disk failure was
    /// temporary.
    fn forget_damage(&self, multihash: &Multihash, location: &BlockLocation) {
        let mut damaged = self.damaged.lock();
        if damaged.get(multihash) == Some(location) {
            damaged.remove(multihash);
        }
    }
}

pub(crate) fn index_failed(error: io::Error) -> ReadError {
    ReadError::Failed { attempt: "read the block index".to_owned(), source: Arc::new(error) }
}

/// The maximum number of blocks that are marked as damaged in memory. Further ones are still reported as damaged by
/// `get`, but as present by `stat`. A disk with so much damage should be replaced.
const DAMAGED_MAX: usize = 65_536;

/// The number of bytes that `is_intact` reads at a time.
const PIECE_BYTES: usize = 96 << 10;
