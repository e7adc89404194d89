//! Conditions for opening a directory, and exclusive access.

use std::fs;

use blockraft_log::LogStore;
use blockraft_log_file::FileLog;
use blockraft_types::{GroupId, LogIndex};

use super::test_writer::{self, BIRTH, GROUP, SMALL, TestWriter};
use crate::open::{FormatError, OpenError};
use crate::store::RocksLog;
use crate::watermark::Watermark;

#[test]
fn a_directory_that_was_never_formatted_is_not_opened() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for path in [dir.path().to_path_buf(), dir.path().join("nowhere")] {
        assert!(matches!(RocksLog::open(&path), Err(OpenError::Missing { .. })), "{path:?}");
    }
    assert!(test_writer::files(dir.path()).is_empty(), "a refused open makes nothing");
}

#[test]
fn a_log_is_never_formatted_again() {
    let (dir, test_writer) = test_writer::written();
    assert!(matches!(RocksLog::format(dir.path()), Err(FormatError::Formatted { .. })));
    fs::remove_file(dir.path().join("FORMAT")).expect("removable");
    assert!(matches!(RocksLog::open(dir.path()), Err(OpenError::Missing { .. })));
    assert!(matches!(RocksLog::format(dir.path()), Err(FormatError::Formatted { .. })), "its version record is gone");
    drop(test_writer);
}

#[test]
fn a_format_that_was_cut_short_is_finished_by_the_next() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    RocksLog::format(dir.path()).expect("it is empty");
    fs::rename(dir.path().join("FORMAT"), dir.path().join("FORMAT.new")).expect("renamable");
    RocksLog::format(dir.path()).expect("nothing was ever in it");
    RocksLog::open(dir.path()).expect("formatted");
}

#[test]
fn two_never_share_one_directory() {
    let (dir, log) = test_writer::born();
    assert!(matches!(RocksLog::open(dir.path()), Err(OpenError::Locked { .. })));
    assert!(matches!(RocksLog::format(dir.path()), Err(FormatError::Locked { .. })));
    let reader = log.reader();
    drop(log);
    assert!(matches!(RocksLog::open(dir.path()), Err(OpenError::Locked { .. })), "its reader still reads");
    drop(reader);
    RocksLog::open(dir.path()).expect("nobody has it open");
}

#[test]
fn a_newer_or_foreign_version_record_is_refused_by_name() {
    let (dir, _) = test_writer::written();
    let path = dir.path().join("FORMAT");
    let mut newer = b"brlogdir\x02\0\0\0".to_vec();
    newer.extend_from_slice(&crc32c::crc32c(&newer).to_le_bytes());
    fs::write(&path, newer).expect("writable");
    let refusal = RocksLog::open(dir.path()).expect_err("it is of version 2");
    assert!(matches!(refusal, OpenError::Newer { found: 2, known: 1, .. }), "{refusal}");
    for garbage in [&b""[..], b"brlogdir", b"brlogdir\x02\0\0\0\0\0\0\0", &[0xFF; 4_096]] {
        fs::write(&path, garbage).expect("writable");
        assert!(matches!(RocksLog::open(dir.path()), Err(OpenError::VersionRecordDamaged { .. })), "{garbage:?}");
    }
}

#[test]
fn a_group_whose_creation_was_cut_short_can_be_made_again() {
    let (dir, log) = test_writer::born();
    drop(log);
    let cut_short = GroupId(9);
    Watermark::create(dir.path(), cut_short).expect("the first step of making it");
    let mut log = RocksLog::open(dir.path()).expect("nothing of it was acknowledged");
    assert_eq!(log.groups(), [GROUP]);
    log.create_group(cut_short, BIRTH).expect("it isn't there yet");
    drop(log);
    assert_eq!(RocksLog::open(dir.path()).expect("closed well").groups(), [GROUP, cut_short]);
}

