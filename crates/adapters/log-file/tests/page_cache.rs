//! Opening doesn't trust the page cache, which may hold a frame whose sync failed.
#![cfg(target_os = "linux")]

#[path = "../../../base/page-cache/tests/support/disk_reads.rs"]
mod disk_reads;

use blockraft_log::{Anchor, LogStore};
use blockraft_log_file::FileLog;
use blockraft_types::{ChainDigest, GroupId, Position};

#[test]
fn opening_reads_the_last_segment_from_the_disk() {
    let directory = disk_reads::directory();
    let mut log = FileLog::open(directory.path()).unwrap();
    let anchor = Anchor { position: Position::ZERO, chain: ChainDigest::from_bytes([7; 16]) };
    (0..100).for_each(|group| log.create_group(GroupId(group), anchor).unwrap());
    drop(log);
    let mut paths = std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path());
    let segment = paths.find(|path| path.extension().is_some_and(|extension| extension == "segment")).unwrap();
    disk_reads::assert_bypasses_cache(&segment, 8 << 10, || drop(FileLog::open(directory.path()).unwrap()));
}
