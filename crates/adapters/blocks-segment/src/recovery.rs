//! Opens a store: distinguishes damage from a torn tail, and brings the index up to date.
//!
//! Only the last segment can have a torn tail. To find its beginning, each record says up to which offset the segment
//! was synced when the record was written, and the index says the same. The highest such offset is the synced end.
//!
//! - Before the synced end, unreadable data is damage. Recovery reports it, and keeps damaged blocks in the index, so
//!   that a read says "damaged" and a put repairs the block.
//! - After the synced end, data was never acknowledged, or only by the very last sync. Intact records stay; the rest
//!   becomes void or is cut off.
//!
//! A file that ends before its synced end takes no more records, so that every later recovery sees where it ends.
//! Blocks that the index places in a gap or beyond the end of a file count as damaged without a read.
//!
//! After a failed sync, the kernel treats the unwritten pages as clean: it returns them to readers, but never writes
//! them. Recovery therefore first reconciles the last segment with the disk. Since not every system or [`Disk`] can do
//! that, intact records after the synced end are also written once more before the next sync.
//!
//! The synced end may lag by one group commit. If the last commit before a crash was acknowledged and then damaged on
//! disk, recovery mistakes the damage for a torn tail. An application that must not miss such a loss needs a list of
//! multihashes of its own.
//!
//! A read error is not evidence of a torn tail. If the error persists after retries, the segment is neither truncated
//! nor compacted, and the first recovery that can read the segment adds its blocks to the index. Blocks that the
//! segment's tombstones deleted may stay present.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_table::Table;
use thiserror::Error;
use tracing::warn;

use crate::active::{ActiveSegment, file_name, segment_of};
use crate::backfill::backfill;
use crate::batch::IndexBatch;
use crate::disk::{Disk, DiskFile};
use crate::failure::StoreFailure;
use crate::files::SegmentFiles;
use crate::format::record::FIXED_BYTES;
use crate::format::segment::{DecodedSegmentHeader, RECORDS_FROM, VERSION};
use crate::format::{FooterEntry, RecordHeader, RecordKind, RecordMagic, SegmentHeader};
use crate::header_footer::{read_any_header, read_table, read_trailer};
use crate::index::{BlockIndex, BlockLocation, DeadRecordTracking, IndexCheckpoint, RecordPosition};
use crate::options::{InvalidOption, OpenFileLimits, Options};
use crate::reader::SegmentReader;
use crate::recovery_report::{DamagedBlock, DamagedRange, RecoveryReport};
use crate::retrying::RetryingFile;
use crate::scan::{RecordBodyStatus, ScannedRegion, SegmentScan, scan};
use crate::segments::{RecoveredSegmentParts, Segments};
use crate::space::SpaceAccounting;

/// Why a store couldn't be opened.
///
/// A failed attempt to open a store never loses stored blocks.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The directory has no segment, but the caller asked for an existing store.
    #[error("{path} has no segment files: refusing to create an empty store, because data may have been lost")]
    Missing {
        /// The directory.
        path: String,
    },
    /// Another process, or another store in the same process, has the directory open.
    #[error("{path} is open in another process")]
    Locked {
        /// The directory.
        path: String,
    },
    /// A newer version of the software wrote the file.
    #[error("{file} has format version {version}, and this software reads version {VERSION}")]
    Newer {
        /// The name of the file.
        file: String,
        /// The format version of the file.
        version: u16,
    },
    /// An option is out of range.
    #[error(transparent)]
    Option(#[from] InvalidOption),
    /// The system refused an operation.
    #[error("could not {attempt}")]
    Failed {
        /// The attempted operation.
        attempt: String,
        /// The system's error.
        #[source]
        source: io::Error,
    },
}

impl Segments {
    /// Opens the segments of `disk`, and brings the index in `table` up to date.
    ///
    /// # Errors
    ///
    /// [`OpenError`].
    pub fn open(disk: Arc<dyn Disk>, table: Arc<dyn Table>, options: Options) -> Result<Self, OpenError> {
        Self::open_bounded(disk, table, options, OpenFileLimits::default())
    }

