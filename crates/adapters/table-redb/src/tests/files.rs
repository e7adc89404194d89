//! Creating, locking and reopening real files.

use std::fs;
use std::io::ErrorKind;

use blockraft_table::Table;

use crate::table::RedbTable;
use crate::tests::disk::{batch, content, expected};

#[test]
fn a_table_is_created_with_its_directories_and_has_one_opener() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a/b/table");
    let table = RedbTable::open(&path).unwrap();
    table.write(batch(0)).unwrap();
    table.flush().unwrap();
    let error = RedbTable::open(&path).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ResourceBusy);
    assert!(error.to_string().contains("a/b/table: the table is already open"));
    drop(table);
    assert!(content(&RedbTable::open(&path).unwrap()).unwrap() == expected(1));
}

#[test]
fn an_interrupted_creation_starts_again() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("table.new"), [7; 9000]).unwrap();
    assert!(content(&RedbTable::open(directory.path().join("table")).unwrap()).unwrap().is_empty());
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
}

#[test]
fn an_empty_short_or_foreign_file_is_refused_and_left_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("table");
    RedbTable::open(&path).unwrap().write(batch(0)).unwrap();
    let intact = fs::read(&path).unwrap();
    for bytes in [&[][..], &intact[..4096], &intact[..8192], &intact[..intact.len() - 4096], &[7; 20_000]] {
        fs::write(&path, bytes).unwrap();
        assert_eq!(RedbTable::open(&path).unwrap_err().kind(), ErrorKind::InvalidData);
        assert!(fs::read(&path).unwrap() == bytes);
    }
}

#[test]
fn the_golden_file_opens() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("table");
    fs::write(&path, include_bytes!("../../golden/table.v1")).unwrap();
    assert!(content(&RedbTable::open(&path).unwrap()).unwrap() == expected(1));
}
