//! A tombstone stays as long as a record of its block, and no longer.

use std::ops::Range;
use std::sync::Arc;

use blockraft_blocks::Lookup;
use blockraft_table::table::Pair;
use blockraft_table::{KeyRange, Table};
use blockraft_test_inputs::rounds;

use super::{TestRng, block, open, small};
use crate::active::file_name;
use crate::format::segment::RECORDS_FROM;
use crate::{CompactionThreshold, MemoryDisk, MemoryTable, Options, Segments, Write};

pub(super) fn put(segments: &mut Segments, keys: Range<u64>) {
    segments.write(&keys.map(|n| Write::Put(block(n))).collect::<Vec<_>>()).unwrap();
}

pub(super) fn delete(segments: &mut Segments, keys: Range<u64>) {
    segments.write(&keys.map(|n| Write::Delete(*block(n).multihash())).collect::<Vec<_>>()).unwrap();
}

/// Puts and deletes 64 other blocks, and compacts as in the background.
pub(super) fn churn(segments: &mut Segments, round: u64) {
    let keys = 1_000 + 64 * round..1_064 + 64 * round;
    put(segments, keys.clone());
    delete(segments, keys);
    for _ in 0..1_000 {
        if !segments.has_compaction_due(CompactionThreshold::Lazy) {
            return;
        }
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
    panic!("compaction doesn't end");
}

/// A store with blocks 0 to 15 in its first segment.
pub(super) fn cold() -> (MemoryDisk, MemoryTable, Segments) {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table).unwrap();
    put(&mut segments, 0..16);
    (disk, table, segments)
}

pub(super) fn rows(table: &MemoryTable) -> Vec<Pair> {
    table.view().scan(KeyRange { first: &[], end: &[u8::MAX] }, 1_000).unwrap()
}

pub(super) fn blocks_after_rebuild(disk: &MemoryDisk) -> u64 {
    open(disk, &MemoryTable::new()).unwrap().status().blocks
}

pub(super) fn damage(disk: &MemoryDisk, n: u64) {
    let bytes = disk.bytes_of(&file_name(1)).unwrap();
    let body = block(n).bytes().to_vec();
    let at = bytes.windows(body.len()).position(|window| window == body).unwrap();
    assert!(disk.flip_bit(&file_name(1), at as u64 + 100, 0));
}

#[test]
fn space_returns_after_deletes_behind_a_segment_that_stays() {
    let (disk, mut table, mut segments) = cold();
    delete(&mut segments, 0..1);
    for round in 0..9 {
        churn(&mut segments, round);
        assert!(segments.status().segments <= 3, "round {round}: {:?}", segments.status());
        assert!(rows(&table).len() < 40, "rows stay in the index");
        match round % 3 {
            0 => table.power_cycle(0),
            1 => table = MemoryTable::new(),
            _ => {}
        }
        segments = open(&disk, &table).unwrap();
    }
    assert!(disk.bytes_of(&file_name(1)).is_some());
    assert_eq!(blocks_after_rebuild(&disk), 15);
}

#[test]
fn a_tombstone_covers_the_records_from_before_a_second_put_or_a_repair() {
    let (disk, _, mut segments) = cold();
    delete(&mut segments, 0..1);
    damage(&disk, 1);
    put(&mut segments, 0..2);
    churn(&mut segments, 0);
    delete(&mut segments, 0..2);
    (1..4).for_each(|round| churn(&mut segments, round));
    assert_eq!(blocks_after_rebuild(&disk), 14);
}

#[test]
fn tombstones_stay_behind_a_half_emptied_segment_and_go_with_it() {
    let (disk, table, mut segments) = cold();
    damage(&disk, 15);
    delete(&mut segments, 1..15);
    churn(&mut segments, 0);
    assert_eq!(segments.status().segments_held, 1);
    // Block 0 has a second record by now.
    delete(&mut segments, 0..1);
    let mut segments = open(&disk, &table).unwrap();
    (1..4).for_each(|round| churn(&mut segments, round));
    assert_eq!(blocks_after_rebuild(&disk), 1);
    put(&mut segments, 15..16);
    churn(&mut segments, 4);
    assert!(segments.status().segments <= 3, "{:?}", segments.status());
    assert_eq!(blocks_after_rebuild(&disk), 1);
}

#[test]
fn tombstones_stay_behind_records_that_a_rebuild_could_not_read() {
    for unreadable in [0, RECORDS_FROM] {
        let (disk, _, mut segments) = cold();
        delete(&mut segments, 0..1);
        let last = disk.bytes_of(&file_name(1)).unwrap().len() as u64 - 1;
        assert!(disk.fail_reads(&file_name(1), unreadable, 3));
        assert!(disk.fail_reads(&file_name(1), last, 3));
        let mut segments = open(&disk, &MemoryTable::new()).unwrap();
        (0..3).for_each(|round| churn(&mut segments, round));
        assert_eq!(blocks_after_rebuild(&disk), 15, "byte {unreadable}");
    }
}

#[test]
fn after_power_cuts_amid_compactions_a_rebuild_finds_the_same_blocks() {
    let options = Options { compaction_step_bytes: 2_000, ..small() };
    let blocks: Vec<_> = (0..80).map(block).collect();
    for seed in 0..rounds(6, 20) {
        let ((disk, table, _), mut rng) = (cold(), TestRng::new(seed));
        for life in 0..20 {
            let shared = (Arc::new(disk.clone()), Arc::new(table.clone()));
            let mut segments = Segments::open(shared.0, shared.1, options).unwrap();
            disk.cut_power_after(rng.below(200));
            while !segments.is_poisoned() {
                // A few blocks change often, the others seldom.
                let first = [0, 74, 74, 74][rng.below(4) as usize];
                let block = &blocks[(first + rng.below(80 - first)) as usize];
                let put = Write::Put(block.clone());
                let delete = Write::Delete(*block.multihash());
                let _ = match rng.below(20) {
                    0 => segments.compact(CompactionThreshold::Thorough),
                    1..6 => segments.compact(CompactionThreshold::Lazy),
                    6..8 => segments.write(&[put, delete]).map(drop),
                    8..12 => segments.write(&[delete]).map(drop),
                    _ => segments.write(&[put]).map(drop),
                };
            }
            disk.power_cycle();
            table.power_cycle(rng.below(table.unflushed_batches() as u64 + 1) as usize);
            let [kept, rebuilt] = [&table, &MemoryTable::new()].map(|table| open(&disk, table).unwrap().reader());
            for name in blocks.iter().map(|block| block.multihash()) {
                let found = kept.get(name).unwrap();
                assert!(found != Lookup::Damaged && found == rebuilt.get(name).unwrap(), "seed {seed}, life {life}");
            }
        }
    }
}
