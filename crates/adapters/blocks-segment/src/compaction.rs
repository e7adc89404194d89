//! Compaction, which frees the space of dead records.
//!
//! The live records of a segment are copied to the active segment. Once the copies and the index are durable, the old
//! file is removed.
//!
//! A tombstone is live as long as an older segment may hold a record of the deleted block. A live tombstone is copied
//! too. The block's `DeadRecords` entry in the index lists those older segments. Compaction removes a segment from
//! these lists before it deletes the segment's file, so it marks the segment as `Emptying` in the same batch. While a
//! segment is marked, all tombstones in later segments are treated as live.
//!
//! A segment with unreadable data is kept: a disk that recovers may still return the data.
//!
//! The segment that is still being written is compacted only once it is full, unless space is low. Without a size
//! limit, it is also compacted once half of it, and at least 32 MiB, is deleted.

use std::collections::VecDeque;
use std::sync::Arc;

use blockraft_blocks::{Block, Multihash, WriteError};
use bytes::Bytes;
use tracing::warn;

use crate::active::{SpaceCheck, file_name};
use crate::batch::IndexBatch;
use crate::compaction_source::CompactionSource;
use crate::disk::{DiskFile, are_too_many_open};
use crate::failure::StoreFailure;
use crate::files::unless_missing;
use crate::format::segment::RECORDS_FROM;
use crate::format::{FooterEntry, RecordKind};
use crate::header_footer::{read_header, read_table};
use crate::index::{BlockLocation, DeadRecordTracking, IndexCheckpoint};
use crate::scan::{ScannedRegion, header_at, read_or_zero, scan};
use crate::segments::{FileHandleAvailability, IndexFlushOutcome, Segments};

/// How much dead space makes a segment worth compacting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionThreshold {
    /// At least half of the segment is dead; the active segment needs 32 MiB of dead records too. Used for background
    /// compaction.
    Lazy,
    /// At least a tenth of the segment is dead; the active segment is a candidate too. Used when space is short, or on
    /// request.
    Thorough,
}

impl Segments {
    /// Whether [`compact`](Self::compact) has work to do.
    ///
    /// While too many files are open, or there is no space for the copies, compaction is postponed until the next
    /// [`write`](Self::write).
    #[must_use]
    pub fn has_compaction_due(&self, threshold: CompactionThreshold) -> bool {
        let may_begin = !self.is_poisoned()
            && self.more_files != FileHandleAvailability::Refused
            && self.space_to_compact == SpaceCheck::Expected;
        may_begin && (self.compaction.is_some() || self.worth_emptying(threshold).is_some())
    }

    /// Does one bounded step of compaction: at most about `compaction_step_bytes` of copies, 1,024 index look-ups,
    /// and one sync.
    ///
    /// # Errors
    ///
    /// As [`write`](Self::write).
    pub fn compact(&mut self, threshold: CompactionThreshold) -> Result<(), WriteError> {
        self.guarded(|segments| segments.compact_step(threshold))
    }

    /// In a store with a size limit, runs a few extra compaction steps to remove segments without live blocks. One
    /// batch of puts can fill several segments, so a single step per batch wouldn't keep up.
    pub(crate) fn remove_dead(&mut self) -> Result<(), WriteError> {
        for _ in 0..DEAD_STEPS_MAX {
            let next = self.compaction.as_ref().map(|emptied| emptied.segment);
            let next = next.or_else(|| self.worth_emptying(CompactionThreshold::Lazy));
            let is_dead = next.is_some_and(|next| self.space.usage(next).is_none_or(|usage| usage.live_bytes == 0));
            if !(self.size_limit.is_some() && is_dead && self.has_compaction_due(CompactionThreshold::Lazy)) {
                break;
            }
            self.compact(CompactionThreshold::Lazy)?;
        }
        Ok(())
    }

