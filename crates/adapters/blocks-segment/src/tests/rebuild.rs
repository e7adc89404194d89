//! Damage in the files of the index, which no caller notices.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, DeleteOutcome, HashCode, Lookup, Multihash, VouchedStore, WriteError};
use blockraft_table::{Change, Table, WriteBatch};
use blockraft_table_lsm::LsmTable;
use futures::executor::block_on;
use tempfile::TempDir;

use super::unread::{fail, heal};
use crate::active::file_name;
use crate::format::segment::RECORDS_FROM;
use crate::rebuilder::IndexRebuilder;
use crate::table::directory::IndexDirectory;
use crate::table::engine::IndexEngine;
use crate::{Disk, MemoryDisk, OpenFileLimits, Options, SegmentStore};

fn open(directory: &TempDir) -> SegmentStore {
    let options = Options { reserve_bytes: 0, extent_bytes: 4 << 10, ..Options::default() };
    SegmentStore::open(directory.path(), options).unwrap()
}

fn blocks() -> Vec<Block> {
    (0..600u32).map(|n| Block::hash(HashCode::Blake3, n.to_le_bytes().to_vec())).collect()
}

fn names() -> Vec<Multihash> {
    blocks().iter().map(|block| *block.multihash()).collect()
}

/// A closed store of 600 blocks, with the first 100 deleted.
fn filled() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory);
    block_on(store.put_many(&blocks())).unwrap();
    block_on(store.delete_many(&names()[..100])).unwrap();
    block_on(store.close()).unwrap();
    directory
}

fn index_file(directory: &TempDir, part: &str) -> PathBuf {
    let files = fs::read_dir(directory.path().join("index/lsm")).unwrap().map(Result::unwrap);
    files.filter(|file| file.file_name().to_string_lossy().contains(part)).map(|file| file.path()).max().unwrap()
}

fn flip(path: &Path, percent: usize) {
    let mut bytes = fs::read(path).unwrap();
    let at = bytes.len() * percent / 100;
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

fn assert_whole(store: &SegmentStore) {
    let mut expected: Vec<Lookup> = blocks().into_iter().map(Lookup::Present).collect();
    expected[..100].fill(Lookup::Absent);
    assert!(block_on(store.get_many(&names())).unwrap() == expected);
    assert_eq!((store.status().blocks, store.status().poisoned_by), (500, None));
}

#[test]
fn any_call_that_meets_damage_in_the_index_succeeds_after_a_rebuild() {
    let calls: [fn(&SegmentStore); 9] = [
        assert_whole,
        |store| std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(|| assert_whole(store))))),
        |store| assert_eq!(block_on(store.stat_many(&names())).unwrap().iter().flatten().count(), 500),
        |store| assert_eq!(block_on(store.list(None, 1_000)).unwrap().entries.len(), 500),
        |store| assert!(names()[100..].iter().all(|name| block_on(store.is_intact(*name)).unwrap())),
        |store| assert!(names()[100..].iter().all(|name| block_on(store.get_vouched(*name)).unwrap().is_some())),
        |store| drop(block_on(store.put_many(&blocks()[100..])).unwrap()),
        |store| block_on(store.reclaim()).unwrap(),
        |store| {
            assert_eq!(block_on(store.delete_many(&names()[100..])).unwrap(), [DeleteOutcome::Deleted; 500]);
            block_on(store.put_many(&blocks()[100..])).unwrap();
        },
    ];
    for call in calls {
        let directory = filled();
        flip(&index_file(&directory, ".sst"), 50);
        let store = open(&directory);
        assert_eq!(store.recovered().replayed_records, 0, "the opening met the damage");
        call(&store);
        assert_whole(&store);
        block_on(store.close()).unwrap();
        assert_eq!(open(&directory).recovered().replayed_records, 0, "the rebuilt index wasn't kept");
    }
}

#[test]
fn the_bound_on_the_files_outlasts_a_rebuild() {
    let directory = filled();
    flip(&index_file(&directory, ".sst"), 50);
    let store = open(&directory);
    store.size_limit_bytes(Some(2 << 20)).unwrap();
    assert_whole(&store);
    let refusal = block_on(store.put(Block::hash(HashCode::Blake3, vec![0; 2 << 20])));
    assert!(matches!(refusal, Err(WriteError::Full { .. })), "{refusal:?}");
}

