//! The writes, syncs and disk space that the log takes.

use std::io::IoSlice;
use std::sync::Arc;

use blockraft_log::LogStore;
use blockraft_log::directory::LogFileSystem;
use blockraft_types::{LogIndex, Term};

use super::disk::{Call, Disk};
use super::history::{BIRTH, BUSY, IDLE, append, batch, content};
use crate::appender::AppenderOptions;
use crate::store::FileLog;

#[test]
fn a_call_takes_one_write_and_one_sync_of_a_segment_and_copies_no_body() {
    let (disk, mut log) = two_groups(1 << 30);
    let batches = vec![batch(BUSY, BIRTH, Term(1), 200_000), batch(IDLE, BIRTH, Term(1), 100)];
    let body = batches[0].entries[2].body.as_ptr().addr();
    let syncs = log.totals().syncs;
    log.persist(batches).unwrap();
    assert!(matches!(&disk.state().calls[..], [Call::Write(parts), Call::Sync { .. }] if parts.contains(&body)));
    assert_eq!(log.totals().syncs - syncs, 1);
}

#[test]
fn few_syncs_of_small_frames_change_the_length_of_the_file() {
    let (disk, mut log) = two_groups(1 << 30);
    let syncs = log.totals().syncs;
    (0..320).for_each(|_| append(&mut log, BUSY, 4096).unwrap());
    assert_eq!(log.totals().syncs - syncs, 320 + 10, "the watermark takes a sync for every 32nd frame");
    let growths = disk.state().calls.iter().filter(|call| **call == Call::Sync { changes_length: true }).count();
    assert!(growths <= 12, "{growths}");
}

#[test]
fn zeros_extend_the_file_in_small_writes_without_another_sync() {
    let (disk, mut log) = two_groups(1 << 30);
    let segment_bytes = || disk.files().into_iter().find(|(name, _)| name.ends_with(".segment")).unwrap().1.len();
    append(&mut log, BUSY, 100_000).unwrap();
    let calls = disk.state().calls.clone();
    let [Call::Write(_), zeros @ .., Call::Sync { .. }] = calls.as_slice() else { panic!("{calls:?}") };
    // The zeros run from about 100,000 to 200,000, across two multiples of 64 KiB.
    assert_eq!(zeros.len(), 3, "{calls:?}");
    assert!(zeros.iter().all(|call| matches!(call, Call::Write(parts) if parts.len() == 1)), "{calls:?}");
    let extended = segment_bytes();
    append(&mut log, BUSY, 99_000).unwrap();
    assert_eq!(segment_bytes(), extended);
}

#[test]
fn large_entries_are_written_once_even_between_small_ones() {
    let (_disk, mut log) = two_groups(1 << 30);
    for _ in 0..10 {
        append(&mut log, BUSY, 256 << 10).unwrap();
        append(&mut log, BUSY, 10).unwrap();
    }
    assert!(log.totals().bytes_written < 10 * (260 << 10), "{:?}", log.totals());
}

#[test]
fn a_short_log_takes_little_space_however_much_has_passed_through_it() {
    let (_disk, mut log) = two_groups(AppenderOptions::default().segment_bytes);
    for _ in 0..16 {
        append(&mut log, BUSY, 256 << 10).unwrap();
        append(&mut log, BUSY, 256 << 10).unwrap();
        append_and_compact(&mut log, 3);
        let bytes: u64 = log.reader.index.read().segments.values().map(|segment| segment.bytes).sum();
        assert!(bytes < 6 << 20, "{bytes}");
    }
    assert!(log.totals().bytes_written > 8 << 20, "{:?}", log.totals());
}

#[test]
fn an_idle_group_keeps_its_entries_but_not_the_segments_of_a_busy_one() {
    let (disk, mut log) = two_groups(SEGMENT_BYTES);
    append(&mut log, IDLE, 500).unwrap();
    let idle = content(&log).pop();
    for _ in 0..200 {
        append_and_compact(&mut log, 3);
        assert!(segments(&disk) <= 4);
    }
    assert_eq!(content(&disk.open_log(SEGMENT_BYTES).unwrap()).pop(), idle);
}

#[test]
fn compacting_a_single_busy_group_copies_no_entry() {
    let (disk, mut log) = two_groups(SEGMENT_BYTES);
    for _ in 0..200 {
        disk.state().calls.clear();
        append_and_compact(&mut log, 90);
        // A frame without entries has one part, and so has a write of zeros.
        let has_entries = |call: &&Call| matches!(call, Call::Write(parts) if parts.len() > 1);
        assert_eq!(disk.state().calls.iter().filter(has_entries).count(), 1);
        assert!(segments(&disk) <= 8);
    }
}

