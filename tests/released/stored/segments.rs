//! The segment stores of all releases, opened by the library, which replaces their RocksDB index.

use std::fs;
use std::path::{Path, PathBuf};

use blockraft_blocks::{BlockStore, Lookup, Multihash};
use blockraft_blocks_segment::{Options, SegmentStore};
use futures::executor::block_on;

use crate::stored::archive::unpacked;

#[test]
fn every_segment_store_opens_without_rocksdb() {
    for commit in ["868a06d", "da2c7b6", "4f7a993", "5d76c4c", "6716dd11", "2b6153d4", "eb1c6fc1", "fb72db49"] {
        let directory = unpacked(commit);
        let stores = stores_below(directory.path());
        assert!(stores.len() >= 3, "{commit}");
        for path in stores {
            let rebuilt = intact_blocks(&path);
            assert!(!rebuilt.is_empty(), "{}", path.display());
            assert_eq!(intact_blocks(&path), rebuilt, "{}", path.display());
        }
    }
}

/// Lists the store's blocks, and checks that each can be read.
fn intact_blocks(path: &Path) -> Vec<Multihash> {
    let store = SegmentStore::open_existing(path, Options::default()).unwrap();
    let report = store.recovered();
    assert!(report.damaged.is_empty() && report.gaps.is_empty() && report.lost_segments.is_empty(), "{report:?}");
    let mut names = Vec::new();
    loop {
        let page = block_on(store.list(names.last().copied(), 1_000)).unwrap();
        if page.entries.is_empty() {
            break;
        }
        names.extend(page.entries.iter().map(|entry| entry.multihash));
    }
    assert!(block_on(store.get_many(&names)).unwrap().iter().all(|lookup| matches!(lookup, Lookup::Present(_))));
    assert_eq!(store.status().blocks, names.len() as u64);
    block_on(store.close()).unwrap();
    names
}

fn stores_below(directory: &Path) -> Vec<PathBuf> {
    if directory.join("index/CURRENT").try_exists().unwrap() {
        return vec![directory.to_owned()];
    }
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    entries.filter(|entry| entry.file_type().unwrap().is_dir()).flat_map(|entry| stores_below(&entry.path())).collect()
}
