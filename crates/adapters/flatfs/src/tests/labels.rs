//! The file `_OWNER`.

use std::fs;
use std::io::ErrorKind;

use blockraft_raft_blocks::CidStore;
use blockraft_test_inputs::check_parser;
use futures::executor::block_on;

use crate::label;
use crate::store::Flatfs;
use crate::tests::sample::{kind, new_store, put, sample, write};

#[test]
fn the_label_is_one_golden_line_until_its_file_is_deleted() {
    let (directory, store) = new_store();
    let file = directory.path().join("_OWNER");
    block_on(store.set_owner(LABEL)).unwrap();
    assert_eq!(fs::read(&file).unwrap(), b"group 7 member 1\n");
    assert_eq!(owner(&store).as_deref(), Some(LABEL));
    fs::remove_file(&file).unwrap();
    assert_eq!(owner(&store), None);
}

#[test]
fn a_label_may_use_the_reserve() {
    let store = new_store();
    let full = store.1.with_reserve(u64::MAX);
    assert_eq!(kind(put(&full, sample())), ErrorKind::StorageFull);
    block_on(full.set_owner(LABEL)).unwrap();
    assert_eq!(owner(&full).as_deref(), Some(LABEL));
}

#[test]
fn a_damaged_file_is_another_label_and_can_be_replaced() {
    let (directory, store) = new_store();
    let long = format!("{}\n", "x".repeat(1025));
    for damaged in [b"".as_slice(), b"group 7", b"group \xff\n", b"group \0\n", b"group 7\n\n", long.as_bytes()] {
        write(&directory, "_OWNER", damaged);
        assert_eq!(owner(&store).as_deref(), Some("damaged label"));
        block_on(store.set_owner(LABEL)).unwrap();
        assert_eq!(owner(&store).as_deref(), Some(LABEL));
    }
    fs::remove_file(directory.path().join("_OWNER")).unwrap();
    fs::create_dir(directory.path().join("_OWNER")).unwrap();
    assert_eq!(owner(&store).as_deref(), Some("damaged label"));
}

#[test]
fn a_label_that_could_not_be_read_back_is_refused() {
    let (_directory, store) = new_store();
    let longest = "x".repeat(1024);
    block_on(store.set_owner(&longest)).unwrap();
    for label in ["two\nlines", &"x".repeat(1025)] {
        assert_eq!(kind(block_on(store.set_owner(label))), ErrorKind::InvalidInput);
    }
    assert_eq!(owner(&store), Some(longest));
}

#[test]
fn a_read_only_store_keeps_the_label_that_it_has() {
    for label in [None, Some(LABEL)] {
        let (directory, store) = new_store();
        if let Some(label) = label {
            block_on(store.set_owner(label)).unwrap();
        }
        drop(store);
        let entries = || fs::read_dir(&directory).unwrap().count();
        let before = entries();
        let store = Flatfs::open_read_only(&directory).unwrap();
        block_on(store.set_owner("another")).unwrap();
        assert_eq!(owner(&store).as_deref(), label);
        assert_eq!(entries(), before);
    }
}

#[test]
fn the_file_is_neither_a_block_nor_a_shard_directory() {
    let directory = tempfile::tempdir().unwrap();
    // The shard directories of this function have names like `_OWNER`.
    write(&directory, "SHARDING", b"/repo/flatfs/shard/v1/suffix/6\n");
    block_on(Flatfs::open(&directory).unwrap().set_owner(LABEL)).unwrap();
    assert_eq!(Flatfs::open(&directory).unwrap().cids().count(), 0);
}

#[test]
fn a_store_with_only_a_label_has_no_blocks() {
    let (_directory, store) = new_store();
    block_on(store.set_owner(LABEL)).unwrap();
    assert_eq!(block_on(store.has_any()), Some(false));
    put(&store, sample()).unwrap();
    assert_eq!(block_on(store.has_any()), Some(true));
}

#[test]
fn mutated_labels_cause_no_panic() {
    check_parser(&["group 7 member 1\n"], |bytes| label::parse(bytes).is_some());
}

fn owner(store: &Flatfs) -> Option<String> {
    block_on(store.owner()).unwrap()
}

const LABEL: &str = "group 7 member 1";
