//! Batches that end at a page boundary.

use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, Lookup};

use crate::{CompactionThreshold, MemoryDisk, MemoryTable, Options, Segments, Write, Written};

const PAGE: u64 = 4096;
const HEADER: u64 = 72;

fn paged_disk(seed: u64) -> MemoryDisk {
    let disk = MemoryDisk::new(seed);
    disk.set_preferred_page_bytes(PAGE as u32);
    disk
}

fn options() -> Options {
    Options { reserve_bytes: 0, ..Options::default() }
}

/// Opens the store without an index, so that recovery reads all records.
fn open(disk: &MemoryDisk, options: Options) -> Segments {
    let segments = Segments::open(Arc::new(disk.clone()), Arc::new(MemoryTable::new()), options).unwrap();
    let recovered = segments.recovered();
    assert!(recovered.damaged.is_empty() && recovered.gaps.is_empty(), "{recovered:?}");
    segments
}

fn block(byte: u8, record_bytes: u64) -> Block {
    Block::hash(HashCode::Blake3, vec![byte; (record_bytes - HEADER) as usize])
}

fn put(segments: &mut Segments, block: Block) -> Block {
    assert_eq!(segments.write(&[Write::Put(block.clone())]).unwrap(), [Written::Created]);
    block
}

fn has_all(segments: &Segments, blocks: &[Block]) -> bool {
    blocks.iter().all(|block| segments.reader().get(block.multihash()).unwrap() == Lookup::Present(block.clone()))
}

#[test]
fn a_long_batch_ends_at_the_first_page_boundary_with_space_for_a_void() {
    for (record_bytes, padding) in [
        (16 * PAGE + 8, 0),
        (17 * PAGE, 0),
        (17 * PAGE + 8, PAGE - 8),
        (18 * PAGE - 32, 32),
        (18 * PAGE - 24, PAGE + 24),
    ] {
        let disk = paged_disk(1);
        let mut segments = open(&disk, options());
        let blocks = [put(&mut segments, block(1, record_bytes)), put(&mut segments, block(2, 80))];
        assert_eq!(segments.status().dead_bytes, padding, "{record_bytes}");
        assert!(has_all(&open(&disk, options()), &blocks));
    }
}

#[test]
fn padding_exceeds_neither_the_reserved_space_nor_the_segment() {
    for options in [Options { extent_bytes: 0, ..options() }, Options { segment_bytes_max: 19 * PAGE - 8, ..options() }]
    {
        let mut segments = open(&paged_disk(1), options);
        put(&mut segments, block(1, 17 * PAGE + 8));
        assert_eq!(segments.status().dead_bytes, 0, "{options:?}");
    }
}

#[test]
fn a_file_that_ends_within_its_padding_takes_further_blocks() {
    for kept in [0, 8, 32, 512] {
        let disk = paged_disk(1);
        let mut segments = open(&disk, options());
        let first = put(&mut segments, block(1, 17 * PAGE + 8));
        segments.active.file().truncate(18 * PAGE + 8 + kept).unwrap();
        let second = put(&mut open(&disk, options()), block(2, 17 * PAGE + 8));
        assert!(has_all(&open(&disk, options()), &[first, second]), "{kept}");
    }
}

#[test]
fn a_power_cut_in_a_padded_batch_leaves_no_damage() {
    for seed in 0..60 {
        let disk = paged_disk(seed);
        let mut segments = open(&disk, options());
        let first = put(&mut segments, block(1, 17 * PAGE + 8));
        // The steps write the header, the body and the padding, and then sync.
        disk.cut_power_after(seed % 4);
        segments.write(&[Write::Put(block(2, 17 * PAGE + 8))]).unwrap_err();
        disk.power_cycle();
        let third = put(&mut open(&disk, options()), block(3, 17 * PAGE + 8));
        assert!(has_all(&open(&disk, options()), &[first, third]), "seed {seed}");
    }
}

#[test]
fn padding_starts_no_compaction_and_sealed_segments_keep_their_blocks() {
    let disk = paged_disk(1);
    let options = Options { segment_records_max: 16, ..options() };
    let mut segments = open(&disk, options);
    let blocks: Vec<Block> = (0..40).map(|byte| put(&mut segments, block(byte, 17 * PAGE - 24))).collect();
    assert_eq!(segments.status().dead_bytes, 40 * (PAGE + 24));
    assert!(!segments.has_compaction_due(CompactionThreshold::Thorough));
    segments.write(&[Write::Delete(*blocks[0].multihash())]).unwrap();
    (0..10).for_each(|_| segments.compact(CompactionThreshold::Thorough).unwrap());
    assert_eq!(segments.status().segments_removed, 1);
    assert!(has_all(&open(&disk, options), &blocks[1..]));
}
