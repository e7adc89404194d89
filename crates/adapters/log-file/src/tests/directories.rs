//! Real directories: locking, concurrent reads, and other engines' logs.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_log::directory::Directory;
use blockraft_log::{Cause, LogStore, MemoryDisk, MemoryLog, ReadError, suite};
use blockraft_log_redb::RedbLog;
use blockraft_types::{LogIndex, Term};
use tempfile::{TempDir, tempdir};

use super::disk::Files;
use super::history::{BIRTH, BUSY, Content, IDLE, append, batch, content, step};
use crate::appender::AppenderOptions;
use crate::error::OpenError;
use crate::store::FileLog;

struct Rig(TempDir);

impl suite::Directory for Rig {
    fn open(&self) -> Box<dyn LogStore> {
        Box::new(FileLog::open(&self.0).unwrap())
    }
}

#[test]
fn the_suite_passes_on_real_files() {
    suite::run(&|| Box::new(Rig(tempdir().unwrap()))).unwrap();
}

#[test]
fn a_frame_with_more_parts_than_one_system_call_takes_comes_back() {
    let directory = tempdir().unwrap();
    let mut log = FileLog::open(&directory).unwrap();
    log.create_group(BUSY, BIRTH).unwrap();
    log.persist((0..500).map(|bytes| batch(BUSY, BIRTH, Term(1), bytes)).collect()).unwrap();
    drop(log);
    assert_eq!(content(&FileLog::open(&directory).unwrap())[0].2, batch(BUSY, BIRTH, Term(1), 499).entries);
}

#[test]
fn the_directory_is_locked_until_the_last_reader_is_dropped() {
    let directory = tempdir().unwrap();
    let reader = FileLog::open(&directory).unwrap().reader();
    assert!(matches!(FileLog::open(&directory), Err(OpenError::Locked)));
    drop(reader);
    FileLog::open(&directory).unwrap();
}

/// On NFS, another machine sees only the lock of the file. Release 0.7.0 takes only that of the directory.
#[cfg(unix)]
#[test]
fn the_lock_of_the_file_and_that_of_the_directory_each_keep_the_log_closed() {
    let directory = tempdir().unwrap();
    for path in [directory.path().join("log.lock"), directory.path().to_owned()] {
        let log = FileLog::open(&directory).unwrap();
        let other = fs::File::open(path).unwrap();
        other.try_lock().unwrap_err();
        drop(log);
        other.try_lock().unwrap();
        assert!(matches!(FileLog::open(&directory), Err(OpenError::Locked)));
        other.unlock().unwrap();
    }
}

#[test]
fn a_missing_empty_or_garbled_version_record_is_damage_for_every_engine_and_is_not_migrated() {
    for record in [None, Some(""), Some("blockraft-log-file "), Some("blockraft-lo\0\0\0")] {
        for (directory, _) in [filled(FileLog::opener()), filled(RedbLog::opener())] {
            let path = directory.path();
            fs::remove_file(path.join("FORMAT")).unwrap();
            record.inspect(|record| fs::write(path.join("FORMAT"), record).unwrap());
            let before = files(path);
            for error in [FileLog::opener()(path).unwrap_err(), FileLog::migrating_from(never)(path).unwrap_err()] {
                assert!(matches!(error.downcast_ref(), Some(OpenError::Damaged(_))), "{record:?}: {error}");
                assert!(error.source().unwrap().to_string().contains("`FORMAT`"));
            }
            assert!(files(path) == before);
        }
    }
}

#[test]
fn a_concurrent_reader_never_sees_a_mixture_or_a_deleted_segment() {
    let directory = tempdir().unwrap();
    let tuning = AppenderOptions { segment_bytes: 3000, ..AppenderOptions::default() };
    let mut log = FileLog::open_with(Arc::new(Directory::lock(directory.path(), |_| Ok(())).unwrap()), tuning).unwrap();
    log.create_group(BUSY, BIRTH).unwrap();
    let reader = log.reader();
    let is_done = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&is_done);
    let reading = std::thread::spawn(move || {
        let mut first = LogIndex(1);
        while !stop.load(Ordering::Relaxed) {
            match reader.entries(BUSY, first, LogIndex(u64::MAX), u64::MAX) {
                Ok(entries) => assert!(entries.last().is_none_or(|last| !last.body.is_empty()), "half of a batch"),
                Err(ReadError::Compacted { anchor, .. }) => first = anchor.index.next(),
                Err(error) => panic!("{error}"),
            }
        }
    });
    for term in 1..60 {
        let last = log.load(BUSY).unwrap().unwrap().last;
        append(&mut log, BUSY, 900).unwrap();
        log.persist(vec![batch(BUSY, last, Term(term), 500)]).unwrap();
        log.compact(BUSY, last.position.index).unwrap();
    }
    is_done.store(true, Ordering::Relaxed);
    reading.join().unwrap();
}

