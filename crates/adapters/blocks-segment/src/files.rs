//! The files of all segments, with a bounded number open.
//!
//! The least recently used file is closed, and opened again when needed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::active::{file_name, segment_of};
use crate::disk::{Disk, DiskFile, are_too_many_open};

/// The set of existing segments, with an LRU cache of their open files.
#[derive(Debug)]
pub(crate) struct SegmentFiles {
    disk: Arc<dyn Disk>,
    open_max: usize,
    state: Mutex<OpenFileCache>,
}

#[derive(Debug, Default)]
struct OpenFileCache {
    /// Every segment with a readable header, and its file if open.
    segments: BTreeMap<u64, Option<OpenFile>>,
    /// The LRU order: maps the sequence number of a file's last use to its segment. Contains exactly the segments that
    /// have an open file in `segments`.
    by_use: BTreeMap<u64, u64>,
    uses: u64,
}

#[derive(Debug)]
struct OpenFile {
    file: Arc<dyn DiskFile>,
    last_use: u64,
}

impl SegmentFiles {
    pub(crate) fn new(disk: Arc<dyn Disk>, open_max: usize) -> Self {
        Self { disk, open_max, state: Mutex::default() }
    }

    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        self.disk.free_bytes()
    }

    pub(crate) fn contains(&self, segment: u64) -> bool {
        self.state.lock().segments.contains_key(&segment)
    }

    /// The segments whose files are no longer in the directory, newest first.
    pub(crate) fn missing(&self) -> io::Result<Vec<u64>> {
        let known: Vec<u64> = self.state.lock().segments.keys().rev().copied().collect();
        let listed: BTreeSet<u64> = self.disk.list()?.iter().filter_map(|name| segment_of(name)).collect();
        Ok(known.into_iter().filter(|segment| !listed.contains(segment) && self.is_missing(*segment)).collect())
    }

    pub(crate) fn is_missing(&self, segment: u64) -> bool {
        // A segment is missing if its file is gone but it is still in `segments`. Check the file first: compaction
        // removes a segment from `segments` before it deletes the file, so in this order a compacted segment is never
        // reported as missing.
        self.disk.open(&file_name(segment)).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
            && self.contains(segment)
    }

    /// Adds a segment whose file was just opened.
    pub(crate) fn add(&self, segment: u64, file: Arc<dyn DiskFile>) {
        self.state.lock().segments.entry(segment).or_default();
        self.keep(segment, file);
    }

    /// Removes a segment from the set and closes its cached file. Callers that still have a handle can continue to
    /// read.
    pub(crate) fn remove(&self, segment: u64) {
        let mut state = self.state.lock();
        let closed = state.close(segment);
        state.segments.remove(&segment);
        // Closing a removed file frees its disk space, which may take a while. So the lock is released first.
        drop(state);
        drop(closed);
    }

    /// The file of a segment. The caller can read the file for as long as needed, even if the segment is removed
    /// meanwhile.
    pub(crate) fn open(&self, segment: u64) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(file) = self.state.lock().touch(segment)? {
            return Ok(file);
        }
        let file = self.open_evicting(|| self.disk.open(&file_name(segment)))?;
        self.keep(segment, file.clone());
        Ok(file)
    }

    /// Creates the file for segment number `last + 1`. Fails if that would leave too few file descriptors for the index
    /// flush that follows the start of a new segment.
    pub(crate) fn create_after(&self, last: u64) -> io::Result<Arc<dyn DiskFile>> {
        let _spare = unless_missing(self.open_spare(last))?;
        self.open_evicting(|| self.disk.create(&file_name(last + 1)))
    }

    /// Reserves enough file descriptors for an index flush, by opening the file of `segment` several times. Dropping
    /// the result frees the descriptors for the index to use.
    pub(crate) fn open_spare(&self, segment: u64) -> io::Result<Vec<Arc<dyn DiskFile>>> {
        (0..SPARE_FILES).map(|_| self.open_evicting(|| self.disk.open(&file_name(segment)))).collect()
    }

    /// Opens a file. While too many files are open, closes cached ones and retries.
    fn open_evicting(&self, open: impl Fn() -> io::Result<Arc<dyn DiskFile>>) -> io::Result<Arc<dyn DiskFile>> {
        loop {
            match open() {
                Err(error) if are_too_many_open(&error) && self.close_oldest() => {}
                opened => return opened,
            }
        }
    }

    /// Closes the least recently used file. Returns false if no file was open.
    fn close_oldest(&self) -> bool {
        let closed = self.state.lock().close_oldest();
        closed.is_some()
    }

    fn keep(&self, segment: u64, file: Arc<dyn DiskFile>) {
        let mut state = self.state.lock();
        let mut closed = vec![state.close(segment)];
        state.keep(segment, file);
        while state.by_use.len() > self.open_max {
            closed.push(state.close_oldest());
        }
        drop(state);
        drop(closed);
    }
}

impl OpenFileCache {
    /// Returns the segment's file if it is open, and marks it as most recently used.
    fn touch(&mut self, segment: u64) -> io::Result<Option<Arc<dyn DiskFile>>> {
        let Some(open) = self.segments.get_mut(&segment).ok_or(io::ErrorKind::NotFound)? else { return Ok(None) };
        self.by_use.remove(&open.last_use);
        self.uses += 1;
        open.last_use = self.uses;
        self.by_use.insert(self.uses, segment);
        Ok(Some(open.file.clone()))
    }

    fn keep(&mut self, segment: u64, file: Arc<dyn DiskFile>) {
        // Cache the file only if the segment still exists: it may have been removed while the file was being opened.
        if let Some(slot) = self.segments.get_mut(&segment) {
            self.uses += 1;
            *slot = Some(OpenFile { file, last_use: self.uses });
            self.by_use.insert(self.uses, segment);
        }
    }

    fn close(&mut self, segment: u64) -> Option<Arc<dyn DiskFile>> {
        let open = self.segments.get_mut(&segment)?.take()?;
        self.by_use.remove(&open.last_use);
        Some(open.file)
    }

    fn close_oldest(&mut self) -> Option<Arc<dyn DiskFile>> {
        let segment = *self.by_use.first_key_value()?.1;
        self.close(segment)
    }
}

/// Converts the error for a missing file to `None`.
pub(crate) fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// The number of file descriptors needed for an index flush: as many files as the index's engine may open at once to
/// write a table file, plus a margin.
const SPARE_FILES: usize = 8;
