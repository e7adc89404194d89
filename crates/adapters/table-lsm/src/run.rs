//! A sorted run: slices of files that together have each key at most once.
//!
//! Lists of runs are ordered from the oldest to the newest. The newest entry of a key hides the others.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::block::BlockCursor;
use crate::file::{BuiltFile, Caching, SortedFile};
use crate::filter::KeyHash;
use crate::keys::KeyRangeSet;

/// Slices in key order that don't overlap.
#[derive(Clone, Default)]
pub(crate) struct Run(Arc<[FileSlice]>);

impl Run {
    pub(crate) fn slices(&self) -> &[FileSlice] {
        &self.0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each file once, even if it has several slices.
    pub(crate) fn files(&self) -> impl Iterator<Item = &SortedFile> {
        self.0.chunk_by(|one, other| Arc::ptr_eq(&one.file, &other.file)).map(|slices| &*slices[0].file)
    }

    /// The size of the blocks that the slices overlap.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(FileSlice::bytes).sum()
    }

    /// The size of all blocks of the files, including those outside the slices.
    pub(crate) fn file_bytes(&self) -> usize {
        self.files().map(|file| file.index.blocks.bytes()).sum()
    }

    /// The slices that end after `key`.
    pub(crate) fn slices_from(&self, key: &[u8]) -> &[FileSlice] {
        &self.0[self.0.partition_point(|slice| &slice.end[..] <= key)..]
    }

    /// The only file that may have an entry for `key`. Reads nothing from the disk.
    pub(crate) fn file_for(&self, key: &[u8], hash: KeyHash) -> Option<&SortedFile> {
        let slice = self.slices_from(key).first()?;
        (slice.file.index.filter.may_contain(hash) && &slice.first[..] <= key).then_some(&*slice.file)
    }

    pub(crate) fn overlaps(&self, ranges: &KeyRangeSet) -> bool {
        !ranges.is_empty() && self.0.iter().any(|slice| ranges.overlapping(&slice.first, &slice.end).next().is_some())
    }

    /// The run without the keys in `ranges`. Only the bounds of slices change, so no file is read or written.
    pub(crate) fn without(&self, ranges: &KeyRangeSet) -> Self {
        if !self.overlaps(ranges) {
            return self.clone();
        }
        let mut slices = Vec::new();
        for slice in self.slices() {
            let mut first = &slice.first;
            for (gap_first, gap_end) in ranges.overlapping(&slice.first, &slice.end).chain([(&slice.end, &slice.end)]) {
                if first < gap_first {
                    slices.push(FileSlice {
                        file: Arc::clone(&slice.file),
                        first: first.clone(),
                        end: gap_first.clone(),
                    });
                }
                first = gap_end;
            }
        }
        Self(slices.into())
    }
}

impl FromIterator<FileSlice> for Run {
    fn from_iter<I: IntoIterator<Item = FileSlice>>(slices: I) -> Self {
        Self(slices.into_iter().collect())
    }
}

/// The entries of a file from `first` to the exclusive `end`, which is greater than `first`.
#[derive(Clone)]
pub(crate) struct FileSlice {
    pub(crate) file: Arc<SortedFile>,
    pub(crate) first: Bytes,
    pub(crate) end: Bytes,
}

impl FileSlice {
    pub(crate) fn in_memory(file: BuiltFile) -> Self {
        Self { first: file.first.clone(), end: file.end.clone(), file: Arc::new(file.keep_in_memory()) }
    }

    fn bytes(&self) -> usize {
        let blocks = &self.file.index.blocks;
        blocks.position(blocks.find(&self.end)).end - blocks.position(blocks.find(&self.first)).start
    }
}

/// The value of `key` in `runs`.
pub(crate) fn get(runs: &[Run], key: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let hash = KeyHash::of(key);
    for file in runs.iter().rev().filter_map(|run| run.file_for(key, hash)) {
        let block = file.block(file.index.blocks.find(key), Caching::Use)?;
        if let Some(entry) = BlockCursor::seek(block, key)?.filter(|entry| entry.key() == key) {
            return Ok(entry.value().map(<[u8]>::to_vec));
        }
    }
    Ok(None)
}

/// Whether `runs` may have an entry for `key`. Reads nothing from the disk.
pub(crate) fn may_contain(runs: &[Run], key: &[u8]) -> bool {
    let hash = KeyHash::of(key);
    runs.iter().any(|run| run.file_for(key, hash).is_some())
}

/// The size of the blocks of `runs` that may have an entry for `key`. Reads nothing from the disk.
pub(crate) fn candidate_bytes(runs: &[Run], key: &[u8]) -> usize {
    let hash = KeyHash::of(key);
    let files = runs.iter().filter_map(|run| run.file_for(key, hash));
    files.map(|file| file.index.blocks.position(file.index.blocks.find(key)).len()).sum()
}

/// The number of entries in the files of `runs`, including tombstones and hidden entries.
pub(crate) fn count_entries(runs: &[Run]) -> usize {
    runs.iter().flat_map(Run::files).map(|file| file.index.entries).sum()
}
