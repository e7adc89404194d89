//! Replaces a damaged index, when the store is opened or while it runs.
//!
//! A rebuild reopens the segments without an index, as after a process crash. The directory stays locked meanwhile.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use blockraft_blocks::ReadError;
use parking_lot::RwLock;
use tracing::{error, warn};

use crate::disk::Disk;
use crate::files::SegmentFiles;
use crate::index::{BlockIndex, IndexCheckpoint, RecordPosition};
use crate::options::{OpenFileLimits, Options};
use crate::reader::{SegmentReader, index_failed};
use crate::recovery::OpenError;
use crate::segments::Segments;
use crate::table::MemoryTable;
use crate::table::directory::IndexDirectory;

/// Opens a store's segments together with their index, and rebuilds the index if it is damaged.
pub(crate) struct IndexRebuilder {
    disk: Arc<dyn Disk>,
    index: IndexDirectory,
    options: Options,
    files: OpenFileLimits,
    rebuilds_left: u32,
}

impl IndexRebuilder {
    pub(crate) fn new(disk: Arc<dyn Disk>, index: IndexDirectory, options: Options, files: OpenFileLimits) -> Self {
        Self { disk, index, options, files, rebuilds_left: REBUILDS_MAX }
    }

    pub(crate) fn open(&self) -> Result<Segments, OpenError> {
        // Check the options first, so that a refused call doesn't discard the index of another engine.
        self.options.check()?;
        match self.open_once(None) {
            Err(_) if self.index.is_damaged() => self.open_once(None),
            opened => opened,
        }
    }

    /// Rebuilds the index of `segments` if it is damaged, and returns whether it was replaced. A failed rebuild poisons
    /// the store. So does a rebuild that can't find all records, because callers check for lost blocks only when they
    /// open the store.
    pub(crate) fn rebuild(&mut self, segments: &mut Segments, reader: &SegmentReaderSlot) -> bool {
        if !self.index.is_damaged() || segments.is_poisoned_for_good {
            return false;
        }
        segments.poisoned_by = Some("rebuild the block index".to_owned());
        segments.is_poisoned_for_good = true;
        let Some(rebuilds_left) = self.rebuilds_left.checked_sub(1) else {
            error!(rebuilds = REBUILDS_MAX, "block_index_damaged_too_often");
            return false;
        };
        self.rebuilds_left = rebuilds_left;
        // Close the damaged index by dropping all handles to it. The empty index and reader that replace them below are
        // only placeholders, and are never used because the store is poisoned at this point.
        *reader.0.write() = None;
        let damaged = segments.reader.take_damaged();
        segments.index = BlockIndex::new(Arc::new(MemoryTable::new()));
        segments.reader = Arc::new(SegmentReader::new(segments.index.clone(), SegmentFiles::new(self.disk.clone(), 0)));
        let opened = self.open_once(Some(segments.active.synced()));
        let Ok(mut rebuilt) = opened.inspect_err(|cause| error!(?cause, "block_index_not_rebuilt")) else {
            return false;
        };
        let incomplete = incomplete_segments(segments, &rebuilt);
        if !incomplete.is_empty() {
            error!(incomplete_segments = ?incomplete, "block_index_not_rebuilt");
            // The rebuilt index lacks records, so the store stays poisoned. Still save a checkpoint, so that the next
            // recovery knows how far the segments were synced. An error here changes nothing, and is ignored.
            let checkpoint = IndexCheckpoint { up_to: rebuilt.active.synced(), blocks: rebuilt.blocks };
            let _ = rebuilt.index.write([], [], [], checkpoint).and_then(|()| rebuilt.index.flush());
            return false;
        }
        warn!(blocks = rebuilt.blocks, blocks_before = segments.blocks, "block_index_rebuilt");
        for (multihash, location) in damaged {
            if rebuilt.index.get(&multihash).is_ok_and(|found| found == Some(location)) {
                rebuilt.reader.remember_damaged(multihash, location);
            }
        }
        rebuilt.status = segments.status.clone();
        rebuilt.size_limit = segments.size_limit;
        *segments = rebuilt;
        *reader.0.write() = Some(segments.reader());
        true
    }

    fn open_once(&self, synced: Option<RecordPosition>) -> Result<Segments, OpenError> {
        let attempt = || format!("open the block index in {}", self.index.path().display());
        let index = self.index.open(self.files).map_err(|source| OpenError::Failed { attempt: attempt(), source })?;
        Segments::open_synced(self.disk.clone(), index, self.options, self.files, synced)
    }
}

/// Compares the store `before` an index rebuild with the `rebuilt` one, and returns the segments whose records may be
/// missing from the new index.
fn incomplete_segments(before: &Segments, rebuilt: &Segments) -> BTreeSet<u64> {
    let in_use = before.space.usages().iter().filter(|(_, usage)| usage.live_bytes > 0).map(|(segment, _)| *segment);
    let ends = before.space.sealed().iter().map(|(segment, bytes)| (*segment, *bytes));
    let shorter = ends.filter(|(segment, bytes)| rebuilt.space.sealed().get(segment).is_none_or(|left| left < bytes));
    let synced = before.active.synced();
    let is_cut = before.active.file().length().is_ok_and(|length| length < synced.offset);
    let gaps = rebuilt.recovered.gaps.iter().map(|gap| gap.segment);
    in_use
        .chain([synced.segment])
        .filter(|segment| !rebuilt.reader.files().contains(*segment))
        .chain(shorter.map(|(segment, _)| segment))
        .chain(is_cut.then_some(synced.segment))
        .chain(gaps)
        .chain(rebuilt.recovered.lost_segments.iter().copied())
        .collect()
}

/// A shared slot for the store's current reader. It is empty during an index rebuild, so that no read sees a half-built
/// index.
#[derive(Clone, Debug)]
pub(crate) struct SegmentReaderSlot(Arc<RwLock<Option<Arc<SegmentReader>>>>);

impl SegmentReaderSlot {
    pub(crate) fn new(reader: Arc<SegmentReader>) -> Self {
        Self(Arc::new(RwLock::new(Some(reader))))
    }

    pub(crate) fn with<T>(&self, read: impl FnOnce(&SegmentReader) -> Result<T, ReadError>) -> Result<T, ReadError> {
        let reader = self.0.read();
        read(
            reader.as_deref().ok_or_else(|| {
                index_failed(io::Error::other("the block index is damaged and has not been rebuilt yet"))
            })?,
        )
    }
}

/// The maximum number of index rebuilds while a store is open. Further damage poisons the store until it is reopened,
/// so that a failing disk can't cause endless rebuilds.
const REBUILDS_MAX: u32 = 8;
