//! An external merge sort for block lists that don't fit in memory: runs are sorted in memory, and merged into a
//! temporary file.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::multihash::MULTIHASH_BYTES_MAX;
use serde::{Deserialize, Serialize};

/// A block and its location in a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct BlockEntry {
    pub(crate) name: Multihash,
    /// The pack's index in the inventory's pack list. For a block that is still to be copied, this is instead the log
    /// index at which it was added to the catalog.
    pub(crate) group: u64,
    pub(crate) offset: u32,
    pub(crate) length: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SortKey {
    Name,
    Location,
}

/// Collects block entries in any order, and sorts them using a temporary file.
pub(crate) struct EntrySorter {
    sort_key: SortKey,
    run: Vec<BlockEntry>,
    runs: BufWriter<File>,
    count: u64,
    bytes: u64,
}

/// A sorted list of block entries, stored in a temporary file.
#[derive(Clone, Debug)]
pub(crate) struct SortedEntries {
    file: Arc<File>,
    pub(crate) count: u64,
    /// The total size of all listed blocks.
    pub(crate) bytes: u64,
}

/// Reads a range of entries in order.
pub(crate) struct EntryCursor {
    entries: SortedEntries,
    /// The indexes of the entries that the cursor hasn't returned yet.
    left: Range<u64>,
    ahead: std::vec::IntoIter<BlockEntry>,
}

impl BlockEntry {
    pub(crate) fn end(&self) -> u64 {
        u64::from(self.offset) + u64::from(self.length)
    }

    fn write(&self, file: &mut impl Write) -> io::Result<()> {
        let mut record = [0; RECORD_BYTES];
        postcard::to_slice(self, &mut record).map_err(io::Error::other)?;
        file.write_all(&record)
    }
}

impl SortKey {
    /// Returns the leading part of the sort key of `entry`. Entries with equal ranks are then compared by their own
    /// ordering.
    const fn rank(self, entry: &BlockEntry) -> (u64, u32) {
        match self {
            Self::Name => (0, 0),
            Self::Location => (entry.group, entry.offset),
        }
    }
}

impl EntrySorter {
    pub(crate) fn new(sort_key: SortKey) -> io::Result<Self> {
        Ok(Self { sort_key, run: Vec::new(), runs: new_file()?, count: 0, bytes: 0 })
    }

    pub(crate) fn push(&mut self, entry: BlockEntry) -> io::Result<()> {
        self.run.push(entry);
        self.count += 1;
        self.bytes += u64::from(entry.length);
        if self.run.len() == RUN_ENTRIES { self.end_run() } else { Ok(()) }
    }

    pub(crate) fn finish(mut self) -> io::Result<SortedEntries> {
        self.end_run()?;
        let Self { sort_key, count, bytes, .. } = self;
        let runs = SortedEntries { file: Arc::new(self.runs.into_inner()?), count, bytes };
        let run = |first: u64| runs.range(first..count.min(first + RUN_ENTRIES as u64));
        let mut cursors: Vec<EntryCursor> = (0..count).step_by(RUN_ENTRIES).map(run).collect();
        let head =
            |run: usize, entry: Option<BlockEntry>| entry.map(|entry| Reverse((sort_key.rank(&entry), entry, run)));
        let mut heads = BinaryHeap::new();
        let mut merged = new_file()?;
        for (run, cursor) in cursors.iter_mut().enumerate() {
            heads.extend(head(run, cursor.next()?));
        }
        while let Some(Reverse((_, entry, run))) = heads.pop() {
            entry.write(&mut merged)?;
            heads.extend(head(run, cursors.get_mut(run).map_or(Ok(None), EntryCursor::next)?));
        }
        Ok(SortedEntries { file: Arc::new(merged.into_inner()?), count, bytes })
    }