    /// As [`open`](Self::open), with the given limit on open files.
    ///
    /// # Errors
    ///
    /// [`OpenError`].
    pub fn open_bounded(
        disk: Arc<dyn Disk>,
        table: Arc<dyn Table>,
        options: Options,
        files: OpenFileLimits,
    ) -> Result<Self, OpenError> {
        Self::open_synced(disk, BlockIndex::new(table), options, files, None)
    }

    /// Like [`open_bounded`](Self::open_bounded). Data before `synced` is known to be durable, so corruption there is
    /// treated as damage rather than as a torn write.
    pub(crate) fn open_synced(
        disk: Arc<dyn Disk>,
        index: BlockIndex,
        options: Options,
        files: OpenFileLimits,
        synced: Option<RecordPosition>,
    ) -> Result<Self, OpenError> {
        options.check()?;
        let opening = StoreRecovery::begin(disk, index, options, files)?;
        let synced = synced.unwrap_or(opening.checkpoint.up_to).max(opening.checkpoint.up_to);
        opening.run(synced)
    }
}

struct StoreRecovery {
    disk: Arc<dyn Disk>,
    index: BlockIndex,
    reader: Arc<SegmentReader>,
    options: Options,
    checkpoint: IndexCheckpoint,
    space: SpaceAccounting,
    /// The records with a damaged body that recovery has found, whether or not the index still points to them.
    damaged: Vec<(Multihash, BlockLocation)>,
    recovered: RecoveryReport,
    /// The segments whose missing index entries this recovery has added, each with the tracking state that it gets when
    /// recovery finishes.
    backfilled: Vec<(u64, DeadRecordTracking)>,
    /// The segments in which persistent read errors may hide records, in ascending order.
    failing: Vec<u64>,
    /// The end-of-file positions of the segments that have no footer and won't be appended to.
    ends: Vec<RecordPosition>,
}

/// An open segment file with a readable header.
struct Segment {
    number: u64,
    mark: RecordMagic,
    file: RetryingFile,
}

impl StoreRecovery {
    fn begin(
        disk: Arc<dyn Disk>,
        index: BlockIndex,
        options: Options,
        files: OpenFileLimits,
    ) -> Result<Self, OpenError> {
        let covered = index.checkpoint().map_err(StoreFailure::of_index("read"))?;
        let covered = match covered {
            Some(covered) => covered,
            None => {
                index.clear().map_err(StoreFailure::of_index("clear"))?;
                IndexCheckpoint { up_to: RecordPosition { segment: 0, offset: 0 }, blocks: 0 }
            }
        };
        let reader = Arc::new(SegmentReader::new(index.clone(), SegmentFiles::new(disk.clone(), files.segments)));
        let space = SpaceAccounting::default();
        let damaged = Vec::new();
        let recovered = RecoveryReport::default();
        Ok(Self {
            disk,
            index,
            reader,
            options,
            checkpoint: covered,
            space,
            damaged,
            recovered,
            backfilled: Vec::new(),
            failing: Vec::new(),
            ends: Vec::new(),
        })
    }

