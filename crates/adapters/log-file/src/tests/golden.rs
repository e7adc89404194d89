//! The stored format.

use std::fs;

use super::disk::{Disk, Files};
use super::history::{content, expected, step};
use crate::error::OpenError;

#[test]
fn a_directory_of_format_1_opens() {
    let log = Disk::with_files(&golden()).open_log(SEGMENT_BYTES).unwrap();
    assert_eq!(content(&log), expected(SEED, STEPS)[STEPS]);
}

#[test]
fn the_same_history_gives_the_bytes_of_format_1() {
    let disk = Disk::new(0);
    let mut log = disk.open_log(SEGMENT_BYTES).unwrap();
    (0..STEPS).for_each(|number| step(&mut log, SEED, number).unwrap());
    assert!(disk.files() == golden());
}

#[test]
fn a_newer_format_and_a_lost_version_record_are_refused_unchanged() {
    let mut files = golden();
    files.insert("FORMAT".into(), "blockraft-log-file 2\n".into());
    let disk = Disk::with_files(&files);
    assert!(matches!(disk.open_log(SEGMENT_BYTES), Err(OpenError::Newer { found: 2 })));
    assert!(disk.files() == files);
    files.remove("FORMAT");
    let disk = Disk::with_files(&files);
    assert!(matches!(disk.open_log(SEGMENT_BYTES), Err(OpenError::Damaged(_))));
    assert!(disk.files() == files);
}

fn golden() -> Files {
    let files = fs::read_dir(GOLDEN).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap())).collect()
}

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/directory.v1");
const SEED: u64 = 1;
const STEPS: usize = 24;
const SEGMENT_BYTES: u64 = 2000;
