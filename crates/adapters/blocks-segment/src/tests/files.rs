//! Any number of segments with a bounded number of open files, and the behaviour at the limit.

use std::sync::Arc;

use blockraft_blocks::{BlockStore, Lookup, ReadError, WriteError};
use futures::executor::block_on;

use super::{block, small};
use crate::active::file_name;
use crate::disk::Disk;
use crate::{CompactionThreshold, MemoryDisk, MemoryTable, OpenFileLimits, SegmentStore, Segments, Write, Written};

fn open(disk: &MemoryDisk, table: &MemoryTable, files: usize) -> Segments {
    let disk = Arc::new(disk.clone());
    let table = Arc::new(table.clone());
    Segments::open_bounded(disk, table, small(), OpenFileLimits::new(files)).unwrap()
}

#[test]
fn a_store_of_many_segments_is_opened_read_and_compacted_with_few_files() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    // The 4 cached files, the active segment and the segment under compaction, and 9 to prove that more can be opened.
    disk.set_open_files_max(4 + 2 + 9);
    let mut segments = open(&disk, &table, 4);
    for n in 0..1_600 {
        assert_eq!(segments.write(&[Write::Put(block(n))]).unwrap(), [Written::Created]);
        assert!(disk.open_files() <= 5, "{} files stay open", disk.open_files());
    }
    // Opening with the existing index, and without an index, so that each segment has to be read.
    for table in [table, MemoryTable::new()] {
        drop(segments);
        assert_eq!(disk.open_files(), 0);
        segments = open(&disk, &table, 4);
        assert!(disk.open_files() <= 5, "{} files stay open", disk.open_files());
        assert_eq!(segments.status().segments, 100);
        for n in 0..1_600 {
            assert_eq!(segments.reader().get(block(n).multihash()).unwrap(), Lookup::Present(block(n)));
        }
    }
    let deletes: Vec<Write> = (0..1_600).filter(|n| n % 8 != 0).map(|n| Write::Delete(*block(n).multihash())).collect();
    segments.write(&deletes).unwrap();
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
    assert!(segments.status().segments_removed > 80);
    for n in (0..1_600).step_by(8) {
        assert_eq!(segments.reader().get(block(n).multihash()).unwrap(), Lookup::Present(block(n)));
    }
}

#[test]
fn puts_are_refused_by_name_while_no_more_files_may_be_opened_and_go_on_afterwards() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let store = SegmentStore::open_on(Arc::new(disk.clone()), Arc::new(table.clone()), small()).unwrap();
    block_on(async {
        for n in 0..40 {
            store.put(block(n)).await.unwrap();
        }
        // As if connections had taken all other files.
        disk.set_open_files_max(1);
        let mut next = 40;
        let refused = loop {
            match store.put(block(next)).await {
                Ok(_) => next += 1,
                Err(refused) => break refused,
            }
        };
        assert!(matches!(refused, WriteError::TooManyFiles), "{refused}");
        assert_eq!(next, 48, "the active segment had room");
        assert!(matches!(store.put(block(next)).await, Err(WriteError::TooManyFiles)));
        // Deletes need no new segment, and compaction waits.
        for n in 0..30 {
            store.delete(*block(n).multihash()).await.unwrap();
        }
        store.reclaim().await.unwrap();
        assert_eq!(store.status().segments, 3);
        // A file that can't be opened is no sign of a damaged block.
        let unread = store.get(*block(31).multihash()).await;
        assert!(matches!(unread, Err(ReadError::Failed { .. })), "{unread:?}");
        assert_eq!(store.status().damaged_blocks, 0);

        disk.set_open_files_max(usize::MAX);
        for n in 48..80 {
            store.put(block(n)).await.unwrap();
        }
        store.reclaim().await.unwrap();
        assert!(store.status().segments_removed > 0);
        store.close().await.unwrap();
    });
    drop(store);
    disk.power_cycle();
    let store = SegmentStore::open_on(Arc::new(disk), Arc::new(table), small()).unwrap();
    for n in 0..80 {
        let expected = if n < 30 { Lookup::Absent } else { Lookup::Present(block(n)) };
        assert_eq!(block_on(store.get(*block(n).multihash())).unwrap(), expected);
    }
}

#[test]
fn a_refused_put_keeps_no_other_write_of_its_batch_from_being_done() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table, 4);
    let puts: Vec<Write> = (0..16).map(|n| Write::Put(block(n))).collect();
    segments.write(&puts).unwrap();
    disk.set_open_files_max(1);
    let writes = [Write::Put(block(16)), Write::Delete(*block(3).multihash()), Write::Put(block(4))];
    let written = segments.write(&writes).unwrap();
    // The copy of block 4 can't be opened, and so doesn't count.
    assert_eq!(written, [Written::TooManyFiles, Written::Deleted, Written::TooManyFiles]);
    assert!(!segments.is_poisoned());
    disk.set_open_files_max(usize::MAX);
    assert_eq!(segments.write(&writes).unwrap(), [Written::Created, Written::Absent, Written::AlreadyPresent]);
}

#[test]
fn removed_segments_are_copied_while_open_and_else_reported_as_damage() {
    // With one open file, only the active segment has its blocks still.
    for (files, first_kept, lost) in [(16, 0, 0), (1, 32, 2)] {
        let disk = MemoryDisk::new(1);
        let table = MemoryTable::new();
        let mut segments = open(&disk, &table, files);
        segments.write(&Vec::from_iter((0..40).map(|n| Write::Put(block(n))))).unwrap();
        segments.rescue(1).unwrap();
        assert_eq!((segments.reader().files().missing().unwrap(), segments.status().bytes_copied), (vec![], 0));
        (1..=3).for_each(|segment| disk.remove(&file_name(segment)).unwrap());
        assert_eq!(segments.reader().files().missing().unwrap(), [3, 2, 1]);
        (1..=3).rev().for_each(|segment| segments.rescue(segment).unwrap());
        assert_eq!((segments.reader().files().missing().unwrap(), segments.status().segments_lost), (vec![], lost));
        for n in 0..first_kept {
            assert_eq!(segments.reader().stat(block(n).multihash()).unwrap(), None);
            assert_eq!(segments.write(&[Write::Put(block(n))]).unwrap(), [Written::Created]);
        }
        drop(segments);
        disk.power_cycle();
        let segments = open(&disk, &table, files);
        assert!(segments.recovered().lost_segments.is_empty());
        for n in 0..40 {
            assert_eq!(segments.reader().get(block(n).multihash()).unwrap(), Lookup::Present(block(n)));
        }
    }
}

#[test]
fn an_emptied_segment_stays_while_the_index_could_not_be_flushed() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table, 4);
    let puts: Vec<Write> = (0..24).map(|n| Write::Put(block(n))).collect();
    segments.write(&puts).unwrap();
    disk.set_open_files_max(1);
    let deletes: Vec<Write> = (0..16).map(|n| Write::Delete(*block(n).multihash())).collect();
    segments.write(&deletes).unwrap();
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
    segments.flush().unwrap();
    assert!(!segments.is_poisoned());
    assert_eq!(segments.status().segments_removed, 0);

    disk.set_open_files_max(usize::MAX);
    segments.write(&[Write::Put(block(24))]).unwrap();
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
    assert_eq!(segments.status().segments_removed, 1);
}