    fn run(mut self, synced: RecordPosition) -> Result<Segments, OpenError> {
        let segments = self.read_headers()?;
        self.read_usages()?;
        let highest = self.highest(&segments).max(synced.segment);
        let mut active = None;
        for (number, mark) in segments {
            // Reopen each file when it is needed: the store may have more segments than it can keep open at once.
            let file = self.reader.files().open(number).map_err(StoreFailure::to(|| reading(number)))?;
            let segment = Segment { number, mark, file: RetryingFile::new(file) };
            let file_bytes = segment.file.length().map_err(StoreFailure::to(|| reading(number)))?;
            if self.is_indexed(number)
                && let Some(trailer) =
                    read_trailer(&segment.file, mark).map_err(StoreFailure::to(|| reading(number)))?
            {
                self.space.seal(number, trailer.table_from.saturating_sub(RECORDS_FROM), file_bytes);
                continue;
            }
            let table =
                read_table(&segment.file, segment.mark).map_err(StoreFailure::to(|| reading(segment.number)))?;
            match table {
                Some(table) => {
                    self.space.seal(segment.number, table.tail.saturating_sub(RECORDS_FROM), file_bytes);
                    self.replay(segment.number, &table.entries, table.tail)?;
                }
                None if segment.number == highest => active = self.resume(segment, synced)?,
                None => self.replay_without_footer(&segment)?,
            }
        }
        self.report_damage().map_err(StoreFailure::of_index("read"))?;
        self.note_lost_segments();
        let active = match active {
            Some(active) => active,
            None => {
                let active = ActiveSegment::create(&*self.disk, highest.saturating_add(1))?;
                self.reader.files().add(active.number(), active.file().clone());
                active
            }
        };
        self.end_backfill(active.tail())?;
        self.hold_unread();
        self.reader.set_lost(self.lost_ranges(active.tail()));
        let Self { disk, index, reader, options, checkpoint: covered, space, recovered, .. } = self;
        let blocks = covered.blocks;
        Ok(Segments::from_parts(RecoveredSegmentParts {
            disk,
            index,
            reader,
            options,
            active,
            space,
            blocks,
            recovered,
        }))
    }

    /// Returns the ranges without readable records: the gaps that scans found, and everything past the end of each file
    /// in `ends`. Gaps are cut off at `tail`, where new records will be written.
    fn lost_ranges(&self, tail: RecordPosition) -> BTreeMap<RecordPosition, u64> {
        let gaps = self.recovered.gaps.iter().map(|&DamagedRange { segment, offset, bytes }| {
            (RecordPosition { segment, offset }, RecordPosition { segment, offset: offset + bytes }.min(tail).offset)
        });
        gaps.chain(self.ends.iter().map(|end| (*end, u64::MAX))).collect()
    }

    /// Whether the index already covers the segment, so that a [replay](Self::replay) of its footer would add nothing.
    fn is_indexed(&self, segment: u64) -> bool {
        segment < self.checkpoint.up_to.segment
            && self.backfilled.is_empty()
            && self.space.usage(segment).is_some_and(|usage| !usage.tracking.needs_backfill())
    }

    /// The numbers and record magics of all segments with a readable header, in order.
    fn read_headers(&mut self) -> Result<Vec<(u64, RecordMagic)>, OpenError> {
        // Sync the directory before listing it: after a process crash, it may have unsynced entries that a power cut
        // could still lose.
        self.disk.sync_directory().map_err(StoreFailure::to(|| "sync the directory"))?;
        let names = self.disk.list().map_err(StoreFailure::to(|| "list the directory"))?;
        let mut numbers: Vec<u64> = names.iter().filter_map(|name| segment_of(name)).collect();
        numbers.sort_unstable();
        let last = numbers.last().copied();
        let mut segments = Vec::with_capacity(numbers.len());
        for number in numbers {
            let name = file_name(number);
            let file = self.disk.open(&name).map_err(StoreFailure::to(|| reading(number)))?;
            if Some(number) == last {
                // Make sure that reads of the last segment return only what is on disk. Earlier segments don't need
                // this, since each was synced before the next was created.
                let synced = if self.checkpoint.up_to.segment == number { self.checkpoint.up_to.offset } else { 0 };
                file.reconcile(synced).map_err(StoreFailure::to(|| format!("sync segment {number}")))?;
            }
            match read_any_header(&RetryingFile::new(file.clone())).map_err(StoreFailure::to(|| reading(number)))? {
                DecodedSegmentHeader::Current(header) if header.number == number => {
                    self.reader.files().add(number, file);
                    segments.push((number, header.mark));
                }
                DecodedSegmentHeader::Newer { version } => return Err(OpenError::Newer { file: name, version }),
                DecodedSegmentHeader::Current(_) | DecodedSegmentHeader::Damaged => {
                    let file_bytes = file.length().map_err(StoreFailure::to(|| reading(number)))?;
                    let is_torn =
                        Some(number) == last && file_bytes <= RECORDS_FROM && self.checkpoint.up_to.segment < number;
                    if is_torn {
                        // A crash interrupted the creation of this segment. Removing it loses nothing, because the
                        // header is synced before the first record is written.
                        let remove = || format!("remove the unfinished segment {number}");
                        self.disk.remove(&name).map_err(StoreFailure::to(remove))?;
                        self.disk.sync_directory().map_err(StoreFailure::to(remove))?;
                    } else {
                        self.recovered.lost_segments.push(number);
                    }
                }
            }
        }
        Ok(segments)
    }

