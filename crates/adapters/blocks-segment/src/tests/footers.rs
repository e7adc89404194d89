//! An opening skips the tables of segments that the index covers.

use super::open;
use super::tombstones::{delete, put};
use super::unread::present;
use crate::active::file_name;
use crate::format::footer::TRAILER_BYTES;
use crate::format::segment::RECORDS_FROM;
use crate::{CompactionThreshold, Disk, MemoryDisk, MemoryTable};

/// Sealed segments of 16 blocks each, and an active segment with one block.
fn filled(sealed: u64) -> (MemoryDisk, MemoryTable) {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table).unwrap();
    for n in (0..16 * sealed).chain([1_000]) {
        put(&mut segments, n..n + 1);
    }
    segments.flush().unwrap();
    (disk, table)
}

#[test]
fn an_opening_reads_only_header_and_trailer_of_an_indexed_segment() {
    let [(kept_one, lost_one), (kept_two, lost_two)] = [1, 2].map(|sealed| {
        let (disk, table) = filled(sealed);
        let bytes_read = |table: &MemoryTable| {
            disk.take_bytes_read();
            open(&disk, table).unwrap();
            disk.take_bytes_read()
        };
        (bytes_read(&table), bytes_read(&MemoryTable::new()))
    });
    let ends = RECORDS_FROM as usize + TRAILER_BYTES;
    assert_eq!(kept_two - kept_one, ends);
    assert!(ends < lost_two - lost_one, "a rebuild reads the table");
}

#[test]
fn indexed_segments_that_are_truncated_or_missing_are_reported() {
    let (disk, table) = filled(2);
    disk.set_file(&file_name(1), disk.bytes_of(&file_name(1)).unwrap()[..RECORDS_FROM as usize + 16].to_vec());
    disk.remove(&file_name(2)).unwrap();
    let segments = open(&disk, &table).unwrap();
    assert!(segments.recovered().gaps.iter().any(|gap| gap.segment == 1));
    assert_eq!(segments.recovered().lost_segments, [2]);
}

#[test]
fn a_segment_with_a_damaged_table_is_compacted() {
    let (disk, table) = filled(1);
    let name = file_name(1);
    assert!(disk.flip_bit(&name, (disk.bytes_of(&name).unwrap().len() - TRAILER_BYTES - 1) as u64, 1));
    let mut segments = open(&disk, &table).unwrap();
    delete(&mut segments, 2..16);
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
    assert!(disk.bytes_of(&name).is_none());
    assert_eq!(present(&segments), [0, 1]);
}
