//! All segments of a store, written in group commits.
//!
//! `Segments` is the only writer of segment files. Its calls block, and it has no thread, clock or queue of its own, so
//! that a simulator runs exactly the production code.

use std::sync::Arc;

use blockraft_blocks::limits::BlockTooLarge;
use blockraft_blocks::{Block, Multihash, VouchedBlock, WriteError};
use bytes::Bytes;
use tracing::warn;

use crate::active::{ActiveSegment, SpaceCheck};
use crate::batch::IndexBatch;
use crate::compaction_source::CompactionSource;
use crate::disk::{Disk, are_too_many_open};
use crate::failure::StoreFailure;
use crate::format::RecordKind;
use crate::format::segment::RECORDS_FROM;
use crate::index::{BlockIndex, BlockLocation};
use crate::options::Options;
use crate::reader::SegmentReader;
use crate::recovery_report::RecoveryReport;
use crate::size_limit::StoreSizeLimit;
use crate::space::SpaceAccounting;
use crate::status::Status;

/// A write in a batch.
#[derive(Clone, Debug)]
pub enum Write {
    /// Store a block.
    Put(Block),
    /// Store a block, using up to half of the free space reserve (`Options::reserve_bytes`) if necessary.
    PutReserved(Block),
    /// Delete a block.
    Delete(Multihash),
}

/// Like `Write`, but the block's hash may have been verified elsewhere instead of by this process.
#[derive(Clone, Debug)]
pub(crate) enum VouchedWrite {
    /// Like [`Write::Put`], but for a block that another member may have hashed instead of this one.
    Put(VouchedBlock),
    /// Like [`Write::PutReserved`], but for a block that another member may have hashed instead of this one.
    PutReserved(VouchedBlock),
    /// As [`Write::Delete`].
    Delete(Multihash),
}

impl From<Write> for VouchedWrite {
    fn from(write: Write) -> Self {
        match write {
            Write::Put(block) => Self::Put(block.into()),
            Write::PutReserved(block) => Self::PutReserved(block.into()),
            Write::Delete(multihash) => Self::Delete(multihash),
        }
    }
}

/// The result of a single write, if the batch as a whole succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Written {
    /// The block is stored now. Before, it was absent, damaged or unreadable.
    Created,
    /// The block was stored already, and the copy is intact.
    AlreadyPresent,
    /// The block was stored, and is deleted now.
    Deleted,
    /// The block to delete wasn't in the store.
    Absent,
    /// The disk has no space for the block.
    Full {
        /// The free space in bytes.
        free_bytes: u64,
    },
    /// The block would exceed the [size limit](crate::SegmentStore::size_limit_bytes) of the segment files.
    BeyondSizeLimit {
        /// The store's size limit minus the total size of the segment files, in bytes.
        free_bytes: u64,
        /// The part of the size limit, in bytes, that is reserved and not available to this put.
        reserve_bytes: u64,
    },
    /// The block needs a new segment, but too many files are open.
    TooManyFiles,
    /// The block is larger than any store accepts.
    TooLarge(BlockTooLarge),
}

/// The segments of a store.
///
/// `SegmentStore` is the asynchronous interface around them.
#[derive(Debug)]
pub struct Segments {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) index: BlockIndex,
    pub(crate) reader: Arc<SegmentReader>,
    pub(crate) options: Options,
    pub(crate) active: ActiveSegment,
    pub(crate) space: SpaceAccounting,
    pub(crate) blocks: u64,
    pub(crate) size_limit: Option<StoreSizeLimit>,
    pub(crate) compaction: Option<CompactionSource>,
    pub(crate) recovered: RecoveryReport,
    pub(crate) status: Status,
    pub(crate) more_files: FileHandleAvailability,
    /// Whether the file system had space for compaction's copies. If not, compaction is postponed until the next write.
    pub(crate) space_to_compact: SpaceCheck,
    flush_due: bool,
    pub(crate) tight: bool,
    pub(crate) poisoned_by: Option<String>,
    /// Whether the store is poisoned by a failure that an index rebuild can't fix.
    pub(crate) is_poisoned_for_good: bool,
}

/// Whether the process may open more files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileHandleAvailability {
    /// The store may open more files: no recent attempt has failed because too many were open.
    Allowed,
    /// Opening a file just failed because too many are open. No further attempt is made until the next write.
    Refused,
    /// Opening a file failed earlier because too many were open. The next attempt will show whether that is still so.
    Doubtful,
}

/// The parts from which recovery builds [`Segments`].
pub(crate) struct RecoveredSegmentParts {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) index: BlockIndex,
    pub(crate) reader: Arc<SegmentReader>,
    pub(crate) options: Options,
    pub(crate) active: ActiveSegment,
    pub(crate) space: SpaceAccounting,
    pub(crate) blocks: u64,
    pub(crate) recovered: RecoveryReport,
}