#[test]
fn write_ahead_logs_are_not_recycled() {
    let (dir, log) = test_writer::born();
    drop(log);
    let mut log = RocksLog::open_with(dir.path(), SMALL).expect("closed well");
    let mut test_writer = TestWriter::new();
    // The files stay open, so that the file system reuses no inode.
    let mut seen = std::collections::BTreeMap::new();
    let mut inodes = std::collections::BTreeSet::new();
    for _ in 0..60 {
        log.persist(vec![test_writer.entries(1, 1, 10_000)]).expect("persisted");
        for entry in fs::read_dir(dir.path().join("db")).expect("a directory") {
            let path = entry.expect("readable").path();
            if path.extension().is_some_and(|extension| extension == "log") {
                // A file that RocksDB removes between the two calls was seen before.
                let Ok(file) = fs::File::open(&path) else { continue };
                inodes.insert(std::os::unix::fs::MetadataExt::ino(&file.metadata().expect("open")));
                seen.insert(path, file);
            }
        }
    }
    assert!(seen.len() > 5 && inodes.len() == seen.len(), "{} names on {} files", seen.len(), inodes.len());
    drop(log);
    assert!(test_writer.is_kept_by(&RocksLog::open(dir.path()).expect("closed well")));
}

#[test]
fn text_logs_are_bounded() {
    let dir = tempfile::tempdir().unwrap();
    RocksLog::format(dir.path()).unwrap();
    let files = fs::read_dir(dir.path().join("db")).unwrap().map(Result::unwrap);
    let options = files.filter(|file| file.file_name().to_string_lossy().starts_with("OPTIONS"));
    let options = fs::read_to_string(options.map(|file| file.path()).max().unwrap()).unwrap();
    assert!(options.contains("max_log_file_size=4194304\n"));
}

#[test]
fn a_watermark_gets_its_name_only_when_it_is_whole() {
    let (dir, log) = test_writer::born();
    drop(log);
    let group = GroupId(9);
    let unfinished = dir.path().join("watermark-00000009.new");
    fs::write(&unfinished, [0; 100]).unwrap();
    RocksLog::open(dir.path()).unwrap().create_group(group, BIRTH).unwrap();
    assert!(!unfinished.exists());
    assert_eq!(RocksLog::open(dir.path()).unwrap().groups(), [GROUP, group]);

    fs::write(dir.path().join("watermark-0000000a"), [0; 100]).unwrap();
    assert!(matches!(RocksLog::open(dir.path()), Err(OpenError::WatermarkDamaged { .. })));
}

#[test]
fn the_opener_formats_once_and_finishes_a_format_that_was_cut_short() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    RocksLog::opener()(&path).unwrap();
    fs::rename(path.join("FORMAT"), path.join("FORMAT.new")).unwrap();
    RocksLog::opener()(&path).unwrap().create_group(GROUP, BIRTH).unwrap();
    assert_eq!(RocksLog::opener()(&path).unwrap().groups(), [GROUP]);

    let early = dir.path().join("early");
    fs::create_dir_all(early.join("db")).unwrap();
    for torn in ["IDENTITY", "MANIFEST-000001", "000001.dbtmp"] {
        fs::write(early.join("db").join(torn), "").unwrap();
    }
    RocksLog::opener()(&early).unwrap();
}

#[test]
fn the_opener_keeps_large_entries_out_of_the_tables_checks_them_and_frees_their_space() {
    let (dir, mut test_writer) = test_writer::written();
    let open = |path: &_| RocksLog::opener()(path);
    let large_files = |path: &_| test_writer::files(path).into_iter().filter(|(_, bytes)| bytes.len() > 1 << 20);
    let mut log = open(dir.path()).unwrap();
    log.persist(vec![test_writer.entries(2, 2, 1 << 20)]).unwrap();
    log.shared.db.flush().unwrap();
    assert!(log.shared.db.live_files().unwrap().iter().all(|table| table.size < 1 << 16));
    drop(log);
    assert!(test_writer.is_kept_by(&RocksLog::open(dir.path()).unwrap()));

    let damaged = test_writer::copy(dir.path());
    let (path, mut bytes) = large_files(damaged.path()).next().unwrap();
    bytes[1 << 19] ^= 1;
    fs::write(path, bytes).unwrap();
    assert!(open(damaged.path()).unwrap_err().to_string().contains("a new id"));

    let mut log = open(dir.path()).unwrap();
    log.compact(GROUP, test_writer.last().position.index).unwrap();
    log.shared.db.compact_range::<&[u8], &[u8]>(None, None);
    drop(log);
    assert_eq!(large_files(dir.path()).count(), 0);
}

