//! Read errors at an opening cost no block once they have passed.

use blockraft_blocks::Lookup;

use super::tombstones::{churn, cold, delete, put};
use super::{block, open};
use crate::active::file_name;
use crate::format::segment::RECORDS_FROM;
use crate::{Disk, MemoryDisk, MemoryTable, Segments};

pub(super) fn present(segments: &Segments) -> Vec<u64> {
    (0..64).filter(|n| segments.reader().get(block(*n).multihash()).unwrap() == Lookup::Present(block(*n))).collect()
}

/// Makes the byte at `offset` and the last byte unreadable.
pub(super) fn fail(disk: &MemoryDisk, segment: u64, offset: u64, reads: u64) {
    let name = file_name(segment);
    for offset in [offset, disk.bytes_of(&name).unwrap().len() as u64 - 1] {
        assert!(disk.fail_reads(&name, offset, reads));
    }
}

pub(super) fn heal(disk: &MemoryDisk, segment: u64) {
    disk.set_file(&file_name(segment), disk.bytes_of(&file_name(segment)).unwrap());
}

/// Four segments. Block 0 is deleted in the second and put again in the third.
fn history() -> (MemoryDisk, Vec<u64>) {
    let (disk, _, mut segments) = cold();
    delete(&mut segments, 0..2);
    put(&mut segments, 100..107);
    delete(&mut segments, 100..107);
    put(&mut segments, 0..1);
    put(&mut segments, 16..31);
    delete(&mut segments, 16..17);
    put(&mut segments, 31..34);
    (disk, present(&segments))
}

#[test]
fn a_single_read_error_hides_no_block_from_a_rebuild() {
    for segment in 1..=4 {
        for offset in [0, RECORDS_FROM] {
            let (disk, expected) = history();
            fail(&disk, segment, offset, 1);
            assert_eq!(present(&open(&disk, &MemoryTable::new()).unwrap()), expected);
        }
    }
}

#[test]
fn records_that_a_rebuild_could_not_read_are_indexed_once_readable() {
    for segment in 1..=4 {
        for (offset, kept) in [0, RECORDS_FROM].into_iter().flat_map(|offset| (0..4).map(move |kept| (offset, kept))) {
            let (disk, mut expected) = history();
            let table = MemoryTable::new();
            fail(&disk, segment, offset, u64::MAX);
            for round in 0..2 {
                let mut segments = open(&disk, &table).unwrap();
                churn(&mut segments, round);
                segments.flush().unwrap();
            }
            heal(&disk, segment);
            open(&disk, &table).unwrap();
            table.power_cycle(kept.min(table.unflushed_batches()));
            let mut segments = open(&disk, &table).unwrap();
            churn(&mut segments, 2);
            let rebuilt = present(&open(&disk, &MemoryTable::new()).unwrap());
            assert!(expected.iter().all(|n| rebuilt.contains(n)));
            // A block that was reported as present, because its tombstone was unreadable, stays present.
            expected.extend([None, Some(1), None, Some(16)][segment as usize - 1]);
            expected.sort_unstable();
            assert_eq!(present(&segments), expected, "segment {segment}, byte {offset}");
            assert_eq!((segments.status().blocks, segments.status().segments_held), (expected.len() as u64, 0));
        }
    }
}

#[test]
fn a_put_outlasts_an_unread_tombstone() {
    let (disk, _) = history();
    fail(&disk, 2, 0, u64::MAX);
    put(&mut open(&disk, &MemoryTable::new()).unwrap(), 1..2);
    heal(&disk, 2);
    assert!(present(&open(&disk, &MemoryTable::new()).unwrap()).contains(&1));
}

#[test]
fn an_unreadable_tail_is_not_cut_off() {
    let (disk, _, segments) = cold();
    let expected = present(&segments);
    let table = MemoryTable::new();
    fail(&disk, 1, RECORDS_FROM, u64::MAX);
    assert_eq!(open(&disk, &table).unwrap().recovered().torn_bytes, 0);
    heal(&disk, 1);
    assert_eq!(present(&open(&disk, &table).unwrap()), expected);
}

#[test]
fn a_segment_that_was_missing_at_a_rebuild_is_indexed_when_it_returns() {
    let (disk, expected) = history();
    let table = MemoryTable::new();
    let bytes = disk.bytes_of(&file_name(1)).unwrap();
    disk.remove(&file_name(1)).unwrap();
    open(&disk, &table).unwrap();
    disk.set_file(&file_name(1), bytes);
    assert_eq!(present(&open(&disk, &table).unwrap()), expected);
}