    /// Loads the usage of each segment from the index, once the headers are read.
    fn read_usages(&mut self) -> Result<(), StoreFailure> {
        let unreadable = self.recovered.lost_segments.clone();
        for (segment, mut usage) in self.index.usages().map_err(StoreFailure::of_index("read"))? {
            if !self.reader.files().contains(segment) && !unreadable.contains(&segment) {
                // A crash can leave a usage entry behind for a segment that was removed. Such a segment has no dead
                // records left to track.
                usage.tracking = DeadRecordTracking::Complete;
            }
            self.space.set_usage(segment, usage);
        }
        unreadable.into_iter().try_for_each(|segment| self.note_unread(RecordPosition { segment, offset: u64::MAX }))
    }

    /// Marks the segment of `end` as `Unread`, given an unreadable range that ends there. Does nothing if the index
    /// already covers that range.
    fn note_unread(&mut self, end: RecordPosition) -> Result<(), StoreFailure> {
        if end <= self.checkpoint.up_to {
            return Ok(());
        }
        self.set_tracking(end.segment, DeadRecordTracking::Unread)
    }

    fn set_tracking(&mut self, segment: u64, tracking: DeadRecordTracking) -> Result<(), StoreFailure> {
        let mut batch = IndexBatch::new(&self.index);
        batch.set_tracking(segment, tracking);
        self.write(batch)
    }

    fn write(&mut self, batch: IndexBatch) -> Result<(), StoreFailure> {
        batch.write(&mut self.space, &mut self.checkpoint.blocks, self.checkpoint.up_to).map(drop)
    }

    /// Updates the tracking state of the segments that are now completely indexed. `tail` is the end of the store's
    /// last record.
    fn end_backfill(&mut self, tail: RecordPosition) -> Result<(), StoreFailure> {
        self.checkpoint.up_to = tail;
        // Update the segments from newest to oldest, so that the oldest incompletely tracked segment changes as seldom
        // as possible. Each such change recomputes the compaction priorities of all segments.
        for (segment, tracking) in std::mem::take(&mut self.backfilled).into_iter().rev() {
            let lacks_tombstones = self.space.tracking(segment) == DeadRecordTracking::Unread
                && self.failing.last().is_some_and(|failing| segment < *failing);
            if !lacks_tombstones && !self.failing.contains(&segment) {
                self.set_tracking(segment, tracking)?;
            }
        }
        Ok(())
    }

    /// Excludes segments with unread records from compaction. Also excludes older segments that contain tombstones: a
    /// copied tombstone would come after the unread records, and delete their blocks.
    fn hold_unread(&mut self) {
        let is_held = |segment: &u64| {
            let usage = self.space.usage(*segment).unwrap_or_default();
            usage.tracking == DeadRecordTracking::Unread
                || self.failing.contains(segment)
                || (usage.tombstone_bytes > 0 && self.space.has_unread_from(*segment))
        };
        let held: Vec<u64> = self.space.sealed().keys().copied().filter(is_held).collect();
        if let Some(segment) = held.last() {
            warn!(segment, segments = held.len(), "segment_not_compacted_for_damage");
        }
        for segment in held {
            self.space.hold(segment, None);
        }
    }

    /// The highest segment number ever used, according to files and index. Numbers are never reused.
    fn highest(&self, segments: &[(u64, RecordMagic)]) -> u64 {
        let listed = segments.iter().map(|(number, _)| *number).chain(self.recovered.lost_segments.iter().copied());
        let indexed = self.space.usages().keys().copied().chain([self.checkpoint.up_to.segment]);
        listed.chain(indexed).max().unwrap_or_default()
    }