#[test]
fn the_opener_refuses_a_log_that_lost_its_end_or_its_version_record() {
    let (dir, mut test_writer) = test_writer::written();
    let older = test_writer::copy(dir.path());
    RocksLog::opener()(dir.path()).unwrap().persist(vec![test_writer.entries(2, 1, 10)]).unwrap();
    test_writer::roll_back(dir.path(), older.path());
    let refusal = RocksLog::opener()(dir.path()).unwrap_err();
    assert!(
        refusal.is::<blockraft_log::DataDamageError>() && refusal.to_string().contains("is left of it"),
        "{refusal}"
    );

    fs::remove_file(dir.path().join("FORMAT")).unwrap();
    let before = test_writer::files(dir.path());
    let refusal = RocksLog::opener()(dir.path()).unwrap_err();
    assert!(refusal.to_string().contains("a new id"), "{refusal}");
    assert!(test_writer::files(dir.path()) == before, "the files were changed");
}

#[test]
fn a_redb_log_is_refused_unchanged() {
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/../log-redb/golden/directory.v1");
    let dir = test_writer::copy(golden.as_ref());
    let before = test_writer::files(dir.path());
    let error = RocksLog::opener()(dir.path()).expect_err("it is another engine's log");
    assert!(error.to_string().contains("another log engine"), "{error}");
    assert!(test_writer::files(dir.path()) == before);
}

#[test]
fn any_file_of_another_engine_prevents_formatting() {
    for engine in ["file", "redb"] {
        let golden = format!("{}/../log-{engine}/golden/directory.v1", env!("CARGO_MANIFEST_DIR"));
        let mut files = test_writer::files(golden.as_ref());
        files.retain(|(path, _)| !path.ends_with("FORMAT"));
        assert!(files.len() >= 2, "a log has entries and a watermark");
        for (path, bytes) in files {
            let directory = tempfile::tempdir().unwrap();
            let survivor = directory.path().join(path.file_name().unwrap());
            fs::write(&survivor, &bytes).unwrap();
            assert!(matches!(RocksLog::format(directory.path()), Err(FormatError::Formatted { .. })), "{path:?}");
            let refusal = RocksLog::opener()(directory.path()).unwrap_err();
            assert!(refusal.to_string().contains("a new id"), "{path:?}: {refusal}");
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "a file was created beside {path:?}");
            assert!(fs::read(&survivor).unwrap() == bytes, "{path:?} was changed");
        }
    }
}

#[test]
fn a_migration_to_the_file_log_keeps_the_vote_and_entries_and_deletes_the_database() {
    let (directory, mut test_writer) = test_writer::written();
    let path = directory.path();
    let mut old = RocksLog::opener()(path).unwrap();
    old.persist(vec![test_writer.entries(2, 2, 300_000)]).unwrap();
    let state = old.load(GROUP).unwrap();
    drop(old);

    drop(FileLog::migrating_from(RocksLog::opener())(path).unwrap());
    let refusal = RocksLog::opener()(path).unwrap_err();
    assert!(matches!(refusal.downcast_ref(), Some(OpenError::NotALog { .. })), "{refusal}");
    for name in ["db", "LOCK", "watermark-00000007"] {
        assert!(!path.join(name).try_exists().unwrap(), "{name} remains");
    }
    let new = FileLog::open(path).unwrap();
    assert_eq!(new.load(GROUP).unwrap(), state);
    let last = test_writer.last().position.index;
    assert!(new.reader().entries(GROUP, LogIndex(1), last, u64::MAX).unwrap() == test_writer.entries);
}