#[test]
fn each_engine_refuses_the_log_of_another_unchanged_and_names_the_migration() {
    let (redb, _) = filled(RedbLog::opener());
    let rocksdb = tempdir().unwrap();
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/../log-rocksdb/golden/directory.v1");
    put(rocksdb.path(), &files(golden.as_ref()));
    for directory in [redb.path(), rocksdb.path()] {
        let before = files(directory);
        let error = FileLog::open(directory).unwrap_err();
        assert!(matches!(error, OpenError::Foreign) && error.to_string().contains("FileLog::migrating_from"));
        assert!(files(directory) == before);
    }
    let (file, _) = filled(FileLog::opener());
    let before = files(file.path());
    assert!(RedbLog::open(&file).unwrap_err().to_string().contains("RedbLog::migrating_from"));
    assert!(files(file.path()) == before);
}

#[test]
fn a_log_migrates_in_both_directions_and_leaves_no_old_file() {
    let (directory, original) = filled(RedbLog::opener());
    let path = directory.path();
    fs::write(path.join("notes.txt"), "not a log's file").unwrap();
    assert_eq!(content(&FileLog::migrating_from(RedbLog::opener())(path).unwrap()), original);
    assert_eq!(other_names(path), ["FORMAT", "log.watermark", "notes.txt"]);
    assert_eq!(content(&FileLog::migrating_from(never)(path).unwrap()), original);
    assert_eq!(content(&RedbLog::migrating_from(FileLog::opener())(path).unwrap()), original);
    assert!(files(path).keys().eq(["FORMAT", "log.redb", "notes.txt", "watermark"]));
}

#[test]
fn a_log_of_several_batches_migrates() {
    let directory = tempdir().unwrap();
    let mut old = RedbLog::open(&directory).unwrap();
    old.create_group(BUSY, BIRTH).unwrap();
    (0..2).for_each(|_| append(&mut old, BUSY, 2200 << 10).unwrap());
    let original = content(&old);
    let new = FileLog::migrating_from(|_| Ok(old))(directory.path()).unwrap();
    assert!(content(&new) == original);
}

#[test]
fn a_migration_that_stopped_before_its_commit_point_leaves_the_old_log_and_starts_again() {
    let (copy, _) = filled(FileLog::opener());
    let copy = files(copy.path());
    let movable: Vec<_> = copy.keys().filter(|name| *name != "FORMAT").collect();
    for moved in 0..=movable.len() {
        let (directory, _) = filled(RedbLog::opener());
        let path = directory.path();
        put(&path.join("migration"), &copy);
        movable[..moved]
            .iter()
            .for_each(|name| fs::rename(path.join("migration").join(name), path.join(name)).unwrap());
        assert!(matches!(FileLog::open(path), Err(OpenError::Foreign)));
        // The copy becomes stale.
        let mut old = RedbLog::open(path).unwrap();
        append(&mut old, BUSY, 10).unwrap();
        let newer = content(&old);
        drop(old);
        assert_eq!(content(&FileLog::migrating_from(RedbLog::opener())(path).unwrap()), newer);
    }
}

#[test]
fn a_migration_that_stopped_after_its_commit_point_only_deletes_the_old_files() {
    let (directory, original) = filled(FileLog::opener());
    let path = directory.path();
    for name in ["log.redb", "watermark", "watermark-00000000", "LOCK", "db/CURRENT", "migration/log.lock"] {
        put(path, &Files::from([(name.into(), vec![1])]));
    }
    assert!(RedbLog::open(path).is_err());
    assert_eq!(content(&FileLog::migrating_from(never)(path).unwrap()), original);
    assert_eq!(other_names(path), ["FORMAT", "log.watermark"]);
}

#[test]
fn a_log_that_is_open_or_has_no_version_record_is_not_migrated() {
    let (directory, original) = filled(RedbLog::opener());
    let path = directory.path();
    let open = RedbLog::open(path).unwrap();
    FileLog::migrating_from(RedbLog::opener())(path).unwrap_err();
    assert_eq!(content(&open), original);
    drop(open);
    fs::remove_file(path.join("FORMAT")).unwrap();
    let before = files(path);
    FileLog::migrating_from(never)(path).unwrap_err();
    assert!(files(path) == before);
    assert_eq!(FileLog::migrating_from(never)(&path.join("new")).unwrap().groups(), []);
}

