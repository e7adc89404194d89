//! The puts and deletes of a group commit, and the free space that a put needs.
//!
//! One call of [`Segments::write`] is one group commit: all records are appended, one sync makes them durable, and only
//! then is the index updated. So a put never reports "already present" for bytes that could still be lost in a power
//! cut.

use blockraft_blocks::limits::check_storable_bytes;
use blockraft_blocks::{Multihash, VouchedBlock, WriteError};

use crate::active::{SpaceCheck, record_bytes_for};
use crate::batch::IndexBatch;
use crate::compaction::CompactionThreshold;
use crate::failure::StoreFailure;
use crate::format::RecordKind;
use crate::format::segment::RECORDS_FROM;
use crate::segments::{FileHandleAvailability, Segments, VouchedWrite, Write, Written};
use crate::size_limit::StoreSizeLimit;

impl Segments {
    /// Carries out `writes` in order, durably, with one sync, and returns the result of each.
    ///
    /// If a put is refused because the disk is full, or too many files are open for a new segment, the other writes are
    /// still done.
    ///
    /// # Errors
    ///
    /// [`WriteError::Failed`] once, when a write or sync fails: any part of the batch may be done. From then on
    /// [`WriteError::Poisoned`].
    pub fn write(&mut self, writes: &[Write]) -> Result<Vec<Written>, WriteError> {
        let writes: Vec<VouchedWrite> = writes.iter().cloned().map(VouchedWrite::from).collect();
        self.write_vouched(&writes)
    }

    /// Like [`write`](Self::write), but also accepts blocks whose hash was verified elsewhere.
    pub(crate) fn write_vouched(&mut self, writes: &[VouchedWrite]) -> Result<Vec<Written>, WriteError> {
        self.guarded(|segments| segments.try_write(writes))
    }

    fn try_write(&mut self, writes: &[VouchedWrite]) -> Result<Vec<Written>, StoreFailure> {
        if self.more_files == FileHandleAvailability::Refused {
            self.more_files = FileHandleAvailability::Doubtful;
        }
        self.space_to_compact = SpaceCheck::Expected;
        let free_bytes = self.disk_free_bytes()?;
        let reserve_bytes = self.options.reserve_bytes;
        let reserved = ReservedBytes {
            of_disk: reserve_bytes,
            of_size_limit: self.size_limit.map_or(0, StoreSizeLimit::reserve_bytes),
        };
        let mut available_bytes = free_bytes + self.active.reserved_bytes();
        let mut batch = self.locate_together(writes)?;
        let mut written = Vec::with_capacity(writes.len());
        for write in writes {
            written.push(match write {
                VouchedWrite::Put(block) => {
                    let written = self.put(&mut batch, block, (free_bytes, reserved), &mut available_bytes)?;
                    self.tight = match written {
                        Written::Full { .. } => true,
                        Written::Created => false,
                        _ => self.tight,
                    };
                    written
                }
                VouchedWrite::PutReserved(block) => self.put(
                    &mut batch,
                    block,
                    (free_bytes, ReservedBytes { of_disk: reserve_bytes / 2, of_size_limit: 0 }),
                    &mut available_bytes,
                )?,
                VouchedWrite::Delete(multihash) => self.delete(&mut batch, multihash)?,
            });
        }
        self.commit(batch)?;
        Ok(written)
    }

    /// Creates the index batch for `writes`. If there are many writes, prefetches the locations of their blocks with a
    /// single index lookup.
    fn locate_together(&self, writes: &[VouchedWrite]) -> Result<IndexBatch, StoreFailure> {
        if writes.len() < LOCATED_TOGETHER_MIN {
            return Ok(IndexBatch::new(&self.index));
        }
        let name = |write: &VouchedWrite| match write {
            VouchedWrite::Put(block) | VouchedWrite::PutReserved(block) => *block.multihash(),
            VouchedWrite::Delete(multihash) => *multihash,
        };
        IndexBatch::locating(&self.index, writes.iter().map(name).collect())
    }