    fn end_run(&mut self) -> io::Result<()> {
        self.run.sort_unstable_by(|one, other| (self.sort_key.rank(one), one).cmp(&(self.sort_key.rank(other), other)));
        self.run.drain(..).try_for_each(|entry| entry.write(&mut self.runs))
    }
}

impl SortedEntries {
    pub(crate) fn cursor(&self) -> EntryCursor {
        self.range(0..self.count)
    }

    /// Finds the entries of one block. The list must be sorted by multihash.
    pub(crate) fn find(&self, name: &Multihash) -> io::Result<Vec<BlockEntry>> {
        let mut first = 0;
        let mut end = self.count;
        while first < end {
            let middle = first.midpoint(end);
            match self.range(middle..middle + 1).next_if(|entry| entry.name < *name)? {
                Some(_) => first = middle + 1,
                None => end = middle,
            }
        }
        let named = |number| self.range(number..number + 1).next_if(|entry| entry.name == *name).transpose();
        (first..self.count).map_while(named).collect()
    }

    fn range(&self, left: Range<u64>) -> EntryCursor {
        EntryCursor { entries: self.clone(), left, ahead: Vec::new().into_iter() }
    }
}

impl EntryCursor {
    /// The index of the next entry in the list.
    pub(crate) const fn position(&self) -> u64 {
        self.left.start
    }

    pub(crate) fn next(&mut self) -> io::Result<Option<BlockEntry>> {
        self.next_if(|_| true)
    }

    pub(crate) fn next_if(&mut self, is_wanted: impl FnOnce(&BlockEntry) -> bool) -> io::Result<Option<BlockEntry>> {
        if self.ahead.len() == 0 && !self.left.is_empty() {
            let mut records = vec![0; (self.left.end - self.left.start).min(AHEAD_ENTRIES) as usize * RECORD_BYTES];
            self.entries.file.read_exact_at(&mut records, self.left.start * RECORD_BYTES as u64)?;
            let entries: Result<Vec<BlockEntry>, _> = records.chunks(RECORD_BYTES).map(postcard::from_bytes).collect();
            self.ahead = entries.map_err(io::Error::other)?.into_iter();
        }
        if !self.ahead.as_slice().first().is_some_and(is_wanted) {
            return Ok(None);
        }
        self.left.start += 1;
        Ok(self.ahead.next())
    }

    /// Advances to the block with multihash `name`, and returns its first entry, if any. The list must be sorted by
    /// multihash.
    pub(crate) fn seek(&mut self, name: &Multihash) -> io::Result<Option<BlockEntry>> {
        while self.next_if(|entry| entry.name < *name)?.is_some() {}
        self.next_if(|entry| entry.name == *name)
    }

    /// Splits the entries into batches. `joins` decides whether the next entry is added to a non-empty batch.
    pub(crate) fn batches(
        mut self,
        joins: fn(&[BlockEntry], &BlockEntry) -> bool,
    ) -> impl Iterator<Item = io::Result<Vec<BlockEntry>>> + use<> {
        let mut next = move || {
            let mut batch = Vec::new();
            while let Some(entry) = self.next_if(|entry| batch.is_empty() || joins(&batch, entry))? {
                batch.push(entry);
            }
            Ok(Some(batch).filter(|batch| !batch.is_empty()))
        };
        std::iter::from_fn(move || next().transpose())
    }
}

fn new_file() -> io::Result<BufWriter<File>> {
    Ok(BufWriter::with_capacity(256 << 10, tempfile::tempfile()?))
}

/// The maximum encoded size of an entry: a length-prefixed multihash and three varints.
const RECORD_BYTES: usize = 1 + MULTIHASH_BYTES_MAX + 10 + 5 + 5;

/// The maximum number of entries that are sorted in memory at once. Small in tests, so that they merge many runs.
const RUN_ENTRIES: usize = if cfg!(test) { 7 } else { 1 << 17 };

const AHEAD_ENTRIES: u64 = if cfg!(test) { 3 } else { 256 };