    pub(crate) fn compact_step(&mut self, threshold: CompactionThreshold) -> Result<(), StoreFailure> {
        if self.is_outgrown(0) && self.reserve(0)? == SpaceCheck::Expected {
            self.roll_if_outgrown(0)?;
        }
        if self.more_files == FileHandleAvailability::Refused {
            // Too many files are open to start a new segment, so skip this compaction step: the copied records would
            // push the active segment even further past its limits.
            return Ok(());
        }
        let emptied = match self.compaction.take() {
            Some(emptied) => Some(emptied),
            None => self.next_to_empty(threshold)?,
        };
        let Some(mut emptied) = emptied else { return Ok(()) };
        let mut batch = IndexBatch::new(&self.index);
        batch.set_tracking(emptied.segment, DeadRecordTracking::Emptying);
        let mut copied = 0;
        let mut records = 0;
        let mut unreadable = None;
        while copied < self.options.compaction_step_bytes
            && records < STEP_RECORDS_MAX
            && unreadable.is_none()
            && let Some(entry) = emptied.left.pop_front()
        {
            records += 1;
            match self.carry(&mut batch, &emptied, entry)? {
                RecordCompactionOutcome::Copied { bytes } => copied += bytes,
                RecordCompactionOutcome::Meaningless => {}
                RecordCompactionOutcome::NoSpace => {
                    emptied.left.push_front(entry);
                    break;
                }
                // An unreadable block normally suspends the compaction of its segment until the block is repaired. But
                // this segment's file has been deleted, so skip the block and copy the remaining records now.
                RecordCompactionOutcome::Unreadable(_) if self.reader.files().is_missing(emptied.segment) => {}
                RecordCompactionOutcome::Unreadable(multihash) => unreadable = Some(multihash),
            }
        }
        self.status.bytes_copied += copied;
        self.commit(batch)?;
        if let Some(multihash) = unreadable {
            self.hold(emptied.segment, Some(multihash));
        } else if !emptied.left.is_empty() || self.conclude(emptied.segment)? == IndexFlushOutcome::Later {
            self.compaction = Some(emptied);
        }
        Ok(())
    }

    /// Chooses the next segment to compact, and lists its records. If they can't be listed, excludes the segment from
    /// compaction instead.
    fn next_to_empty(&mut self, threshold: CompactionThreshold) -> Result<Option<CompactionSource>, StoreFailure> {
        let Some(segment) = self.worth_emptying(threshold) else { return Ok(None) };
        // Reserve space for the copies before starting. A compaction that stalled halfway would delay the removal of
        // segments without live blocks, which needs no space.
        let live_bytes = self.space.usage(segment).map_or(0, |usage| usage.live_bytes);
        let is_active = segment == self.active.number();
        if (is_active || live_bytes > 0) && !self.find_space(live_bytes.min(self.options.extent_bytes))? {
            return Ok(None);
        }
        if is_active {
            self.roll()?;
            if self.more_files == FileHandleAvailability::Refused {
                return Ok(None);
            }
        }
        let emptied = match self.reader.files().open(segment) {
            Ok(file) => self.enumerate(segment, file)?,
            Err(error) if are_too_many_open(&error) => {
                self.put_off_files();
                return Ok(None);
            }
            Err(_) => None,
        };
        if emptied.is_none() {
            self.hold(segment, None);
        }
        Ok(emptied)
    }

    /// Reserves `bytes` of space for copies. If the file system refuses, postpones compaction and returns false.
    fn find_space(&mut self, bytes: u64) -> Result<bool, StoreFailure> {
        self.space_to_compact = self.reserve(bytes)?;
        Ok(self.space_to_compact == SpaceCheck::Expected)
    }

    /// Excludes a damaged segment from compaction, and logs a warning. `damaged` is the corrupt block, or `None` if the
    /// affected blocks are unknown.
    fn hold(&mut self, segment: u64, damaged: Option<Multihash>) {
        let block = damaged.map(tracing::field::display);
        warn!(segment, block, "segment_not_compacted_for_damage");
        self.space.hold(segment, damaged);
    }

    /// Returns the segment with the largest share of dead bytes, if that share is large enough to compact it.
    fn worth_emptying(&self, threshold: CompactionThreshold) -> Option<u64> {
        let live_bytes = self.space.live_bytes();
        let file_bytes = self.file_bytes();
        let least_percent = match (threshold, self.size_limit) {
            (CompactionThreshold::Thorough, _) => THOROUGH_PERCENT,
            (CompactionThreshold::Lazy, Some(size_limit)) if size_limit.is_pressing(live_bytes, file_bytes) => {
                THOROUGH_PERCENT
            }
            // Compact only completely dead segments. A store with a size limit is used as a cache that deletes its
            // oldest blocks first, so the rest of a half-dead segment will soon be deleted too.
            (CompactionThreshold::Lazy, Some(_)) if self.space.sealed_bytes() / 2 < live_bytes => 100,
            (CompactionThreshold::Lazy, _) => 50,
        };
        let is_candidate = threshold == CompactionThreshold::Thorough || self.has_large_dead_active_segment();
        let active =
            (is_candidate && self.active.records() > 0).then(|| (self.active.number(), self.active.record_bytes()));
        self.space.worth_emptying(least_percent, active)
    }