    /// Appends `block` unless an intact copy is already stored. Refuses the put if it would leave less than `reserved`
    /// free, either on the disk (`available_bytes`) or under the store's size limit.
    fn put(
        &mut self,
        batch: &mut IndexBatch,
        block: &VouchedBlock,
        (free_bytes, reserved): (u64, ReservedBytes),
        available_bytes: &mut u64,
    ) -> Result<Written, StoreFailure> {
        if let Err(too_large) = check_storable_bytes(block.bytes().len() as u64) {
            return Ok(Written::TooLarge(too_large));
        }
        let multihash = *block.multihash();
        if let Some(location) = batch.locate(&multihash)?
            && !self.reader.is_damaged(&multihash, &location)
            // Don't trust the stored copy if recovery couldn't read all of its segment or a later one: the unread part
            // may contain a tombstone for the block. The block is then written again.
            && !self.space.has_unread_from(location.segment)
            && (batch.is_changed(&multihash) || self.reader.has_intact(block))
        {
            return Ok(Written::AlreadyPresent);
        }
        let kind = RecordKind::Block(multihash);
        let needed = record_bytes_for(kind, block.bytes().len() as u32);
        if let Some(size_limit) = self.size_limit {
            let files_max = size_limit.bytes() - reserved.of_size_limit;
            if self.needs_compaction_for(needed, files_max) {
                // Commit the writes so far before compacting: compaction reads the index, which must include all
                // appended records.
                self.commit(core::mem::replace(batch, IndexBatch::new(&self.index)))?;
                while self.needs_compaction_for(needed, files_max)
                    && self.has_compaction_due(CompactionThreshold::Thorough)
                {
                    self.compact_step(CompactionThreshold::Thorough)?;
                }
                *available_bytes = self.disk_free_bytes()? + self.active.reserved_bytes();
            }
            if !self.fits(needed, files_max) {
                let free_bytes = size_limit.bytes().saturating_sub(self.file_bytes());
                return Ok(Written::BeyondSizeLimit { free_bytes, reserve_bytes: reserved.of_size_limit });
            }
        }
        let Some(left) = available_bytes.checked_sub(needed).filter(|left| reserved.of_disk <= *left) else {
            return Ok(Written::Full { free_bytes: free_bytes.min(*available_bytes) });
        };
        let bytes = kind.record_bytes(block.bytes().len() as u32);
        if self.reserve(bytes)? == SpaceCheck::Refused {
            // Preallocation failed although the disk reports free space, as happens with a quota. Treat the disk as
            // full, so that the remaining puts of this group commit don't try again.
            *available_bytes = 0;
            return Ok(Written::Full { free_bytes: 0 });
        }
        self.roll_if_outgrown(bytes)?;
        if self.is_outgrown(bytes) {
            return Ok(Written::TooManyFiles);
        }
        *available_bytes = left;
        let location = self.append(kind, block.bytes(), block.checksum())?;
        batch.add_block(&multihash, location)?;
        Ok(Written::Created)
    }

    fn delete(&mut self, batch: &mut IndexBatch, multihash: &Multihash) -> Result<Written, StoreFailure> {
        if batch.locate(multihash)?.is_none() {
            return Ok(Written::Absent);
        }
        self.append_tombstone(batch, multihash)?;
        Ok(Written::Deleted)
    }

    /// Whether the total size of the segment files stays within `files_max` bytes after writing `needed` more bytes.
    fn fits(&self, needed: u64, files_max: u64) -> bool {
        // The record may start a new segment, so also allow for the footers and the segment headers that this requires.
        let more = needed + self.active.rolling_bytes() + 2 * RECORDS_FROM;
        self.file_bytes() + more.saturating_sub(self.active.reserved_bytes()) <= files_max
    }

    /// Whether adding `needed` bytes would keep the segment files within `files_max` bytes only after compaction has
    /// removed the dead (deleted or superseded) records.
    fn needs_compaction_for(&self, needed: u64, files_max: u64) -> bool {
        !self.fits(needed, files_max) && self.space.live_bytes() + needed <= files_max
    }
}

/// How many bytes a put must leave free, on the disk and within the store's size limit.
#[derive(Clone, Copy, Debug)]
struct ReservedBytes {
    of_disk: u64,
    of_size_limit: u64,
}

/// The minimum number of writes for a batched index lookup. Fewer blocks are looked up one by one, which avoids the
/// cost of creating a read view of the index.
const LOCATED_TOGETHER_MIN: usize = 8;
