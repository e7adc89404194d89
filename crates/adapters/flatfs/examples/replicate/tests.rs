//! Runs the example with real processes, each of which is this test program again.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{env, fs};

use blockraft_flatfs::Flatfs;
use blockraft_raft_blocks::{Bytes, CidStore, cid_of};
use futures::executor::block_on;

use crate::program::adoption::{self, create_sample};
use crate::program::failover;
use crate::program::files::Files;
use crate::program::member::{MEMBER, RAW};

pub(super) const MEMBER_ARGUMENTS: [&str; 3] =
    ["--exact", "program::tests::the_survivors_have_every_block_and_the_source_is_unchanged", "--nocapture"];

#[test]
fn the_survivors_have_every_block_and_the_source_is_unchanged() {
    if env::var_os(MEMBER).is_some() {
        return crate::main().unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let [source, out] = ["blocks", "out"].map(|name| directory.path().join(name));
    create_sample(&source).unwrap();
    fs::write(source.join(".temp/left-by-kubo"), "").unwrap();
    fs::write(source.join("diskUsage.cache"), "{}").unwrap();
    let before = entries(&source);
    adoption::run(&source, &out).unwrap();
    assert_eq!(entries(&source), before);

    let copies = ["2/blocks", "3/blocks"].map(|name| out.join(name));
    let copy = Flatfs::open(&copies[1]).unwrap();
    let cid = copy.cids().next().unwrap().unwrap();
    block_on(copy.delete_many(&[cid])).unwrap();
    drop(copy);
    let error = adoption::verify(&source, &copies).unwrap_err().to_string();
    assert_eq!(
        error,
        format!("not all blocks were replicated:\n{cid} is missing or damaged in a copy: {}", copies[1].display())
    );
}

#[test]
fn a_damaged_file_is_reported_by_its_cid_and_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let source = directory.path().join("blocks");
    let [intact, damaged] = [b"one", b"two"].map(|bytes| cid_of(RAW, bytes));
    let blocks = [(intact, Bytes::from_static(b"one")), (damaged, Bytes::from_static(b"tw0"))];
    block_on(Flatfs::open(&source).unwrap().put_many(&blocks)).unwrap();
    let before = entries(&source);
    let error = adoption::run(&source, &directory.path().join("out")).unwrap_err().to_string();
    assert_eq!(error, format!("not all blocks were replicated:\n{damaged} is damaged in the source"));
    assert_eq!(entries(&source), before);
}

#[test]
fn a_truncated_file_is_reported_by_its_cid() {
    let directory = tempfile::tempdir().unwrap();
    let source = directory.path().join("blocks");
    let [intact, truncated] = [b"one", b"two"].map(|bytes| cid_of(RAW, bytes));
    let blocks = [(intact, Bytes::from_static(b"one")), (truncated, Bytes::new())];
    block_on(Flatfs::open(&source).unwrap().put_many(&blocks)).unwrap();
    let error = adoption::run(&source, &directory.path().join("out")).unwrap_err().to_string();
    assert_eq!(error, format!("not all blocks were replicated:\n{truncated} is damaged in the source"));
}

#[test]
fn wrong_directories_are_refused_without_a_change() {
    let directory = tempfile::tempdir().unwrap();
    let [source, absent, out] = ["blocks", "absent", "out"].map(|name| directory.path().join(name));
    drop(Flatfs::open(&source).unwrap());
    let before = entries(directory.path());
    for (source, out) in [(&absent, &out), (&source, &source), (&source, &source.join("out"))] {
        adoption::run(source, out).unwrap_err();
        failover::run(source, 1, out).unwrap_err();
    }
    assert_eq!(entries(directory.path()), before);
}

#[test]
fn files_survive_the_death_of_the_leader_and_the_check_finds_a_deleted_or_damaged_copy() {
    let directory = tempfile::tempdir().unwrap();
    let [source, out] = ["files", "out"].map(|name| directory.path().join(name));
    fs::create_dir_all(source.join("nested")).unwrap();
    let mut expected = BTreeSet::new();
    for number in 0..20 {
        let content = format!("file {number}");
        fs::write(source.join(format!("nested/{number}")), &content).unwrap();
        expected.insert(cid_of(RAW, content.as_bytes()));
    }
    let large = vec![7; (256 << 10) + 1];
    fs::write(source.join(OsStr::from_bytes(b"not UTF-8 \xff")), &large).unwrap();
    expected.extend(large.chunks(256 << 10).map(|block| cid_of(RAW, block)));
    let before = entries(&source);
    assert_eq!(failover::run(&source, u64::MAX, &out).unwrap(), expected);
    assert_eq!(entries(&source), before);

    let stores = [1, 2, 3].map(|id| out.join(format!("{id}/blocks")));
    let cid = expected.last().unwrap();
    let check = || failover::verify(&expected, &stores).map_err(|error| error.to_string());
    for store in &stores {
        let failure =
            Err(format!("not all blocks were replicated:\n{cid} is missing or damaged in a copy: {}", store.display()));
        let file = failover::block_file(store, cid).unwrap();
        let bytes = fs::read(&file).unwrap();
        fs::remove_file(&file).unwrap();
        assert_eq!(check(), failure);
        fs::write(&file, vec![0; bytes.len()]).unwrap();
        assert_eq!(check(), failure);
        fs::write(&file, bytes).unwrap();
    }
    assert_eq!(check(), Ok(()));
}

#[test]
fn only_regular_files_are_listed_and_only_up_to_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name);
    symlink(directory.path(), path("a link to its directory")).unwrap();
    let _socket = UnixListener::bind(path("a socket")).unwrap();
    fs::write(path("b"), "").unwrap();
    assert!(Files::list(directory.path(), 10).is_err());

    fs::write(path("c"), "123").unwrap();
    fs::write(path("d"), "456").unwrap();
    for (limit, content, count) in [(2, "12", 2), (3, "123", 2), (4, "1234", 3), (6, "123456", 3), (7, "123456", 3)] {
        let files = Files::list(directory.path(), limit).unwrap();
        let bytes = Vec::from_iter(files.pieces.iter().flat_map(|piece| piece.read().unwrap()));
        assert_eq!(bytes, content.as_bytes());
        assert_eq!((files.count, files.skipped, files.is_cut_off), (count, 2, limit < 6), "{limit}");
    }
}

/// The inode and modification time of everything below a directory.
fn entries(directory: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let metadata = entry.metadata().unwrap();
        all.insert(entry.path(), (metadata.ino(), metadata.modified().unwrap()));
        if metadata.is_dir() {
            all.extend(entries(&entry.path()));
        }
    }
    all
}