    /// Whether the active segment has so many deleted blocks that their space shouldn't wait until it is full. A store
    /// with a size limit has small segments anyway.
    fn has_large_dead_active_segment(&self) -> bool {
        let live_bytes = self.space.usage(self.active.number()).map_or(0, |usage| usage.live_bytes);
        self.size_limit.is_none() && self.active.record_bytes().saturating_sub(live_bytes) >= ACTIVE_DEAD_BYTES_MIN
    }

    /// Lists the records of a sealed segment. Returns `None` if part of the segment can't be read: that part might
    /// contain a live tombstone, which compaction would silently drop.
    pub(crate) fn enumerate(
        &self,
        segment: u64,
        file: Arc<dyn DiskFile>,
    ) -> Result<Option<CompactionSource>, StoreFailure> {
        let read = || format!("read segment {segment} to compact it");
        let Some(header) = read_header(&*file).map_err(StoreFailure::to(read))? else { return Ok(None) };
        let mark = header.mark;
        if let Some(table) = read_table(&*file, mark).map_err(StoreFailure::to(read))? {
            return Ok(Some(CompactionSource { segment, mark, file, left: table.entries.into() }));
        }
        let records_end = self.space.sealed().get(&segment).map_or(u64::MAX, |bytes| RECORDS_FROM + bytes);
        let mut left = VecDeque::new();
        for found in scan(&*file, mark, u64::MAX).map_err(StoreFailure::to(read))?.found {
            match found {
                ScannedRegion::Record { entry, .. } => left.push_back(entry),
                ScannedRegion::Gap(range) if range.start < records_end => return Ok(None),
                // An unreadable region after the last record is just the damaged footer, so no record is lost.
                ScannedRegion::Gap(_) => {}
            }
        }
        Ok(Some(CompactionSource { segment, mark, file, left }))
    }

    /// Copies one record of the segment under compaction to the active segment, if the record is live and readable.
    fn carry(
        &mut self,
        batch: &mut IndexBatch,
        from: &CompactionSource,
        entry: FooterEntry,
    ) -> Result<RecordCompactionOutcome, StoreFailure> {
        let bytes = entry.kind.record_bytes(entry.length);
        match entry.kind {
            RecordKind::Void => Ok(RecordCompactionOutcome::Meaningless),
            RecordKind::Tombstone(multihash) => {
                if !self.is_tombstone_live(batch, &multihash, from.segment)? {
                    return Ok(RecordCompactionOutcome::Meaningless);
                }
                if !self.find_space(bytes)? {
                    return Ok(RecordCompactionOutcome::NoSpace);
                }
                self.append_tombstone(batch, &multihash)?;
                Ok(RecordCompactionOutcome::Copied { bytes })
            }
            RecordKind::Block(multihash) => {
                let here = BlockLocation { segment: from.segment, offset: entry.offset, length: entry.length };
                if batch.locate(&multihash)? != Some(here) {
                    batch.forget_dead(&multihash, from.segment)?;
                    return Ok(RecordCompactionOutcome::Meaningless);
                }
                if !self.find_space(bytes)? {
                    return Ok(RecordCompactionOutcome::NoSpace);
                }
                let Some((body, body_crc)) = self.read_intact(from, &multihash, &here)? else {
                    self.reader.remember_damaged(multihash, here);
                    return Ok(RecordCompactionOutcome::Unreadable(multihash));
                };
                let location = self.append(entry.kind, &body, body_crc)?;
                batch.add_copy(&multihash, location)?;
                Ok(RecordCompactionOutcome::Copied { bytes })
            }
        }
    }

