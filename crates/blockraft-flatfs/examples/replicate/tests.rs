//! Runs the example with real processes, each of which is this test program again.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{env, fs};

use blockraft_flatfs::Flatfs;
use blockraft_raft_blocks::{Bytes, CidStore, cid_of};
use futures::executor::block_on;

use super::{MEMBER, RAW, create_sample, main, replicate, verify};

pub(super) const MEMBER_ARGUMENTS: [&str; 3] =
    ["--exact", "tests::the_survivors_have_every_block_and_the_source_is_unchanged", "--nocapture"];

#[test]
fn the_survivors_have_every_block_and_the_source_is_unchanged() {
    if env::var_os(MEMBER).is_some() {
        return main().unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let [source, out] = ["blocks", "out"].map(|name| directory.path().join(name));
    create_sample(&source).unwrap();
    fs::write(source.join(".temp/left-by-kubo"), "").unwrap();
    fs::write(source.join("diskUsage.cache"), "{}").unwrap();
    let before = entries(&source);
    replicate(&source, &out).unwrap();
    assert_eq!(entries(&source), before);

    let copies = ["2/blocks", "3/blocks"].map(|name| out.join(name));
    let copy = Flatfs::open(&copies[1]).unwrap();
    let cid = copy.cids().next().unwrap().unwrap();
    block_on(copy.delete_many(&[cid])).unwrap();
    drop(copy);
    let error = verify(&source, &copies).unwrap_err().to_string();
    assert_eq!(error, format!("not all blocks were replicated:\n{cid} is missing or damaged in a copy"));
}

#[test]
fn a_damaged_file_is_reported_by_its_cid_and_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let source = directory.path().join("blocks");
    let [intact, damaged] = [b"one", b"two"].map(|bytes| cid_of(RAW, bytes));
    let blocks = [(intact, Bytes::from_static(b"one")), (damaged, Bytes::from_static(b"tw0"))];
    block_on(Flatfs::open(&source).unwrap().put_many(&blocks)).unwrap();
    let before = entries(&source);
    let error = replicate(&source, &directory.path().join("out")).unwrap_err().to_string();
    assert_eq!(error, format!("not all blocks were replicated:\n{damaged} is damaged in the source"));
    assert_eq!(entries(&source), before);
}

#[test]
fn wrong_directories_are_refused_without_a_change() {
    let directory = tempfile::tempdir().unwrap();
    let [source, absent, out] = ["blocks", "absent", "out"].map(|name| directory.path().join(name));
    drop(Flatfs::open(&source).unwrap());
    let before = entries(directory.path());
    for (source, out) in [(&absent, &out), (&source, &source), (&source, &source.join("out"))] {
        replicate(source, out).unwrap_err();
    }
    assert_eq!(entries(directory.path()), before);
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