#[test]
fn a_frame_deletes_one_old_segment_that_no_read_uses() {
    let (disk, mut log) = two_groups(SEGMENT_BYTES);
    (0..22).for_each(|_| append(&mut log, BUSY, 2000).unwrap());
    assert_eq!(segments(&disk), 5);
    let in_use = Arc::clone(&log.reader.index.read().segments[&1].segment);
    log.reset(BUSY, BIRTH).unwrap();
    for left in [4, 3, 2, 2] {
        assert_eq!(segments(&disk), left);
        append(&mut log, BUSY, 0).unwrap();
    }
    drop(in_use);
    append(&mut log, BUSY, 0).unwrap();
    assert_eq!(segments(&disk), 1);
}

#[test]
fn opening_deletes_all_old_segments() {
    let (disk, mut log) = two_groups(SEGMENT_BYTES);
    (0..22).for_each(|_| append(&mut log, BUSY, 2000).unwrap());
    log.reset(BUSY, BIRTH).unwrap();
    drop(log);
    disk.open_log(SEGMENT_BYTES).unwrap();
    assert_eq!(segments(&disk), 1);
}

#[test]
fn a_damaged_entry_keeps_its_segment_until_it_is_dropped_and_fails_no_compaction() {
    let (disk, mut log) = two_groups(SEGMENT_BYTES);
    append(&mut log, IDLE, 500).unwrap();
    let (name, bytes) = disk.files().into_iter().find(|(name, _)| name.ends_with(".segment")).unwrap();
    let body = bytes.windows(500).position(|window| window == [3; 500]).unwrap();
    disk.open(&name).unwrap().write_at(&mut [IoSlice::new(&[0])], body as u64 + 100).unwrap();
    (0..50).for_each(|_| append_and_compact(&mut log, 3));
    assert!(disk.files().contains_key(&name));
    append(&mut log, IDLE, 500).unwrap();
    log.compact(IDLE, LogIndex(4)).unwrap();
    (0..50).for_each(|_| append_and_compact(&mut log, 3));
    assert!(segments(&disk) <= 4);
    assert_eq!(content(&disk.open_log(SEGMENT_BYTES).unwrap()).len(), 2);
}

#[test]
fn the_entries_of_a_lagging_group_are_copied_in_steps_that_keep_up_with_the_garbage() {
    // Small compactions copy the minimum, and large ones a quarter of what they drop.
    for (appends, copied_bytes_max) in [(1, 2_000), (20, 12_000)] {
        let disk = Disk::new(0);
        let tuning = AppenderOptions { segment_bytes: SEGMENT_BYTES, copy_bytes: 1000, ..AppenderOptions::default() };
        let mut log = disk.open_tuned(tuning).unwrap();
        log.create_group(BUSY, BIRTH).unwrap();
        log.create_group(IDLE, BIRTH).unwrap();
        (0..40).for_each(|_| append(&mut log, IDLE, 500).unwrap());
        let idle = content(&log).pop();
        let idle_bytes = log.reader.index.read().live_bytes();
        for _ in 0..400 / appends {
            (0..appends).for_each(|_| append(&mut log, BUSY, 1500).unwrap());
            let frame_bytes = |log: &FileLog| log.reader.index.read().segments.values().map(|at| at.bytes).sum::<u64>();
            let slots = |log: &FileLog| log.reader.index.read().groups[&IDLE].slots.clone().into_values();
            let before = slots(&log);
            log.compact(BUSY, log.load(BUSY).unwrap().unwrap().last.position.index).unwrap();
            let moved = before.zip(slots(&log)).filter(|(old, new)| old.segment != new.segment);
            let copied_bytes: u64 = moved.map(|(old, _)| old.size.bytes()).sum();
            assert!(copied_bytes <= copied_bytes_max, "{copied_bytes}");
            assert!(frame_bytes(&log) <= 10 * idle_bytes, "{} for {idle_bytes}", frame_bytes(&log));
        }
        assert_eq!(content(&disk.open_tuned(tuning).unwrap()).pop(), idle);
    }
}

fn two_groups(segment_bytes: u64) -> (Disk, FileLog) {
    let disk = Disk::new(0);
    let mut log = disk.open_log(segment_bytes).unwrap();
    log.create_group(BUSY, BIRTH).unwrap();
    log.create_group(IDLE, BIRTH).unwrap();
    disk.state().calls.clear();
    (disk, log)
}

fn append_and_compact(log: &mut FileLog, kept: u64) {
    append(log, BUSY, 1500).unwrap();
    let last = log.load(BUSY).unwrap().unwrap().last.position.index;
    log.compact(BUSY, LogIndex(last.0.saturating_sub(kept))).unwrap();
}

fn segments(disk: &Disk) -> usize {
    disk.files().keys().filter(|name| name.ends_with(".segment")).count()
}

const SEGMENT_BYTES: u64 = 10_000;
