//! The block index in RocksDB: its damage, and switches to and from the library's engine.

use std::fs;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, Multihash};
use blockraft_blocks_segment::{OpenFileLimits, Options, SegmentStore};
use tempfile::TempDir;

use super::{MissingSegments, open_segments};

#[tokio::test]
async fn a_running_store_rebuilds_a_damaged_index() {
    let directory = filled().await;
    flip(&index_file(&directory, ".sst"), 50);
    let store = with_rocksdb(directory.path());
    assert_eq!(store.recovered().replayed_records, 0, "the opening met the damage");
    assert_has_blocks_from(&store, 100).await;
    store.close().await.unwrap();
    assert_eq!(with_rocksdb(directory.path()).recovered().replayed_records, 0, "the rebuilt index wasn't kept");
}

#[tokio::test]
async fn a_store_opens_with_any_file_of_its_index_flipped_cut_or_removed() {
    let damages: [fn(&Path); 4] = [
        |path| flip(path, 1),
        |path| flip(path, 95),
        |path| fs::File::options().write(true).open(path).unwrap().set_len(10).unwrap(),
        |path| fs::remove_file(path).unwrap(),
    ];
    for part in [".sst", "MANIFEST", "CURRENT"] {
        for damage in damages {
            let directory = filled().await;
            damage(&index_file(&directory, part));
            assert_has_blocks_from(&with_rocksdb(directory.path()), 100).await;
        }
    }
}

#[tokio::test]
async fn the_node_and_the_library_open_a_store_in_turn() {
    let directory = filled().await;
    let engines: [fn(&Path) -> SegmentStore; 4] = [with_lsm, with_rocksdb, with_lsm, with_rocksdb];
    for (first, open) in (100..).step_by(100).zip(engines) {
        let store = open(directory.path());
        assert_has_blocks_from(&store, first).await;
        let has = |name: &str| directory.path().join("index").join(name).try_exists().unwrap();
        assert_ne!(has("CURRENT"), has("lsm"));
        store.delete_many(&names()[first..first + 100]).await.unwrap();
        store.reclaim().await.unwrap();
        store.close().await.unwrap();
    }
}

fn with_rocksdb(path: &Path) -> SegmentStore {
    open_segments(path, options(), OpenFileLimits::default(), MissingSegments::Create).unwrap()
}

fn with_lsm(path: &Path) -> SegmentStore {
    SegmentStore::open_existing(path, options()).unwrap()
}

fn options() -> Options {
    Options { reserve_bytes: 0, extent_bytes: 4 << 10, ..Options::default() }
}

fn blocks() -> Vec<Block> {
    (0..600u32).map(|n| Block::hash(HashCode::Blake3, n.to_le_bytes().to_vec())).collect()
}

fn names() -> Vec<Multihash> {
    blocks().iter().map(|block| *block.multihash()).collect()
}

/// A closed store of 600 blocks, with the first 100 deleted.
async fn filled() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let store = with_rocksdb(directory.path());
    store.put_many(&blocks()).await.unwrap();
    store.delete_many(&names()[..100]).await.unwrap();
    store.close().await.unwrap();
    directory
}

fn index_file(directory: &TempDir, part: &str) -> PathBuf {
    let files = fs::read_dir(directory.path().join("index")).unwrap().map(Result::unwrap);
    files.filter(|file| file.file_name().to_string_lossy().contains(part)).map(|file| file.path()).max().unwrap()
}

fn flip(path: &Path, percent: usize) {
    let mut bytes = fs::read(path).unwrap();
    let at = bytes.len() * percent / 100;
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

async fn assert_has_blocks_from(store: &SegmentStore, first: usize) {
    let mut expected: Vec<Lookup> = blocks().into_iter().map(Lookup::Present).collect();
    expected[..first].fill(Lookup::Absent);
    assert!(store.get_many(&names()).await.unwrap() == expected);
    assert_eq!((store.status().blocks, store.status().poisoned_by), (600 - first as u64, None));
}
