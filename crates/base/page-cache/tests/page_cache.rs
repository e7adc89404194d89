//! Reconciling a real file empties the cache, and loses no unsynced data.
#![cfg(target_os = "linux")]

#[path = "support/disk_reads.rs"]
mod disk_reads;

use std::fs::{self, File};
use std::io::{ErrorKind, Seek, Write};
use std::os::unix::fs::FileExt;

use blockraft_page_cache::reconcile;

#[test]
fn unsynced_data_is_kept_and_then_read_from_the_disk() {
    let directory = disk_reads::directory();
    let path = directory.path().join("file");
    // Several large folios, and a part of a page.
    let bytes: Vec<u8> = (0..(5 << 20) + 100).map(|offset: u32| (offset % 251) as u8).collect();
    disk_reads::assert_bypasses_cache(&path, bytes.len() as u64, || {
        let mut file = File::options().read(true).write(true).create(true).truncate(false).open(&path).unwrap();
        file.write_all(&bytes).unwrap();
        reconcile(&file, ..0).unwrap();
        assert!(fs::read(&path).unwrap() == bytes);
    });
}

#[test]
fn a_failed_sync_is_reported() {
    let unsyncable = File::options().write(true).open("/dev/null").unwrap();
    assert!(reconcile(&unsyncable, ..).is_err());
}

#[test]
fn an_intact_sparse_file_and_its_cursor_stay_unchanged() {
    let directory = disk_reads::directory();
    let mut file = tempfile::tempfile_in(directory.path()).unwrap();
    file.write_all(b"start").unwrap();
    file.write_all_at(b"middle", 9 << 20).unwrap();
    file.set_len(20 << 20).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    reconcile(&file, ..).unwrap();
    assert_eq!(file.stream_position().unwrap(), 5);
    assert_eq!(file.metadata().unwrap().modified().unwrap(), modified);
}

#[test]
fn a_file_that_is_open_for_appending_is_refused() {
    let directory = disk_reads::directory();
    let file = File::options().read(true).append(true).create(true).open(directory.path().join("file")).unwrap();
    assert_eq!(reconcile(&file, ..).unwrap_err().kind(), ErrorKind::InvalidInput);
}
