//! Opening doesn't trust the page cache, which may hold a watermark whose sync failed.
#![cfg(target_os = "linux")]

#[path = "../../../base/page-cache/tests/support/disk_reads.rs"]
mod disk_reads;

use blockraft_log::{Anchor, LogStore};
use blockraft_log_rocksdb::RocksLog;
use blockraft_types::{ChainDigest, GroupId, Position};

#[test]
fn opening_reads_both_slots_of_the_watermark_from_the_disk() {
    let directory = disk_reads::directory();
    RocksLog::format(directory.path()).unwrap();
    let open = || RocksLog::open(directory.path()).unwrap();
    let anchor = Anchor { position: Position::ZERO, chain: ChainDigest::from_bytes([7; 16]) };
    open().create_group(GroupId(0), anchor).unwrap();
    disk_reads::assert_bypasses_cache(&directory.path().join("watermark-00000000"), 8 << 10, || drop(open()));
}
