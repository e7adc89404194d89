//! Creating, locking and reopening real directories.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use blockraft_platform::DataPathGuard;
use blockraft_table::suite::{self, Directory};
use blockraft_table::{Change, MemoryTable, Table, WriteBatch};
use tempfile::TempDir;

use crate::options::LsmOptions;
use crate::table::LsmTable;
use crate::tests::inputs::{content, hashed_key, removals, save, sets};

#[test]
fn the_suite_passes_on_files_without_any_cache() {
    struct Rig(TempDir);

    impl Directory for Rig {
        fn open(&self) -> Box<dyn Table> {
            Box::new(LsmTable::open_with(&self.0, LsmOptions { cache_bytes: 0, open_files_max: 0 }).unwrap())
        }
    }

    suite::run(&|| Box::new(Rig(tempfile::tempdir().unwrap()))).unwrap();
}

#[test]
fn a_table_is_created_with_its_directories_and_has_one_opener() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a/b/table");
    let table = LsmTable::open(&path).unwrap();
    save(&table, sets(0..10, 1));
    assert!(table.space().is_some_and(|space| space.free_bytes > 0 && space.page_bytes == 0));
    assert!(DataPathGuard::containing(&path.join("manifest")).unwrap().is_some());
    let error = LsmTable::open(&path).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ResourceBusy);
    assert!(error.to_string().contains("a/b/table: the table is already open"));
    drop(table);
    assert_eq!(content(&LsmTable::open_existing(&path).unwrap()).unwrap().len(), 10);
}

#[test]
fn open_existing_creates_nothing() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(LsmTable::open_existing(directory.path().join("table")).unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(LsmTable::open_existing(&directory).unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn opening_deletes_what_a_crash_left_and_keeps_other_files() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("manifest.new"), "torn").unwrap();
    drop(LsmTable::open(&directory).unwrap());
    for name in ["000001.sst", "1.sst", "notes"] {
        fs::write(directory.path().join(name), "torn").unwrap();
    }
    drop(LsmTable::open(&directory).unwrap());
    let mut names = Vec::from_iter(fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().file_name()));
    names.sort();
    assert_eq!(names, ["1.sst", "lock", "manifest", "notes"]);
}

#[test]
fn a_missing_or_empty_file_is_damage() {
    for (name, _) in GOLDEN {
        let directory = golden_directory();
        fs::write(directory.path().join(name), []).unwrap();
        assert_eq!(LsmTable::open(&directory).unwrap_err().kind(), ErrorKind::InvalidData);
        fs::remove_file(directory.path().join(name)).unwrap();
        assert_eq!(LsmTable::open(&directory).unwrap_err().kind(), ErrorKind::InvalidData);
        assert_eq!(LsmTable::open_existing(&directory).unwrap_err().kind(), ErrorKind::InvalidData);
    }
}

#[test]
fn the_golden_directory_opens() {
    let model = MemoryTable::new();
    golden_batches().into_iter().for_each(|batch| model.write(batch).unwrap());
    let directory = golden_directory();
    let table = LsmTable::open_existing(&directory).unwrap();
    assert!(content(&table).unwrap() == content(&model).unwrap());
    assert!((0..250).map(hashed_key).all(|key| table.get(&key).unwrap() == model.get(&key).unwrap()));
}

#[test]
fn the_golden_batches_give_the_golden_bytes() {
    let directory = tempfile::tempdir().unwrap();
    write_golden_batches(directory.path());
    assert!(GOLDEN.iter().all(|(name, bytes)| fs::read(directory.path().join(name)).unwrap() == *bytes));
}

fn write_golden_batches(directory: &Path) {
    let table = LsmTable::open(directory).unwrap();
    golden_batches().into_iter().for_each(|batch| save(&table, batch));
}

/// Two runs, with several blocks, tombstones, and a file in two slices.
fn golden_batches() -> [WriteBatch; 2] {
    let range = Change::RemoveRange { first: vec![100], end: vec![120] };
    let changes = [removals(0..10).changes, sets(190..210, 0).changes, vec![range]].concat();
    [sets(0..200, 10), WriteBatch { changes }]
}

fn golden_directory() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    GOLDEN.iter().for_each(|(name, bytes)| fs::write(directory.path().join(name), bytes).unwrap());
    directory
}

const GOLDEN: [(&str, &[u8]); 3] = [
    ("manifest", include_bytes!("../../golden/v1/manifest")),
    ("000001.sst", include_bytes!("../../golden/v1/000001.sst")),
    ("000002.sst", include_bytes!("../../golden/v1/000002.sst")),
];
