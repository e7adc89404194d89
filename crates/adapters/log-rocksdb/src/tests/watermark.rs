//! Tests of the watermark's slots: single damage is survived, double damage is reported.

use std::fs;

use blockraft_types::{HardState, LogIndex, LostLogTail, NodeId, Position, Term};

use super::test_writer::GROUP;
use crate::watermark::{self, GroupCreationStage, Watermark, WatermarkContents, WatermarkRecord, WriteDurability};

const SLOTS: [usize; 2] = [0, 4_096];

fn mark(term: u64, index: u64) -> WatermarkRecord {
    let hard_state = HardState { term: Term(term), voted_for: Some(NodeId(1)) };
    WatermarkRecord {
        stage: GroupCreationStage::Live,
        hard_state,
        position: Position { term: Term(term), index: LogIndex(index) },
        lost_tail: None,
    }
}

fn spoil(dir: &std::path::Path, spoiler: impl FnOnce(&mut Vec<u8>)) {
    let path = watermark::path(dir, GROUP);
    let mut bytes = fs::read(&path).expect("readable");
    spoiler(&mut bytes);
    fs::write(path, bytes).expect("writable");
}

#[test]
fn one_rotten_slot_loses_nothing_that_was_synced() {
    for slot in SLOTS {
        for byte in 0..62 {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let mut watermark = Watermark::create(dir.path(), GROUP).expect("created");
            watermark.put_synced(GROUP, mark(2, 8)).expect("written");
            watermark.put_synced(GROUP, mark(3, 5)).expect("written");
            spoil(dir.path(), |bytes| bytes[slot + byte] ^= 0x10);
            assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Mark(mark(3, 5)));
        }
    }
}

#[test]
fn a_torn_raise_leaves_what_was_synced() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut watermark = Watermark::create(dir.path(), GROUP).expect("created");
    watermark.put_synced(GROUP, mark(2, 8)).expect("written");
    let before = fs::read(watermark::path(dir.path(), GROUP)).expect("readable");
    for index in 9..20 {
        let position = Position { term: Term(2), index: LogIndex(index) };
        assert_eq!(watermark.raise(GROUP, position).expect("written"), WriteDurability::Unsynced);
    }
    let after = fs::read(watermark::path(dir.path(), GROUP)).expect("readable");
    let touched: Vec<_> = SLOTS.into_iter().filter(|&slot| before[slot..slot + 62] != after[slot..slot + 62]).collect();
    assert_eq!(touched.len(), 1, "raises that aren't synced write into one slot only");
    spoil(dir.path(), |bytes| bytes[touched[0]..touched[0] + 62].fill(0xAA));
    assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Mark(mark(2, 8)));
}

#[test]
fn a_raise_is_synced_every_so_often() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut watermark = Watermark::create(dir.path(), GROUP).expect("created");
    let synced = (1..=96).filter(|&index| {
        let position = Position { term: Term(1), index: LogIndex(index) };
        watermark.raise(GROUP, position).expect("written") == WriteDurability::Synced
    });
    assert_eq!(synced.collect::<Vec<_>>(), [32, 64, 96]);
}

#[test]
fn opening_heals_a_rotten_slot() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut watermark = Watermark::create(dir.path(), GROUP).expect("created");
    watermark.put_synced(GROUP, mark(2, 8)).expect("written");
    drop(watermark);
    for slot in SLOTS {
        spoil(dir.path(), |bytes| bytes[slot..slot + 62].fill(0));
        drop(Watermark::open(dir.path(), GROUP, mark(2, 8)).expect("opened"));
    }
    assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Mark(mark(2, 8)));
}

/// Two valid slots with different marks: the older mark would count after damage to the newer.
#[test]
fn opening_levels_two_slots_that_differ() {
    for slot in SLOTS {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut watermark = Watermark::create(dir.path(), GROUP).expect("created");
        watermark.put_synced(GROUP, mark(2, 8)).expect("written");
        watermark.raise(GROUP, mark(2, 9).position).expect("written");
        drop(watermark);
        let raised = WatermarkRecord { position: mark(2, 9).position, ..mark(2, 8) };
        drop(Watermark::open(dir.path(), GROUP, raised).expect("opened"));
        spoil(dir.path(), |bytes| bytes[slot..slot + 62].fill(0));
        assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Mark(raised));
    }
}

#[test]
fn a_mark_of_a_loss_is_as_whole_as_any_or_counts_for_nothing() {
    let lost_tail = Some(LostLogTail { term: Term(3), index: LogIndex(8) });
    let lossy = WatermarkRecord { lost_tail, ..mark(3, 5) };
    for byte in 0..82 {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut watermark = Watermark::create(dir.path(), GROUP).expect("created");
        watermark.put_synced(GROUP, lossy).expect("written");
        for slot in SLOTS {
            assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Mark(lossy));
            spoil(dir.path(), |bytes| bytes[slot + byte] ^= 0x10);
        }
        assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Damaged, "byte {byte}");
    }
}

#[test]
fn two_rotten_slots_testify_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    drop(Watermark::create(dir.path(), GROUP).expect("created"));
    spoil(dir.path(), |bytes| SLOTS.into_iter().for_each(|slot| bytes[slot + 30] ^= 1));
    assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Damaged);
    spoil(dir.path(), Vec::clear);
    assert_eq!(watermark::read(dir.path(), GROUP).expect("readable"), WatermarkContents::Damaged);
}

#[test]
fn the_watermark_of_another_group_proves_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    drop(Watermark::create(dir.path(), GROUP).expect("created"));
    let other = blockraft_types::GroupId(8);
    fs::copy(watermark::path(dir.path(), GROUP), watermark::path(dir.path(), other)).expect("copied");
    assert_eq!(watermark::read(dir.path(), other).expect("readable"), WatermarkContents::Damaged);
}
