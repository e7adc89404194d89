//! A limit on the total size of the segment files.

use std::ops::Range;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, PutOutcome, WriteError};
use futures::executor::block_on;
use futures::future::{join, try_join_all};

use crate::size_limit::StoreSizeLimit;
use crate::{CompactionThreshold, Disk, MemoryDisk, MemoryTable, Options, SegmentStore, Segments, Write, Written};

const BOUND: u64 = 4 << 20;
const CEILING: u64 = BOUND / 16 * 15;
const BLOCK_BYTES: u64 = 4 << 10;
/// How many payloads fit within the size limit.
const BLOCKS: u64 = BOUND / BLOCK_BYTES;

fn block(n: u64) -> Block {
    Block::hash(HashCode::Blake3, n.to_le_bytes().repeat(BLOCK_BYTES as usize / 8))
}

fn blocks(numbers: Range<u64>) -> Vec<Block> {
    numbers.map(block).collect()
}

fn puts(numbers: Range<u64>) -> Vec<Write> {
    numbers.map(|n| Write::Put(block(n))).collect()
}

fn deletes(numbers: impl Iterator<Item = u64>) -> Vec<Write> {
    numbers.map(|n| Write::Delete(*block(n).multihash())).collect()
}

fn open(disk: &MemoryDisk, table: &MemoryTable, bound: Option<u64>) -> Segments {
    let mut segments = Segments::open(Arc::new(disk.clone()), Arc::new(table.clone()), Options::default()).unwrap();
    segments.set_size_limit(bound.map(|bytes| StoreSizeLimit::new(bytes).unwrap())).unwrap();
    segments
}

fn store(disk: &MemoryDisk, options: Options) -> SegmentStore {
    let store = SegmentStore::open_on(Arc::new(disk.clone()), Arc::new(MemoryTable::new()), options).unwrap();
    store.size_limit_bytes(Some(BOUND)).unwrap();
    store
}

fn used_bytes(disk: &MemoryDisk) -> u64 {
    u64::MAX - disk.free_bytes().unwrap()
}

fn settle(segments: &mut Segments) {
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
}

#[test]
fn puts_end_at_fifteen_sixteenths_and_reserved_puts_at_the_bound() {
    let disk = MemoryDisk::new(1);
    let store = store(&disk, Options::default());
    let refusal = block_on(store.put_many(&blocks(0..BLOCKS))).unwrap_err();
    let WriteError::Full { free_bytes, reserve_bytes } = refusal else { panic!("{refusal}") };
    assert_eq!((free_bytes, reserve_bytes), (BOUND - used_bytes(&disk), BOUND / 16));
    assert!((CEILING - BOUND / 128..=CEILING).contains(&disk.peak_bytes()), "{}", disk.peak_bytes());

    let refused = (BLOCKS..2 * BLOCKS).find_map(|n| block_on(store.put_reserved(block(n))).err());
    assert!(matches!(refused, Some(WriteError::Full { .. })), "{refused:?}");
    assert!((BOUND - BOUND / 128..=BOUND).contains(&disk.peak_bytes()), "{}", disk.peak_bytes());
    assert_eq!(block_on(store.put(block(0))).unwrap(), PutOutcome::AlreadyPresent);
    assert_eq!(block_on(store.free_bytes()), disk.free_bytes().ok());

    store.size_limit_bytes(None).unwrap();
    block_on(store.put_many(&blocks(0..2 * BLOCKS))).unwrap();
}

#[test]
fn a_bound_below_two_mebibytes_is_refused() {
    let store = store(&MemoryDisk::new(1), Options::default());
    assert_eq!(store.size_limit_bytes(Some((2 << 20) - 1)).unwrap_err().to_string(), "bound_bytes is out of range");
    store.size_limit_bytes(Some(2 << 20)).unwrap();
    store.size_limit_bytes(Some(u64::MAX)).unwrap();
    block_on(store.put(block(0))).unwrap();
}

#[test]
fn the_reserve_of_the_disk_still_applies() {
    let disk = MemoryDisk::new(1);
    disk.set_capacity_bytes(BOUND / 2);
    let store = store(&disk, Options { reserve_bytes: BOUND / 4, ..Options::default() });
    let refusal = block_on(store.put_many(&blocks(0..BLOCKS / 3))).unwrap_err();
    assert!(matches!(refusal, WriteError::Full { reserve_bytes, .. } if reserve_bytes == BOUND / 4), "{refusal}");
}

#[test]
fn segments_and_extents_follow_the_smaller_of_bound_and_options() {
    let small = Options { segment_bytes_max: BOUND / 64, extent_bytes: BOUND / 128, ..Options::default() };
    for (options, segment_bytes, extent_bytes) in
        [(Options::default(), BOUND / 32, BOUND / 32), (small, BOUND / 64, BOUND / 128)]
    {
        let disk = MemoryDisk::new(1);
        let store = store(&disk, options);
        block_on(store.put(block(0))).unwrap();
        assert_eq!(used_bytes(&disk), 4_096 + extent_bytes);
        block_on(store.put_many(&blocks(1..BLOCKS / 2))).unwrap();
        let longest = disk.list().unwrap().iter().map(|name| disk.bytes_of(name).unwrap().len() as u64).max().unwrap();
        assert!(longest.abs_diff(segment_bytes) <= BLOCK_BYTES, "{longest}");
    }
}