impl Segments {
    pub(crate) fn from_parts(parts: RecoveredSegmentParts) -> Self {
        let RecoveredSegmentParts { disk, index, reader, options, active, space, blocks, recovered } = parts;
        Self {
            disk,
            index,
            reader,
            options,
            active,
            space,
            blocks,
            size_limit: None,
            compaction: None,
            recovered,
            status: Status::default(),
            more_files: FileHandleAvailability::Allowed,
            space_to_compact: SpaceCheck::Expected,
            flush_due: false,
            tight: false,
            poisoned_by: None,
            is_poisoned_for_good: false,
        }
    }

    /// Returns the store's reader, which can be used from any thread.
    #[must_use]
    pub fn reader(&self) -> Arc<SegmentReader> {
        self.reader.clone()
    }

    /// What recovery found when the store was opened.
    #[must_use]
    pub fn recovered(&self) -> &RecoveryReport {
        &self.recovered
    }

    /// Makes the index durable, so that the next opening has no records to replay.
    ///
    /// Blocks are durable without a flush. While the process has too many files open, the index is not flushed.
    ///
    /// # Errors
    ///
    /// As [`write`](Self::write).
    pub fn flush(&mut self) -> Result<(), WriteError> {
        self.guarded(Self::flush_index).map(drop)
    }

    /// Whether the disk is short of space: a put was refused for that reason, and no ordinary put has stored a block
    /// since.
    #[must_use]
    pub fn should_delay_put(&self) -> bool {
        self.tight
    }

    /// Whether a write or sync has failed.
    ///
    /// The store then refuses all writes.
    #[must_use]
    pub fn is_poisoned(&self) -> bool {
        self.poisoned_by.is_some()
    }

    /// Returns the store's current statistics, such as its block count and space usage.
    #[must_use]
    pub fn status(&self) -> Status {
        let live_bytes = self.space.live_bytes();
        let record_bytes = self.space.sealed_bytes() + self.active.record_bytes();
        Status {
            blocks: self.blocks,
            live_bytes,
            dead_bytes: record_bytes.saturating_sub(live_bytes),
            segments: self.space.sealed().len() as u64 + 1,
            damaged_blocks: self.reader.damaged_blocks() as u64,
            segments_held: self.space.segments_held() as u64,
            poisoned_by: self.poisoned_by.clone(),
            ..self.status.clone()
        }
    }

