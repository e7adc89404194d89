//! Keeps the page cache from hiding a write that failed before the store was opened.
//!
//! After a failed write, Linux keeps the pages and marks them as clean. The file then reads back intact and the next sync
//! succeeds, although the disk lacks the bytes. A marker file couldn't record this, since writing it may fail too. So every
//! file from before the open is suspect until it has been read from the disk. Later failures make a flush fail.

use std::collections::HashSet;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::time::SystemTime;

use blockraft_blocks::kubo_layout::sharding::BlockPaths;
use parking_lot::Mutex;

#[derive(Debug)]
pub(crate) struct PageCache {
    opened: SystemTime,
    /// Hashes of the paths already evicted from the page cache. Dropping an entry is safe, and only costs another read
    /// from the disk.
    evicted: Mutex<HashSet<u64>>,
    hasher: RandomState,
}

impl PageCache {
    pub(crate) fn new() -> Self {
        Self { opened: SystemTime::now(), evicted: Mutex::default(), hasher: RandomState::new() }
    }

    /// Whether a file with the modification time `modified` may have been written before the store was opened. That
    /// includes times in the future, which mean that the clock was set back.
    pub(crate) fn is_inherited(&self, modified: SystemTime) -> bool {
        modified <= self.opened || SystemTime::now() < modified
    }

    /// Evicts a file's clean pages from the page cache, unless that was done before. Returns whether they are known to
    /// have been evicted.
    ///
    /// Dirty pages stay cached. If they can't be written, the next flush fails.
    pub(crate) fn evict_once(&self, paths: &BlockPaths, file: &File) -> bool {
        if self.was_evicted(paths) {
            return true;
        }
        if !evict(file) {
            return false;
        }
        let mut evicted = self.evicted.lock();
        if evicted.len() >= EVICTED_MAX {
            evicted.clear();
        }
        evicted.insert(self.hasher.hash_one(&paths.file));
        true
    }

    pub(crate) fn was_evicted(&self, paths: &BlockPaths) -> bool {
        let hash = self.hasher.hash_one(&paths.file);
        self.evicted.lock().contains(&hash)
    }
}

#[cfg(target_os = "linux")]
fn evict(file: &File) -> bool {
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed).is_ok()
}

#[cfg(not(target_os = "linux"))]
const fn evict(_: &File) -> bool {
    false
}

/// The maximum number of entries in `PageCache::evicted`, which keeps that set below 5 MB.
const EVICTED_MAX: usize = 450_000;
