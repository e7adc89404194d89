//! Opening doesn't trust the page cache, which may hold a record whose sync failed.
#![cfg(target_os = "linux")]

#[path = "../../../base/page-cache/tests/support/disk_reads.rs"]
mod disk_reads;

use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_blocks_segment::{Options, SegmentStore};
use futures::executor::block_on;

#[test]
fn opening_reads_the_last_segment_from_the_disk() {
    let directory = disk_reads::directory();
    let open = || SegmentStore::open(directory.path(), Options::default()).unwrap();
    let store = open();
    let blocks = (0..64).map(|byte| Block::hash(HashCode::Blake3, vec![byte; 1000]));
    for block in blocks {
        block_on(store.put(block)).unwrap();
    }
    block_on(store.close()).unwrap();
    drop(store);
    let segment = directory.path().join("0000000000000001.segment");
    disk_reads::assert_bypasses_cache(&segment, 64_000, || block_on(open().close()).unwrap());
}