    /// Scans a segment that has no readable footer, and adds its records to the index.
    fn replay_without_footer(&mut self, segment: &Segment) -> Result<(), OpenError> {
        let bodies_from = self.bodies_from(segment.number);
        let scanned =
            scan(&segment.file, segment.mark, bodies_from).map_err(StoreFailure::to(|| reading(segment.number)))?;
        self.replay_scanned(segment, scanned, RECORDS_FROM)
    }

    /// Adds the scanned records of a segment to the index, without changing its file. The segment won't be appended to,
    /// and is known to have been synced at least up to offset `covered`.
    fn replay_scanned(&mut self, segment: &Segment, mut scanned: SegmentScan, covered: u64) -> Result<(), OpenError> {
        let synced = scanned.synced();
        if let Some(offset) = hidden_end(&segment.file, &scanned, synced) {
            self.failing.push(segment.number);
            self.note_unread(RecordPosition { segment: segment.number, offset })?;
        }
        let file_bytes = segment.file.length().map_err(StoreFailure::to(|| reading(segment.number)))?;
        scanned.found.extend(scanned.lost_end(file_bytes, covered).map(ScannedRegion::Gap));
        self.ends.push(RecordPosition { segment: segment.number, offset: file_bytes });
        let mut entries = Vec::new();
        for found in scanned.found {
            self.note_damage(segment.number, &found);
            let ScannedRegion::Record { entry, body, .. } = found else { continue };
            if body == RecordBodyStatus::Damaged
                && synced <= entry.offset
                && let Some(multihash) = entry.kind.multihash()
                && self.index.get(multihash).map_err(StoreFailure::of_index("read"))?.is_some()
            {
                // This damaged record is past the synced end, so it may be a torn write, and the index already has
                // another copy of the block. Keep that copy, and list this record as dead.
                let mut batch = IndexBatch::new(&self.index);
                batch.add_dead(multihash, segment.number)?;
                self.write(batch)?;
            } else {
                entries.push(entry);
            }
        }
        let tail = entries.last().map_or(RECORDS_FROM, |entry| entry.offset + entry.kind.record_bytes(entry.length));
        self.space.seal(segment.number, tail - RECORDS_FROM, file_bytes);
        self.replay(segment.number, &entries, tail)
    }

    /// Recovers the last segment: repairs its torn tail, and reopens it for appending. Returns `None` if it can't be
    /// appended to, because read errors may hide records or the file has lost synced data.
    fn resume(&mut self, segment: Segment, synced: RecordPosition) -> Result<Option<ActiveSegment>, OpenError> {
        let Segment { number, mark, file } = segment;
        let resume = || format!("recover segment {number}");
        let file_bytes = file.length().map_err(StoreFailure::to(resume))?;
        let scanned = scan(&file, mark, self.bodies_from(number)).map_err(StoreFailure::to(resume))?;
        let covered = if synced.segment == number { synced.offset } else { RECORDS_FROM };
        let synced = scanned.synced().max(covered);
        if hidden_end(&file, &scanned, synced).is_some() || scanned.lost_end(file_bytes, synced).is_some() {
            for found in scanned.found.iter().filter(|found| found.is_intact() && synced <= found.range().start) {
                if let ScannedRegion::Record { entry, .. } = found {
                    rewrite(&file, entry).map_err(StoreFailure::to(resume))?;
                }
            }
            file.sync_data().map_err(StoreFailure::to(resume))?;
            self.replay_scanned(&Segment { number, mark, file }, scanned, synced)?;
            return Ok(None);
        }
        let intact_end = scanned.found.iter().filter(|found| found.is_intact()).map(|found| found.range().end).max();
        let tail = intact_end.unwrap_or(RECORDS_FROM).max(synced);
        let mut entries = Vec::new();
        for found in scanned.found {
            let range = found.range();
            let is_torn = !found.is_intact() && range.start >= synced;
            match found {
                ScannedRegion::Record { entry, .. } if !is_torn => {
                    self.note_damage(number, &found);
                    if range.start >= synced {
                        rewrite(&file, &entry).map_err(StoreFailure::to(resume))?;
                    }
                    entries.push(entry);
                }
                ScannedRegion::Gap(_) if !is_torn => self.note_damage(number, &found),
                ScannedRegion::Record { .. } | ScannedRegion::Gap(_) => {
                    self.recovered.torn_bytes += range.end.min(file_bytes).saturating_sub(range.start);
                    if range.start < tail {
                        void(&file, mark, &range, synced).map_err(StoreFailure::to(resume))?;
                    }
                }
            }
        }
        if file_bytes > tail {
            file.truncate(tail).map_err(StoreFailure::to(resume))?;
        }
        if synced == RECORDS_FROM {
            // No record is known to be synced, so the segment header may not be durable either. Write it again.
            file.write_at(&SegmentHeader { number, mark }.encode(), 0).map_err(StoreFailure::to(resume))?;
        }
        // After a process crash, the file may hold unsynced data, which must be durable before it is indexed.
        file.sync_data().map_err(StoreFailure::to(resume))?;
        self.replay(number, &entries, tail)?;
        Ok(Some(ActiveSegment::resume(number, mark, file.into_inner(), tail, &entries)))
    }

