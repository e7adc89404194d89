//! Opening doesn't trust the page cache, which may hold a transaction whose sync failed.
#![cfg(target_os = "linux")]

#[path = "../../../base/page-cache/tests/support/disk_reads.rs"]
mod disk_reads;

use blockraft_log_redb::RedbLog;

#[test]
fn opening_reads_the_database_from_the_disk() {
    let directory = disk_reads::directory();
    let open = || drop(RedbLog::open(directory.path()).unwrap());
    disk_reads::assert_bypasses_cache(&directory.path().join("log.redb"), 8 << 10, open);
}
