//! Damage to acknowledged data is reported, and never taken for the end of the log.

use std::io::IoSlice;

use blockraft_log::directory::LogFileSystem;
use blockraft_log::{CompactError, LogStore, ReadError};
use blockraft_types::{BodyDigest, Entry, EntryKind, EntryMetadata, HardState, LogIndex, Term};

use super::disk::{Disk, Files};
use super::history::{BIRTH, BUSY, append, batch, content};
use crate::error::OpenError;
use crate::frame::{ChecksumSalt, Frame};

#[test]
fn a_flipped_bit_anywhere_is_reported() {
    let files = small_log().0;
    for (name, bytes) in files.iter().filter(|(name, _)| *name != "FORMAT") {
        for position in 0..bytes.len() {
            let mut files = files.clone();
            files.get_mut(name).unwrap()[position] ^= 1 << (position % 8);
            assert!(is_refused_unchanged(&files), "byte {position} of {name}");
        }
    }
}

#[test]
fn a_file_that_is_cut_or_zeroed_anywhere_is_reported() {
    let files = small_log().0;
    for (name, bytes) in files.iter().filter(|(name, _)| *name != "FORMAT") {
        for length in 0..bytes.len() {
            let mut files = files.clone();
            files.get_mut(name).unwrap().truncate(length);
            assert!(is_refused_unchanged(&files), "{length} bytes of {name}");
            files.get_mut(name).unwrap().resize(bytes.len(), 0);
            assert!(files[name] == *bytes || is_refused_unchanged(&files), "zeros from {length} in {name}");
        }
    }
}

#[test]
fn any_set_of_missing_files_is_reported() {
    let files = small_log().0;
    let names: Vec<_> = files.keys().filter(|name| *name != "FORMAT").collect();
    assert_eq!(names.len(), 4);
    for set in 1..1 << names.len() {
        let mut files = files.clone();
        files.retain(|name, _| names.iter().position(|other| *other == name).is_none_or(|nth| set & 1 << nth == 0));
        assert!(is_refused_unchanged(&files), "only {:?}", files.keys());
    }
}

#[test]
fn with_a_lagging_watermark_only_damage_in_the_last_frame_goes_undetected() {
    let (mut files, first_watermark, last_frame_bytes) = small_log();
    files.insert("log.watermark".into(), first_watermark);
    assert!(!is_refused_unchanged(&files));
    let last = last_segment(&files);
    for (name, bytes) in files.iter().filter(|(name, _)| name.ends_with(".segment")) {
        for position in 0..bytes.len() {
            let mut files = files.clone();
            files.get_mut(name).unwrap()[position] ^= 1;
            let is_in_last_frame = *name == last && bytes.len() - last_frame_bytes <= position;
            assert_eq!(is_refused_unchanged(&files), !is_in_last_frame, "byte {position} of {name}");
        }
    }
}

#[test]
fn a_new_segment_or_vote_is_in_the_watermark_after_a_power_cut() {
    for seed in 0..16 {
        let disk = Disk::new(seed);
        let mut log = disk.open_log(300).unwrap();
        log.create_group(BUSY, BIRTH).unwrap();
        append(&mut log, BUSY, 0).unwrap();
        let mut vote = batch(BUSY, BIRTH, Term(1), 0);
        vote.entries.clear();
        log.persist(vec![vote]).unwrap();
        if seed % 2 == 0 {
            let mut vote = batch(BUSY, BIRTH, Term(1), 0);
            vote.hard_state = Some(HardState { term: Term(1), voted_for: None });
            log.persist(vec![vote]).unwrap();
        }
        disk.cut_power();
        let mut files = disk.files();
        let last = files.get_mut(&last_segment(&disk.files())).unwrap();
        last.truncate(last.iter().rposition(|byte| *byte != 0).unwrap());
        assert!(is_refused_unchanged(&files), "seed {seed}");
    }
}

#[test]
fn a_frame_in_the_body_of_a_torn_entry_is_not_taken_for_a_later_frame() {
    let disk = Disk::new(0);
    let mut log = disk.open_log(1 << 20).unwrap();
    log.create_group(BUSY, BIRTH).unwrap();
    let before = content(&log);
    let mut files = disk.files();
    let name = last_segment(&files);
    let body: Vec<u8> =
        Frame::encode(ChecksumSalt(1), 3, 1, &[]).parts().iter().flat_map(|part| part.to_vec()).collect();
    let mut forged = batch(BUSY, BIRTH, Term(1), 0);
    let position = forged.entries[0].head.position;
    let head =
        EntryMetadata::chained(BIRTH.chain, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
    forged.entries = vec![Entry { head, body: body.into() }];
    log.persist(vec![forged]).unwrap();
    let mut torn = disk.files()[&name].clone();
    let start = torn.iter().zip(&files[&name]).take_while(|(new, old)| new == old).count();
    torn[start] = 0;
    files.insert(name, torn);
    let disk = Disk::with_files(&files);
    assert_eq!(content(&disk.open_log(1 << 20).unwrap()), before);
    disk.cut_power();
    assert_eq!(disk.files()[&last_segment(&files)].len(), start, "the torn frame is cut off durably");
}

#[test]
fn damage_under_an_open_log_is_reported_by_reads_and_compaction() {
    let files = small_log().0;
    let name = last_segment(&files);
    let length = files[&name].len() as u64;
    // The last entry's body, seal and head, and then a file that is too short.
    for back in [Some(1), Some(25), Some(50), None] {
        let disk = Disk::with_files(&files);
        let mut log = disk.open_log(SEGMENT_BYTES).unwrap();
        let last = log.load(BUSY).unwrap().unwrap().last.position.index;
        let file = disk.open(&name).unwrap();
        match back {
            Some(back) => file.write_at(&mut [IoSlice::new(&[0; 2])], length - back - 1).unwrap(),
            None => file.truncate(length - 1).unwrap(),
        }
        let read = log.reader().entries(BUSY, LogIndex(1), last, u64::MAX);
        assert!(matches!(read, Err(ReadError::Damaged { index, .. }) if index == last), "{back:?}: {read:?}");
        assert!(matches!(log.compact(BUSY, last), Err(CompactError::Damaged { .. })));
    }
}

/// Three segments without garbage, the watermark after the first frame, and the length of the last frame.
fn small_log() -> (Files, Vec<u8>, usize) {
    let disk = Disk::new(0);
    let mut log = disk.open_log(SEGMENT_BYTES).unwrap();
    log.create_group(BUSY, BIRTH).unwrap();
    let watermark = disk.files()["log.watermark"].clone();
    let mut lengths = Vec::new();
    for _ in 0..6 {
        append(&mut log, BUSY, 20).unwrap();
        // Opening cuts off the zeros after the last frame.
        log = disk.open_log(SEGMENT_BYTES).unwrap();
        lengths.push(disk.files().values().map(Vec::len).sum::<usize>());
    }
    (disk.files(), watermark, lengths[5] - lengths[4])
}

fn last_segment(files: &Files) -> String {
    files.keys().rfind(|name| name.ends_with(".segment")).unwrap().clone()
}

fn is_refused_unchanged(files: &Files) -> bool {
    let disk = Disk::with_files(files);
    matches!(disk.open_log(SEGMENT_BYTES), Err(OpenError::Damaged(_))) && disk.files() == *files
}

const SEGMENT_BYTES: u64 = 600;
