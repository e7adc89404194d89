use std::fs;

use blockraft_log::LogStore;

use super::sample::{GROUP, STEPS, after, batch, content, copy, expected, files};
use crate::directory::DATABASE;
use crate::error::OpenError;
use crate::store::RedbLog;

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/directory.v1");

#[test]
fn a_directory_of_format_1_opens() {
    let directory = copy(GOLDEN);
    assert_eq!(content(&RedbLog::open(&directory).unwrap()).unwrap(), expected(STEPS));
}

#[test]
fn a_newer_format_and_a_lost_version_record_are_refused_unchanged() {
    let directory = copy(GOLDEN);
    let format = directory.path().join("FORMAT");
    fs::remove_file(&format).unwrap();
    let before = files(directory.path());
    assert!(matches!(RedbLog::open(&directory), Err(OpenError::Damaged(_))));
    fs::write(&format, "blockraft-log-redb 3\n").unwrap();
    assert!(matches!(RedbLog::open(&directory), Err(OpenError::Newer { found: 3 })));
    fs::remove_file(&format).unwrap();
    assert!(files(directory.path()) == before);
}

#[test]
fn the_version_record_may_be_read_only() {
    let directory = copy(GOLDEN);
    let format = directory.path().join("FORMAT");
    let mut permissions = fs::metadata(&format).unwrap().permissions();
    permissions.set_readonly(true);
    fs::set_permissions(format, permissions).unwrap();
    assert_eq!(content(&RedbLog::open(&directory).unwrap()).unwrap(), expected(STEPS));
}

#[test]
fn a_rocksdb_log_is_refused_unchanged() {
    let directory = copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../log-rocksdb/golden/directory.v1"));
    let before = files(directory.path());
    assert!(matches!(RedbLog::open(&directory), Err(OpenError::Foreign)));
    assert!(files(directory.path()) == before);
}

#[test]
fn an_interrupted_creation_starts_again() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["FORMAT.new", "watermark", DATABASE] {
        fs::write(directory.path().join(name), "torn").unwrap();
    }
    assert_eq!(RedbLog::open(&directory).unwrap().groups(), []);
}

#[test]
fn the_directory_is_locked_until_the_last_reader_is_dropped() {
    let directory = tempfile::tempdir().unwrap();
    let reader = RedbLog::open(&directory).unwrap().reader();
    assert!(matches!(RedbLog::open(&directory), Err(OpenError::Locked)));
    drop(reader);
    RedbLog::open(&directory).unwrap();
}

#[test]
fn new_entries_reuse_the_space_of_compacted_ones() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = after(1, RedbLog::open(&directory).unwrap());
    for _ in 0..100 {
        let last = log.load(GROUP).unwrap().unwrap().last;
        log.persist(vec![batch(last, 1, 100_000)]).unwrap();
        log.compact(GROUP, last.position.index).unwrap();
    }
    assert!(fs::metadata(directory.path().join(DATABASE)).unwrap().len() < log.totals().bytes_written / 4);
}