    fn bodies_from(&self, segment: u64) -> u64 {
        match self.checkpoint.up_to {
            _ if self.space.tracking(segment) == DeadRecordTracking::Unread => RECORDS_FROM,
            up_to if up_to.segment > segment => u64::MAX,
            up_to if up_to.segment == segment => up_to.offset,
            _ => RECORDS_FROM,
        }
    }

    fn note_damage(&mut self, segment: u64, found: &ScannedRegion) {
        match found {
            ScannedRegion::Record { entry, body: RecordBodyStatus::Damaged, .. } => {
                let at = BlockLocation { segment, offset: entry.offset, length: entry.length };
                self.damaged.extend(entry.kind.multihash().map(|multihash| (*multihash, at)));
            }
            ScannedRegion::Record { .. } => {}
            ScannedRegion::Gap(range) => {
                self.recovered.gaps.push(DamagedRange { segment, offset: range.start, bytes: range.end - range.start });
            }
        }
    }

    /// Adds those of a segment's records (`entries`) that the index lacks. The records must all be durable; the last
    /// one ends at offset `tail`.
    fn replay(&mut self, segment: u64, entries: &[FooterEntry], tail: u64) -> Result<(), OpenError> {
        let is_covered = |entry: &FooterEntry| RecordPosition { segment, offset: entry.offset } < self.checkpoint.up_to;
        let (covered, mut entries) = entries.split_at(entries.partition_point(is_covered));
        if self.space.usage(segment).is_none() && covered.iter().any(|entry| entry.kind.multihash().is_some()) {
            // The index has no usage entry for this segment although its checkpoint is past these records, so the file
            // was missing when the index was built. Mark the segment as needing to be indexed.
            self.set_tracking(segment, DeadRecordTracking::Unread)?;
        }
        let gap = self.recovered.gaps.last().filter(|gap| gap.segment == segment);
        if self.space.tracking(segment).needs_backfill() {
            self.backfilled
                .push((segment, if gap.is_some() { DeadRecordTracking::Gaps } else { DeadRecordTracking::Complete }));
        } else if gap
            .is_some_and(|gap| self.checkpoint.up_to < RecordPosition { segment, offset: gap.offset + gap.bytes })
        {
            self.set_tracking(segment, DeadRecordTracking::Gaps)?;
        }
        if !self.backfilled.is_empty() {
            self.backfill(segment, covered)?;
        }
        while !entries.is_empty() {
            let (some, rest) = entries.split_at(entries.len().min(REPLAY_RECORDS));
            entries = rest;
            let up_to = rest.first().map_or(tail, |next| next.offset);
            self.replay_some(segment, some, up_to)?;
        }
        Ok(())
    }

