//! Opening doesn't trust the page cache, which may hold a commit whose sync failed.
#![cfg(target_os = "linux")]

#[path = "../../../base/page-cache/tests/support/disk_reads.rs"]
mod disk_reads;

use blockraft_table_redb::RedbTable;

#[test]
fn opening_reads_the_table_from_the_disk() {
    let directory = disk_reads::directory();
    let path = directory.path().join("table");
    disk_reads::assert_bypasses_cache(&path, 8 << 10, || drop(RedbTable::open(&path).unwrap()));
}