#[test]
fn a_store_opens_whole_with_any_file_of_its_index_flipped_cut_or_removed() {
    let damages: [fn(&Path); 4] = [
        |path| flip(path, 1),
        |path| flip(path, 95),
        |path| fs::File::options().write(true).open(path).unwrap().set_len(10).unwrap(),
        |path| fs::remove_file(path).unwrap(),
    ];
    for part in [".sst", "manifest"] {
        for damage in damages {
            let directory = filled();
            damage(&index_file(&directory, part));
            assert_whole(&open(&directory));
        }
    }
}

#[test]
fn no_rebuild_revives_a_store_whose_disk_has_failed() {
    let directory = tempfile::tempdir().unwrap();
    let disk = MemoryDisk::new(1);
    let open = || run(&disk, &directory, Options::default());
    block_on(open().put_many(&blocks())).unwrap();
    flip(&index_file(&directory, ".sst"), 50);
    let store = open();
    // The first step reserves an extent.
    disk.fail_after(1);
    block_on(store.put(super::block(1))).unwrap_err();
    block_on(store.stat_many(&names())).unwrap_err();
    block_on(store.put(super::block(1))).unwrap_err();
    drop(store);
    assert_eq!(block_on(open().stat_many(&names())).unwrap().iter().flatten().count(), 600);
}

fn run(disk: &MemoryDisk, directory: &TempDir, options: Options) -> SegmentStore {
    let index = IndexDirectory::of_store(directory.path(), IndexEngine::LSM);
    let rebuilder = IndexRebuilder::new(Arc::new(disk.clone()), index, options, OpenFileLimits::default());
    SegmentStore::run(rebuilder.open().unwrap(), Some(rebuilder)).unwrap()
}

fn open_on(disk: &MemoryDisk, directory: &TempDir) -> SegmentStore {
    run(disk, directory, Options { segment_records_max: 250, ..super::small() })
}

/// A running store of three segments, with damage in its index that no call has met.
fn about_to_rebuild() -> (MemoryDisk, TempDir, SegmentStore) {
    let directory = tempfile::tempdir().unwrap();
    let disk = MemoryDisk::new(1);
    block_on(open_on(&disk, &directory).put_many(&blocks())).unwrap();
    flip(&index_file(&directory, ".sst"), 50);
    let store = open_on(&disk, &directory);
    assert_eq!(store.recovered().replayed_records, 0, "the opening met the damage");
    (disk, directory, store)
}

#[test]
fn a_rebuild_takes_no_damage_in_the_last_batch_for_a_torn_tail() {
    let (disk, _directory, store) = about_to_rebuild();
    let bytes = disk.bytes_of(&file_name(3)).unwrap();
    let at = bytes.windows(4).rposition(|window| window == 599u32.to_le_bytes()).unwrap();
    assert!(disk.flip_bit(&file_name(3), at as u64, 0));
    assert_eq!(block_on(store.get_many(&names())).unwrap()[599], Lookup::Damaged);
}

#[test]
fn a_running_store_refuses_an_index_that_lacks_records() {
    for segment in [1, 3] {
        for unreadable in [None, Some(0), Some(RECORDS_FROM)] {
            let (disk, directory, store) = about_to_rebuild();
            let bytes = disk.bytes_of(&file_name(segment)).unwrap();
            match unreadable {
                Some(offset) => fail(&disk, segment, offset, u64::MAX),
                None => disk.remove(&file_name(segment)).unwrap(),
            }
            assert!(block_on(store.stat_many(&names())).is_err(), "segment {segment}, byte {unreadable:?}");
            assert!(store.status().poisoned_by.is_some());
            drop(store);
            match unreadable {
                Some(_) => heal(&disk, segment),
                None => disk.set_file(&file_name(segment), bytes),
            }
            assert_eq!(block_on(open_on(&disk, &directory).stat_many(&names())).unwrap().iter().flatten().count(), 600);
        }
    }
}

#[test]
fn an_undecodable_row_causes_a_rebuild() {
    for key in [[b"m", names()[200].as_bytes()].concat(), b"u".to_vec()] {
        let directory = filled();
        let table = LsmTable::open_existing(directory.path().join("index/lsm")).unwrap();
        table.write(WriteBatch { changes: vec![Change::Set { key, value: b"no row".to_vec() }] }).unwrap();
        table.flush().unwrap();
        drop(table);
        assert_whole(&open(&directory));
    }
}