    /// Whether the block's tombstone in `segment` is still needed, because without it an index rebuild might resurrect
    /// the deleted block.
    fn is_tombstone_live(
        &self,
        batch: &mut IndexBatch,
        multihash: &Multihash,
        segment: u64,
    ) -> Result<bool, StoreFailure> {
        let dead_records = batch.dead_records(multihash)?;
        let may_have_records = !dead_records.segments.is_empty() || self.space.follows_untracked(segment);
        let is_latest = dead_records.tombstone.is_none_or(|latest| latest <= segment);
        Ok(may_have_records && is_latest && batch.locate(multihash)?.is_none())
    }

    /// Reads and verifies a record's body, and returns it with its checksum. The body is verified by the checksum in
    /// the record's header, or by its hash if the header is lost or the block was found damaged before. A failed read
    /// is retried, since the failure may be transient.
    fn read_intact(
        &self,
        from: &CompactionSource,
        multihash: &Multihash,
        at: &BlockLocation,
    ) -> Result<Option<(Bytes, u32)>, StoreFailure> {
        let read = || format!("read segment {} to compact it", from.segment);
        let body_from = at.offset + RecordKind::Block(*multihash).header_bytes();
        for _ in 0..READS_MAX {
            let mut body = vec![0; at.length as usize];
            let bytes = read_or_zero(&*from.file, &mut body, body_from).map_err(StoreFailure::to(read))?;
            let header = header_at(&*from.file, from.mark, at.offset).map_err(StoreFailure::to(read))?;
            if bytes < body.len() {
                continue;
            }
            let body = Bytes::from(body);
            let checksum = match header {
                Some(header) if !self.reader.is_damaged(multihash, at) => {
                    Some(header.body_crc).filter(|checksum| *checksum == crc32c::crc32c(&body))
                }
                _ => Block::verify(*multihash, body.clone()).ok().map(|block| block.checksum()),
            };
            if let Some(checksum) = checksum {
                return Ok(Some((body, checksum)));
            }
        }
        Ok(None)
    }

    /// Finishes a compaction: flushes the index, then deletes the emptied segment's file. The copied records must
    /// already be synced.
    fn conclude(&mut self, segment: u64) -> Result<IndexFlushOutcome, StoreFailure> {
        if self.space.usage(segment).is_some_and(|usage| usage.live_bytes > 0) {
            // The index still points to blocks in this segment that neither its footer nor a scan found. Keep the
            // segment, so that these blocks are reported as damaged rather than absent.
            self.hold(segment, None);
            return Ok(IndexFlushOutcome::Now);
        }
        if self.flush_index()? == IndexFlushOutcome::Later {
            return Ok(IndexFlushOutcome::Later);
        }
        let remove = || format!("remove segment {segment}");
        self.reader.files().remove(segment);
        unless_missing(self.disk.remove(&file_name(segment))).map_err(StoreFailure::to(remove))?;
        self.disk.sync_directory().map_err(StoreFailure::to(remove))?;
        self.space.remove(segment);
        self.status.segments_removed += 1;
        let checkpoint = IndexCheckpoint { up_to: self.active.tail(), blocks: self.blocks };
        self.index.write([], [], [(segment, None)], checkpoint).map_err(StoreFailure::of_index("write"))?;
        Ok(IndexFlushOutcome::Now)
    }
}

/// The result of compacting one record of a segment.
enum RecordCompactionOutcome {
    Copied {
        bytes: u64,
    },
    Meaningless,
    /// The record is live, but the file system has no space for a copy of it.
    NoSpace,
    /// The block's bytes are wrong or can't be read.
    Unreadable(Multihash),
}

/// The most records that one step examines before waiting writes get to run. Each record, even a dead one, costs up to
/// two index lookups.
const STEP_RECORDS_MAX: usize = 512;
/// The maximum number of extra compaction steps that `remove_dead` runs before waiting writes get to run.
const DEAD_STEPS_MAX: usize = 16;
/// The maximum number of attempts that compaction makes to read a record's body.
const READS_MAX: usize = 2;

/// The minimum percentage of dead bytes in a segment for `CompactionThreshold::Thorough` to compact it.
const THOROUGH_PERCENT: u64 = 10;

// The padding that aligns group commits to pages counts as dead bytes, so its share must stay below the compaction
// threshold. Otherwise a segment of fresh copies would qualify for compaction again, forever.
const _: () = assert!(THOROUGH_PERCENT * crate::active::BATCH_PER_PADDING_MIN > 100);

/// The dead bytes from which background compaction considers the active segment.
const ACTIVE_DEAD_BYTES_MIN: u64 = 32 << 20;