    fn backfill(&mut self, segment: u64, entries: &[FooterEntry]) -> Result<(), StoreFailure> {
        for some in entries.chunks(REPLAY_RECORDS) {
            self.write(backfill(&self.index, &self.space, segment, some)?)?;
        }
        let tombstones = entries.iter().filter(|entry| matches!(entry.kind, RecordKind::Tombstone(_)));
        let bytes: u64 = tombstones.map(|entry| entry.kind.record_bytes(0)).sum();
        let counted = self.space.usage(segment).unwrap_or_default().tombstone_bytes;
        let mut batch = IndexBatch::new(&self.index);
        if counted < bytes {
            batch.add_tombstone_bytes(segment, bytes - counted);
        }
        self.write(batch)
    }

    fn replay_some(&mut self, segment: u64, entries: &[FooterEntry], up_to: u64) -> Result<(), StoreFailure> {
        let mut batch = IndexBatch::new(&self.index);
        for &FooterEntry { kind, offset, length } in entries {
            match kind {
                RecordKind::Block(multihash) => {
                    batch.add_block(&multihash, BlockLocation { segment, offset, length })?;
                }
                RecordKind::Tombstone(multihash) => batch.add_tombstone(&multihash, segment)?,
                RecordKind::Void => {}
            }
        }
        self.recovered.replayed_records += entries.len() as u64;
        self.checkpoint.up_to = self.checkpoint.up_to.max(RecordPosition { segment, offset: up_to });
        self.write(batch)
    }

    /// Reports the damaged records that the index points to. Other damaged records don't matter: their blocks were put
    /// again or deleted since.
    fn report_damage(&mut self) -> io::Result<()> {
        for (multihash, at) in std::mem::take(&mut self.damaged) {
            if self.index.get(&multihash)? == Some(at) {
                self.reader.remember_damaged(multihash, at);
                self.recovered.damaged.push(DamagedBlock { multihash, segment: at.segment });
            }
        }
        Ok(())
    }

    fn note_lost_segments(&mut self) {
        let lost = &mut self.recovered.lost_segments;
        for (segment, usage) in self.space.usages() {
            if usage.live_bytes > 0 && !self.reader.files().contains(*segment) && !lost.contains(segment) {
                lost.push(*segment);
            }
        }
    }
}

/// If reads of `file` have failed, returns the end offset of the last region that may look like a gap or a torn record
/// only because of a read error.
fn hidden_end(file: &RetryingFile, scanned: &SegmentScan, synced: u64) -> Option<u64> {
    let is_hidden = |found: &&ScannedRegion| match found {
        ScannedRegion::Record { entry, body, .. } => *body == RecordBodyStatus::Damaged && synced <= entry.offset,
        ScannedRegion::Gap(_) => true,
    };
    file.has_failed().then(|| scanned.found.iter().rfind(is_hidden)).flatten().map(|found| found.range().end)
}

/// Writes an intact record again unchanged, so that the next sync can't skip it.
fn rewrite(file: &dyn DiskFile, entry: &FooterEntry) -> io::Result<()> {
    let bytes = match entry.kind {
        RecordKind::Block(_) | RecordKind::Tombstone(_) => entry.kind.record_bytes(entry.length),
        // Rewrite only the header of a filler record: its body may be unreadable.
        RecordKind::Void => entry.kind.header_bytes(),
    };
    let mut record = vec![0; bytes as usize];
    let read = file.read_at(&mut record, entry.offset)?;
    record.truncate(read);
    file.write_at(&record, entry.offset)
}

/// Writes the header of a filler (`Void`) record over the start of a torn range, so that later scans skip the range.
fn void(file: &dyn DiskFile, mark: RecordMagic, range: &std::ops::Range<u64>, synced: u64) -> io::Result<()> {
    let bytes = range.end - range.start;
    if bytes < FIXED_BYTES as u64 {
        return Ok(());
    }
    let mut header = Vec::new();
    RecordHeader::void(bytes, synced).encode(mark, range.start, &mut header);
    file.write_at(&header, range.start)
}

fn reading(segment: u64) -> String {
    format!("read segment {segment}")
}

impl From<StoreFailure> for OpenError {
    fn from(failure: StoreFailure) -> Self {
        Self::Failed { attempt: failure.attempt, source: failure.source }
    }
}

/// The maximum number of records that recovery adds to the index in one batch.
const REPLAY_RECORDS: usize = 4_096;
