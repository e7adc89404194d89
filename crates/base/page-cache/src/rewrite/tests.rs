//! Tests on a model of the page cache after a failed sync.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroU64;

use crate::cached_file::CachedFile;
use crate::rewrite::{CHUNK_BYTES, PAGE_BYTES, rewrite_and_evict};

#[test]
fn pages_whose_sync_failed_become_durable_and_no_others_are_written() {
    for lost in [Some(0), None] {
        let file = Model::after_failed_sync(lost);
        rewrite_and_evict(&file, 0..FILE_BYTES).unwrap();
        assert!(file.cache.borrow().is_empty());
        assert_eq!(FAILED.map(|page| file.page(page)), [Some(NEW); 3]);
        assert_eq!(*file.written.borrow(), FAILED);
    }
}

#[test]
fn failed_pages_outside_the_range_no_longer_read_back() {
    for lost in [Some(0), None] {
        let file = Model::after_failed_sync(lost);
        assert_eq!(FAILED.map(|page| file.page(page)), [Some(NEW); 3]);
        rewrite_and_evict(&file, CHUNK_BYTES + 100..CHUNK_BYTES + PAGE_BYTES).unwrap();
        assert_eq!(FAILED.map(|page| file.page(page)), [lost, Some(NEW), lost]);
    }
}

#[test]
fn an_unreadable_page_is_left_alone() {
    let file = Model::after_failed_sync(None);
    file.disk.borrow_mut().insert(2, None);
    rewrite_and_evict(&file, 0..FILE_BYTES).unwrap();
    assert_eq!(file.page(2), None);
    assert_eq!(*file.written.borrow(), FAILED);
}

#[test]
fn a_start_while_the_disk_still_fails_is_refused_and_the_next_one_succeeds() {
    let file = Model::after_failed_sync(None);
    file.fails.set(true);
    assert!(rewrite_and_evict(&file, 0..FILE_BYTES).is_err());
    file.fails.set(false);
    rewrite_and_evict(&file, 0..FILE_BYTES).unwrap();
    assert_eq!(FAILED.map(|page| file.page(page)), [Some(NEW); 3]);
}

/// A file whose pages each repeat one byte. The maps are by page number.
#[derive(Default)]
struct Model {
    /// `None` is unreadable. A page without an entry is in a hole.
    disk: RefCell<BTreeMap<u64, Option<u8>>>,
    cache: RefCell<BTreeMap<u64, u8>>,
    dirty: RefCell<BTreeSet<u64>>,
    written: RefCell<Vec<u64>>,
    fails: Cell<bool>,
}

impl Model {
    /// The [`FAILED`] pages are cached and clean, while the disk has `lost` in their place.
    fn after_failed_sync(lost: Option<u8>) -> Self {
        let file = Self::default();
        for page in FAILED {
            file.disk.borrow_mut().extend([(page - 1, Some(OLD)), (page, lost)]);
            file.cache.borrow_mut().insert(page, NEW);
        }
        file
    }

    fn page(&self, page: u64) -> Option<u8> {
        let stored = self.disk.borrow().get(&page).copied().unwrap_or(Some(0));
        self.cache.borrow().get(&page).copied().or(stored)
    }
}

impl CachedFile for Model {
    fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        assert!(offset.is_multiple_of(PAGE_BYTES) && offset + buffer.len() as u64 <= FILE_BYTES);
        for (page, bytes) in (offset / PAGE_BYTES..).zip(buffer.chunks_mut(PAGE_BYTES as usize)) {
            bytes.fill(self.page(page).ok_or(io::ErrorKind::Other)?);
        }
        Ok(())
    }

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let page = offset / PAGE_BYTES;
        assert!(!self.cache.borrow().contains_key(&page), "without an eviction, the extent may stay unwritten");
        self.cache.borrow_mut().insert(page, bytes[0]);
        self.dirty.borrow_mut().insert(page);
        self.written.borrow_mut().push(page);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let dirty = self.dirty.take();
        if self.fails.get() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.disk.borrow_mut().extend(dirty.into_iter().map(|page| (page, Some(self.cache.borrow()[&page]))));
        Ok(())
    }

    fn evict(&self, offset: u64, length: Option<NonZeroU64>) -> io::Result<()> {
        let range = offset..length.map_or(u64::MAX, |length| offset + length.get());
        let is_kept = |page: &u64| self.dirty.borrow().contains(page) || !range.contains(&(page * PAGE_BYTES));
        self.cache.borrow_mut().retain(|page, _| is_kept(page));
        Ok(())
    }

    fn next_data(&self, offset: u64) -> Option<u64> {
        self.disk.borrow().range(offset / PAGE_BYTES..).next().map(|(page, _)| offset.max(page * PAGE_BYTES))
    }
}

const OLD: u8 = 1;
const NEW: u8 = 2;
/// The last page is incomplete.
const FILE_BYTES: u64 = 3 * CHUNK_BYTES + PAGE_BYTES + 100;
/// A page within a chunk, the first page of a chunk, and the last page of the file, which follows a hole.
const FAILED: [u64; 3] = [1, CHUNK_BYTES / PAGE_BYTES, FILE_BYTES / PAGE_BYTES];
