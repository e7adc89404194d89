//! Stores that another index engine has run. The server's tests cover the real RocksDB.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, Lookup, Multihash};
use blockraft_platform::FailureKind;
use futures::executor::block_on;

use super::{block, small};
use crate::active::file_name;
use crate::table::engine::IndexEngine;
use crate::{DirectoryDisk, MemoryTable, OpenError, OpenFileLimits, Options, SegmentStore};

#[test]
fn a_store_is_right_after_any_sequence_of_engines() {
    let engines = [with_lsm, with_rocksdb, with_last_release];
    for sequence in [[0, 1, 0], [0, 2, 0], [0, 2, 1], [2, 0, 2], [1, 0, 1]] {
        let directory = tempfile::tempdir().unwrap();
        let mut live = 0..0;
        for engine in sequence {
            let store = engines[engine](directory.path());
            assert_eq!(stored(&store), Vec::from_iter(live.clone()), "{sequence:?}");
            live = replace(&store, live.end);
        }
    }
}

/// The control: without the other engine's files, the stale index is trusted.
#[test]
fn a_stale_index_lists_deleted_blocks() {
    let directory = with_stale_index();
    fs::remove_file(directory.path().join("index/CURRENT")).unwrap();
    assert_ne!(stored(&with_lsm(directory.path())), Vec::from_iter(40..80));
}

#[test]
fn an_interrupted_switch_is_finished_by_the_next_start() {
    for removed in [&[][..], &["CURRENT"], &["lsm"], &["CURRENT", "lsm"]] {
        let directory = with_stale_index();
        let marker = directory.path().join("index.damaged");
        fs::write(&marker, "").unwrap();
        for path in removed.iter().map(|name| directory.path().join("index").join(name)) {
            fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        }
        assert_eq!(stored(&with_lsm(directory.path())), Vec::from_iter(40..80), "{removed:?}");
        assert!(!marker.try_exists().unwrap());
    }
}

#[cfg(unix)]
#[test]
fn nothing_is_removed_without_the_marker() {
    let directory = with_stale_index();
    std::os::unix::fs::symlink("absent/marker", directory.path().join("index.damaged")).unwrap();
    assert!(matches!(SegmentStore::open(directory.path(), small()), Err(OpenError::Failed { .. })));
    assert_eq!(index_entries(directory.path()), ["CURRENT", "lsm"]);
}

#[test]
fn a_refused_call_keeps_the_index_of_the_other_engine() {
    let directory = with_stale_index();
    SegmentStore::open(directory.path(), Options { segment_records_max: 0, ..small() }).unwrap_err();
    let _running = with_last_release(directory.path());
    assert!(matches!(SegmentStore::open(directory.path(), small()), Err(OpenError::Locked { .. })));
    assert_eq!(index_entries(directory.path()), ["CURRENT", "lsm"]);
}

#[test]
fn a_switch_happens_once_and_keeps_the_files_of_the_system() {
    let directory = with_stale_index();
    let path = directory.path();
    fs::create_dir(path.join("index/lost+found")).unwrap();
    fs::write(path.join("index/.DS_Store"), "").unwrap();
    block_on(with_lsm(path).close()).unwrap();
    assert_eq!(with_lsm(path).recovered().replayed_records, 0);
    assert_eq!(index_entries(path), [".DS_Store", "lost+found", "lsm"]);
    with_rocksdb(path);
    assert_eq!(index_entries(path), [".DS_Store", "CURRENT", "lost+found"]);
}

#[test]
fn a_segment_that_is_missing_during_a_switch_is_indexed_when_it_returns() {
    let directory = tempfile::tempdir().unwrap();
    replace(&with_last_release(directory.path()), 0);
    let segment = directory.path().join(file_name(1));
    let away = directory.path().join("away");
    fs::rename(&segment, &away).unwrap();
    let store = with_lsm(directory.path());
    assert_eq!(block_on(store.get(*block(0).multihash())).unwrap(), Lookup::Absent);
    block_on(store.close()).unwrap();
    fs::rename(&away, &segment).unwrap();
    assert_eq!(stored(&with_lsm(directory.path())), Vec::from_iter(0..40));
}

/// A store with the blocks 40 to 79, whose LSM index still has the blocks 0 to 39.
fn with_stale_index() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    replace(&with_lsm(directory.path()), 0);
    replace(&with_last_release(directory.path()), 40);
    directory
}

fn with_lsm(path: &Path) -> SegmentStore {
    SegmentStore::open(path, small()).unwrap()
}

fn with_rocksdb(path: &Path) -> SegmentStore {
    let engine = IndexEngine::rocksdb(|index, _| Ok(Arc::new(mock_rocksdb(index))), |_| FailureKind::Other);
    SegmentStore::open_with_engine(path, small(), OpenFileLimits::default(), engine).unwrap()
}

/// Release 0.7.0 knows nothing of `index/lsm`.
fn with_last_release(path: &Path) -> SegmentStore {
    let disk = Arc::new(DirectoryDisk::open(path).unwrap());
    SegmentStore::open_on(disk, Arc::new(mock_rocksdb(&path.join("index"))), small()).unwrap()
}

fn mock_rocksdb(index: &Path) -> MemoryTable {
    fs::create_dir_all(index).unwrap();
    fs::write(index.join("CURRENT"), "").unwrap();
    MemoryTable::new()
}

/// Deletes all blocks, compacts their records and tombstones away, puts 40 blocks from `first` on, and closes the store.
fn replace(store: &SegmentStore, first: u64) -> core::ops::Range<u64> {
    let deleted: Vec<Multihash> = (0..first).map(|n| *block(n).multihash()).collect();
    let live = first..first + 40;
    let blocks: Vec<Block> = live.clone().map(block).collect();
    block_on(store.delete_many(&deleted)).unwrap();
    block_on(store.reclaim()).unwrap();
    block_on(store.put_many(&blocks)).unwrap();
    block_on(store.close()).unwrap();
    live
}

/// The blocks that aren't absent. Checks that none is wrong, and that the store counts them.
fn stored(store: &SegmentStore) -> Vec<u64> {
    let is_stored = |n: &u64| match block_on(store.get(*block(*n).multihash())).unwrap() {
        Lookup::Present(found) => {
            assert_eq!(found, block(*n));
            true
        }
        other => other != Lookup::Absent,
    };
    let stored = Vec::from_iter((0..120).filter(is_stored));
    assert_eq!(store.status().blocks, stored.len() as u64);
    stored
}

fn index_entries(store: &Path) -> Vec<String> {
    let entries = fs::read_dir(store.join("index")).unwrap();
    let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}