#[test]
fn an_opener_that_opens_another_directory_does_not_replace_the_log() {
    let (directory, _) = filled(RedbLog::opener());
    let before = files(directory.path());
    let elsewhere = tempdir().unwrap();
    let wrong = elsewhere.path().to_owned();
    let error = FileLog::migrating_from(|_| Ok(RedbLog::open(wrong)?))(directory.path()).unwrap_err();
    assert!(error.to_string().contains("the path that it is given"), "{error:?}");
    assert!(files(directory.path()) == before);
}

#[test]
fn a_directory_of_rocksdb_migrates_only_under_its_lock() {
    let disk = MemoryDisk::new();
    let mut old = disk.open();
    (0..16).for_each(|number| step(&mut old, 1, number).unwrap());
    let original = content(&old);
    let (directory, lock) = rocksdb_directory();
    lock.unlock().unwrap();
    FileLog::migrating_from(|_| Ok(MemoryDisk::new().open()))(directory.path()).unwrap_err();
    lock.try_lock().unwrap();
    assert_eq!(content(&FileLog::migrating_from(|_| Ok(old))(directory.path()).unwrap()), original);
    assert_eq!(other_names(directory.path()), ["FORMAT", "log.watermark"]);
}

#[test]
fn a_log_that_has_lost_its_end_is_not_migrated() {
    let disk = MemoryDisk::new();
    let mut log = disk.open();
    (0..3).for_each(|number| step(&mut log, 1, number).unwrap());
    disk.remember();
    append(&mut log, IDLE, 10).unwrap();
    disk.lose_tail();
    let (directory, _lock) = rocksdb_directory();
    let before = other_names(directory.path());
    let error = FileLog::migrating_from(move |_| Ok(disk.open()))(directory.path()).unwrap_err();
    assert!(error.source().unwrap().to_string().contains("lacks its last entries"), "{error:?}");
    assert_eq!(other_names(directory.path()), before);
    assert!(matches!(FileLog::open(&directory), Err(OpenError::Foreign)));
}

/// The names of a RocksDB log, and the lock that its engine would hold.
fn rocksdb_directory() -> (TempDir, fs::File) {
    let directory = tempdir().unwrap();
    let names = ["FORMAT", "LOCK", "watermark-00000007", "db/CURRENT"];
    put(directory.path(), &names.into_iter().map(|name| (name.into(), b"brlogdir".to_vec())).collect());
    let lock = fs::File::options().write(true).open(directory.path().join("LOCK")).unwrap();
    lock.try_lock().unwrap();
    (directory, lock)
}

fn never(_: &Path) -> Result<MemoryLog, Cause> {
    panic!("the previous engine was called")
}

fn filled<L: LogStore>(open: impl FnOnce(&Path) -> Result<L, Cause>) -> (TempDir, Content) {
    let directory = tempdir().unwrap();
    let mut log = open(directory.path()).unwrap();
    (0..16).for_each(|number| step(&mut log, 1, number).unwrap());
    (directory, content(&log))
}

/// The files, without subdirectories and the lock file of Windows.
fn files(path: &Path) -> Files {
    let entries = fs::read_dir(path).unwrap().map(Result::unwrap);
    let files = entries.filter(|entry| entry.file_type().unwrap().is_file() && entry.file_name() != "log.lock");
    files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap())).collect()
}

/// The names of all files and subdirectories but the segments and the lock file.
fn other_names(path: &Path) -> Vec<String> {
    let names = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| !name.ends_with(".segment") && name != "log.lock").collect();
    names.sort();
    names
}

fn put(path: &Path, files: &Files) {
    for (name, bytes) in files {
        fs::create_dir_all(path.join(name).parent().unwrap()).unwrap();
        fs::write(path.join(name), bytes).unwrap();
    }
}

#[cfg(unix)]
#[cfg(mutations)]
#[test]
fn each_mutation_of_a_log_directory_is_caught() {
    for (mutation, test) in [
        ("LogLocksOnlyItsDirectory", the_lock_of_the_file_and_that_of_the_directory_each_keep_the_log_closed as fn()),
        (
            "DamagedVersionRecordIsForeign",
            a_missing_empty_or_garbled_version_record_is_damage_for_every_engine_and_is_not_migrated,
        ),
    ] {
        blockraft_log::mutations::choose(Some(mutation));
        let caught = std::panic::catch_unwind(test);
        blockraft_log::mutations::choose(None);
        assert!(caught.is_err(), "nothing catches {mutation}");
    }
}