    /// Runs `work` unless the store is poisoned. If `work` fails, the store is poisoned.
    pub(crate) fn guarded<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, StoreFailure>,
    ) -> Result<T, WriteError> {
        if let Some(attempt) = &self.poisoned_by {
            return Err(WriteError::Poisoned { attempt: attempt.clone() });
        }
        work(self).map_err(|failure| {
            self.poisoned_by = Some(failure.attempt.clone());
            self.is_poisoned_for_good = !failure.is_of_index;
            failure.into()
        })
    }

    /// Appends a tombstone.
    pub(crate) fn append_tombstone(
        &mut self,
        batch: &mut IndexBatch,
        multihash: &Multihash,
    ) -> Result<(), StoreFailure> {
        let kind = RecordKind::Tombstone(*multihash);
        let location = self.append(kind, &Bytes::new(), 0)?;
        batch.add_tombstone(multihash, location.segment)
    }

    /// Appends a record to the active segment, or to a new segment if the active one is full. If no new segment can be
    /// created because too many files are open, tombstones and compaction's copies are still appended, and may push the
    /// active segment past its size limit. The excess is limited, since it can only come from blocks that are already
    /// stored.
    pub(crate) fn append(
        &mut self,
        kind: RecordKind,
        body: &Bytes,
        body_crc: u32,
    ) -> Result<BlockLocation, StoreFailure> {
        let bytes = kind.record_bytes(body.len() as u32);
        self.roll_if_outgrown(bytes)?;
        if self.active.reserved_bytes() < bytes {
            // Ignore a refused preallocation: the disk may still have space for this one record.
            self.reserve(bytes)?;
        }
        let (location, written) = self.active.append(kind, body, body_crc)?;
        self.status.bytes_written += written;
        Ok(location)
    }

    /// Preallocates space in the active segment for `bytes` of records, plus the space needed to seal it and start the
    /// next segment.
    pub(crate) fn reserve(&mut self, bytes: u64) -> Result<SpaceCheck, StoreFailure> {
        let bytes = bytes + self.active.rolling_bytes();
        if bytes <= self.active.reserved_bytes() || !self.active.can_preallocate() {
            return Ok(SpaceCheck::Expected);
        }
        // Limit the preallocation so that it leaves the free space reserve untouched. Only the record itself may use
        // the reserve.
        let spare = self.disk_free_bytes()?.saturating_sub(self.options.reserve_bytes);
        let bounded = self.size_limit.map_or(u64::MAX, |size_limit| size_limit.extent_bytes(self.file_bytes()));
        // Let the extents grow with the store, since a host may run many stores that are nearly empty.
        let extent_bytes = self.options.extent_bytes.min(self.file_bytes().max(FIRST_EXTENT_BYTES));
        self.active.reserve(bytes, extent_bytes.min(spare).min(bounded))
    }

    pub(crate) fn disk_free_bytes(&self) -> Result<u64, StoreFailure> {
        self.disk.free_bytes().map_err(StoreFailure::to(|| "query the free space"))
    }

    fn segment_bytes_max(&self) -> u64 {
        self.options.segment_bytes_max.min(self.size_limit.map_or(u64::MAX, StoreSizeLimit::segment_bytes))
    }

    /// Sets the limit on the total size of the segment files. Also releases the space preallocated so far, which may be
    /// too much for the new limit.
    pub(crate) fn set_size_limit(&mut self, size_limit: Option<StoreSizeLimit>) -> Result<(), WriteError> {
        self.size_limit = size_limit;
        if size_limit.is_some() { self.guarded(|segments| segments.active.release()) } else { Ok(()) }
    }

    /// The disk space of all segment files.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.space.sealed_file_bytes() + self.active.file_bytes() + self.active.reserved_bytes()
    }

    /// Whether the active segment is not empty, and too full for a record of `bytes`.
    pub(crate) fn is_outgrown(&self, bytes: u64) -> bool {
        let is_too_long = self.active.record_bytes() + RECORDS_FROM + bytes > self.segment_bytes_max();
        self.active.records() > 0 && (is_too_long || self.active.records() >= self.options.segment_records_max)
    }

    /// Starts a new segment if the active one is too full for `bytes`, unless too many files are open.
    pub(crate) fn roll_if_outgrown(&mut self, bytes: u64) -> Result<(), StoreFailure> {
        // If creating a segment has just failed at the open file limit (`Refused`), don't try again during this group
        // commit.
        if self.more_files != FileHandleAvailability::Refused && self.is_outgrown(bytes) { self.roll() } else { Ok(()) }
    }

    /// Seals the active segment and starts the next one. If too many files are open, keeps the active segment and only
    /// records the failure in `more_files`.
    pub(crate) fn roll(&mut self) -> Result<(), StoreFailure> {
        let last = self.active.number();
        let next = self.active.number() + 1;
        // Create the new file before sealing the active segment, since creation fails if too many files are open. The
        // file becomes a segment only when its header is written, after the sealing.
        let file = match self.reader.files().create_after(last) {
            Err(error) if are_too_many_open(&error) => {
                self.put_off_files();
                return Ok(());
            }
            created => created.map_err(StoreFailure::to(|| format!("create segment {next}")))?,
        };
        self.more_files = FileHandleAvailability::Allowed;
        self.status.bytes_written += self.active.seal()?;
        self.space.seal(last, self.active.record_bytes(), self.active.file_bytes());
        self.active = ActiveSegment::begin(&*self.disk, next, file)?;
        self.status.bytes_written += RECORDS_FROM;
        self.status.syncs += 3;
        self.reader.files().add(next, self.active.file().clone());
        self.flush_due = true;
        Ok(())
    }

    /// Records that too many files are open, so that the store doesn't try to open more until the next write.
    pub(crate) fn put_off_files(&mut self) {
        if self.more_files == FileHandleAvailability::Allowed {
            warn!("too_many_files_open");
        }
        self.more_files = FileHandleAvailability::Refused;
    }

    /// Syncs the appended records, then updates the index.
    pub(crate) fn commit(&mut self, batch: IndexBatch) -> Result<(), StoreFailure> {
        if self.active.is_dirty() {
            self.active.pad(self.segment_bytes_max());
            self.status.bytes_written += self.active.sync()?;
            self.status.syncs += 1;
        }
        for (multihash, location) in batch.write(&mut self.space, &mut self.blocks, self.active.tail())? {
            self.reader.moved(&multihash, location.as_ref());
            self.space.release(&multihash);
        }
        if self.flush_due && self.more_files != FileHandleAvailability::Refused {
            self.flush_index()?;
        }
        Ok(())
    }

    /// Makes the index durable. If too many files are open, postpones the flush and leaves `flush_due` set.
    pub(crate) fn flush_index(&mut self) -> Result<IndexFlushOutcome, StoreFailure> {
        self.flush_due = true;
        let spare = self.reader.files().open_spare(self.active.number());
        if spare.is_err_and(|error| are_too_many_open(&error)) {
            self.put_off_files();
            return Ok(IndexFlushOutcome::Later);
        }
        self.index.flush().map_err(StoreFailure::of_index("flush"))?;
        self.flush_due = false;
        Ok(IndexFlushOutcome::Now)
    }
}

/// Whether the index was flushed, or the flush was postponed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexFlushOutcome {
    Now,
    /// The flush is postponed until fewer files are open.
    Later,
}

/// The largest extent of an empty store.
const FIRST_EXTENT_BYTES: u64 = 1 << 20;
