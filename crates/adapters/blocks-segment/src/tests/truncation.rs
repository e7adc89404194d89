//! Blocks beyond the end of a file, or in a gap, count as missing without a read.

use blockraft_blocks::Lookup;

use super::tombstones::put;
use super::{block, open};
use crate::active::file_name;
use crate::format::segment::RECORDS_FROM;
use crate::{MemoryDisk, MemoryTable, Segments, Write, Written};

/// Blocks 0 to 15 in a sealed segment, and 16 to 23 in the active one.
fn filled() -> (MemoryDisk, MemoryTable) {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table).unwrap();
    (0..BLOCKS).for_each(|n| put(&mut segments, n..n + 1));
    segments.flush().unwrap();
    (disk, table)
}

/// The blocks that a stat doesn't find.
fn missing(segments: &Segments) -> Vec<u64> {
    (0..BLOCKS).filter(|n| segments.reader().stat(block(*n).multihash()).unwrap().is_none()).collect()
}

fn offset_of(disk: &MemoryDisk, table: &MemoryTable, n: u64) -> usize {
    open(disk, table).unwrap().index.get(block(n).multihash()).unwrap().unwrap().offset as usize
}

#[test]
fn blocks_beyond_the_end_of_a_file_stay_missing_until_they_are_put_again() {
    // The cuts are in front of a record, in its header, and in its body.
    for (segment, lost) in [(1, 12..16), (2, 20..BLOCKS)] {
        for kept in [0, 10, 200] {
            let (disk, table) = filled();
            let name = file_name(segment);
            let lost = Vec::from_iter(lost.clone());
            let end = offset_of(&disk, &table, lost[0]) + kept;
            disk.set_file(&name, disk.bytes_of(&name).unwrap()[..end].to_vec());
            let mut segments = open(&disk, &table).unwrap();
            assert_eq!(missing(&segments), lost, "segment {segment}, {kept} bytes kept");
            // The length of a sealed segment was recorded only in its footer.
            let has_gap = segments.recovered().gaps.iter().any(|gap| gap.segment == segment);
            assert_eq!(has_gap, (segment, kept) != (1, 0), "segment {segment}, {kept} bytes kept");

            put(&mut segments, 100..120);
            segments.flush().unwrap();
            drop(segments);
            let mut segments = open(&disk, &table).unwrap();
            assert_eq!(missing(&segments), lost, "after further writes");
            for n in lost {
                assert_eq!(segments.write(&[Write::Put(block(n))]).unwrap(), [Written::Created]);
            }
            drop(segments);
            let segments = open(&disk, &table).unwrap();
            assert!(missing(&segments).is_empty());
            for n in 0..BLOCKS {
                assert_eq!(segments.reader().get(block(n).multihash()).unwrap(), Lookup::Present(block(n)));
            }
        }
    }
}

#[cfg(mutations)]
#[test]
fn a_truncated_segment_that_takes_further_records_is_noticed() {
    crate::mutations::choose(Some("TruncatedSegmentResumed"));
    let noticed = std::panic::catch_unwind(blocks_beyond_the_end_of_a_file_stay_missing_until_they_are_put_again);
    crate::mutations::choose(None);
    assert!(noticed.is_err());
}

#[test]
fn blocks_in_a_zeroed_stretch_are_missing_but_new_records_there_are_not() {
    let (disk, table) = filled();
    let name = file_name(2);
    let from = offset_of(&disk, &table, 20);
    let mut bytes = disk.bytes_of(&name).unwrap();
    bytes[from..].fill(0);
    bytes.extend([0; RECORDS_FROM as usize]);
    disk.set_file(&name, bytes);
    let mut segments = open(&disk, &table).unwrap();
    assert_eq!(missing(&segments), [20, 21, 22, 23]);
    put(&mut segments, 20..22);
    assert_eq!(missing(&segments), [22, 23]);
}

const BLOCKS: u64 = 24;