#[test]
fn the_count_of_bytes_matches_the_disk_also_after_an_opening() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table, Some(BOUND));
    segments.write(&puts(0..300)).unwrap();
    segments.write(&deletes(0..100)).unwrap();
    settle(&mut segments);
    assert_eq!(segments.file_bytes(), used_bytes(&disk));
    drop(segments);
    for table in [table, MemoryTable::new()] {
        assert_eq!(open(&disk, &table, Some(BOUND)).file_bytes(), used_bytes(&disk));
    }
}

#[test]
fn a_store_far_above_its_new_bound_shrinks() {
    let disk = MemoryDisk::new(1);
    let mut segments = open(&disk, &MemoryTable::new(), None);
    segments.write(&puts(0..3 * BLOCKS)).unwrap();
    segments.set_size_limit(Some(StoreSizeLimit::new(BOUND).unwrap())).unwrap();
    let new = puts(3 * BLOCKS..3 * BLOCKS + 1);
    assert!(matches!(segments.write(&new).unwrap()[0], Written::BeyondSizeLimit { free_bytes: 0, .. }));
    let kept = 3 * BLOCKS - BLOCKS / 2..3 * BLOCKS;
    assert!(segments.write(&deletes(0..kept.start)).unwrap().iter().all(|written| *written == Written::Deleted));
    settle(&mut segments);
    assert!(used_bytes(&disk) <= BOUND / 8 * 5, "{}", used_bytes(&disk));
    assert_eq!(segments.write(&new).unwrap(), [Written::Created]);
    for block in blocks(kept) {
        assert_eq!(segments.reader().get(block.multihash()).unwrap(), Lookup::Present(block));
    }
}

#[test]
fn a_round_of_the_writer_removes_several_dead_segments_and_copies_no_half_dead_one() {
    for (bound, removed) in [(Some(BOUND), 8), (None, 0)] {
        let mut segments = open(&MemoryDisk::new(1), &MemoryTable::new(), Some(BOUND));
        segments.write(&puts(0..BLOCKS / 4 * 3)).unwrap();
        // A segment has 30 blocks.
        segments.write(&deletes(0..8 * 30 + 20)).unwrap();
        segments.set_size_limit(bound.map(|bytes| StoreSizeLimit::new(bytes).unwrap())).unwrap();
        segments.remove_dead().unwrap();
        assert_eq!((segments.status().segments_removed, segments.status().bytes_copied), (removed, 0));
        assert_eq!(segments.has_compaction_due(CompactionThreshold::Lazy), bound.is_none());
    }
}

#[test]
fn compaction_becomes_thorough_before_the_files_reach_the_reserve() {
    let disk = MemoryDisk::new(1);
    let mut segments = open(&disk, &MemoryTable::new(), Some(BOUND));
    segments.write(&puts(0..BLOCKS / 8 * 7)).unwrap();
    segments.write(&deletes((0..BLOCKS / 8 * 7).step_by(6))).unwrap();
    assert!(used_bytes(&disk) > BOUND / 8 * 7);
    settle(&mut segments);
    assert!(used_bytes(&disk) <= BOUND / 8 * 7);
}

#[test]
fn scattered_deletes_cause_no_refusal_at_three_quarters_even_without_rounds_for_compaction() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table, Some(BOUND));
    let mut rng = super::TestRng::new(1);
    let mut live: Vec<u64> = (0..BLOCKS / 4 * 3).collect();
    segments.write(&puts(0..BLOCKS / 4 * 3)).unwrap();
    for first in (BLOCKS..3 * BLOCKS).step_by(64) {
        let mut writes = Vec::new();
        for n in first..first + 64 {
            let old = std::mem::replace(&mut live[rng.below(BLOCKS / 4 * 3) as usize], n);
            writes.extend([Write::Delete(*block(old).multihash()), Write::Put(block(n))]);
        }
        assert_eq!(segments.write(&writes).unwrap(), [Written::Deleted, Written::Created].repeat(64));
    }
    assert!(disk.peak_bytes() <= BOUND, "{}", disk.peak_bytes());
    drop(segments);
    disk.power_cycle();
    let segments = open(&disk, &MemoryTable::new(), None);
    assert_eq!(segments.status().blocks, live.len() as u64);
    for block in live.into_iter().map(block) {
        assert_eq!(segments.reader().get(block.multihash()).unwrap(), Lookup::Present(block));
    }
}

#[test]
fn twenty_times_the_bound_stream_through_without_a_refusal_and_with_little_copying() {
    let disk = MemoryDisk::new(1);
    let store = store(&disk, Options::default());
    let mut oldest = 0;
    for first in (0..20 * BLOCKS).step_by(64) {
        // Above 5/8 the oldest blocks are deleted down to 1/2, while the next puts arrive.
        let kept_from = if first - oldest > BLOCKS / 8 * 5 { first - BLOCKS / 2 } else { oldest };
        let evicted = try_join_all((oldest..kept_from).map(|n| store.delete(*block(n).multihash())));
        let (evicted, stored) = block_on(join(evicted, store.put_many(&blocks(first..first + 64))));
        evicted.and(stored).unwrap();
        oldest = kept_from;
    }
    assert!(disk.peak_bytes() <= BOUND, "{}", disk.peak_bytes());
    assert!(store.status().bytes_copied <= BOUND / 5, "{:?}", store.status());
    for block in blocks(oldest..20 * BLOCKS) {
        assert_eq!(block_on(store.get(*block.multihash())).unwrap(), Lookup::Present(block));
    }
}
