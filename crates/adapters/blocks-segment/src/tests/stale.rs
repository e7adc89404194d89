//! Puts over copies that no read has checked.

use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, PutOutcome, VouchedBlock, VouchedStore};
use futures::executor::block_on;

use super::{block, small};
use crate::format::RecordKind;
use crate::format::segment::RECORDS_FROM;
use crate::{MemoryDisk, MemoryTable, SegmentStore};

const FIRST: &str = "0000000000000001.segment";

fn open(disk: &MemoryDisk) -> SegmentStore {
    SegmentStore::open_on(Arc::new(disk.clone()), Arc::new(MemoryTable::new()), small()).unwrap()
}

#[test]
fn a_put_replaces_a_rotten_copy_once() {
    let disk = MemoryDisk::new(1);
    let store = open(&disk);
    block_on(store.put(block(1))).unwrap();
    let body = block(1).bytes().to_vec();
    let at = disk.bytes_of(FIRST).unwrap().windows(body.len()).position(|window| window == body).unwrap();
    assert!(disk.flip_bit(FIRST, at as u64 + 100, 0));
    let outcomes = block_on(store.put_many(&[block(1), block(1)])).unwrap();
    assert_eq!(outcomes, [PutOutcome::Created, PutOutcome::AlreadyPresent]);
    assert_eq!(block_on(store.get(*block(1).multihash())).unwrap(), Lookup::Present(block(1)));
    assert_eq!((store.status().blocks, store.status().damaged_blocks), (1, 0));
}

#[test]
fn of_two_copies_with_valid_checksums_the_copy_with_the_right_hash_stays() {
    let store = open(&MemoryDisk::new(1));
    let name = *block(1).multihash();
    let wrong = [VouchedBlock::receive(name, "other bytes", crc32c::crc32c(b"other bytes")).unwrap()];
    block_on(store.put_vouched(&wrong)).unwrap();
    assert_eq!(block_on(store.put(block(1))).unwrap(), PutOutcome::Created);
    assert_eq!(block_on(store.put_vouched(&wrong)).unwrap(), [PutOutcome::AlreadyPresent]);
    assert_eq!(block_on(store.get(name)).unwrap(), Lookup::Present(block(1)));
}

#[test]
fn the_check_of_a_long_copy_notices_a_flipped_bit_in_any_piece() {
    for length in [1, 96 << 10, (96 << 10) + 1, 300_000] {
        let disk = MemoryDisk::new(1);
        let store = open(&disk);
        let block = Block::hash(HashCode::Sha2_256, (0..251).cycle().take(length).collect::<Vec<u8>>());
        let is_intact = || block_on(store.is_intact(*block.multihash())).unwrap();
        block_on(store.put(block.clone())).unwrap();
        let body = RECORDS_FROM + RecordKind::Block(*block.multihash()).header_bytes();
        for at in [0, length / 2, length - 1] {
            assert!(is_intact(), "{length}");
            assert!(disk.flip_bit(FIRST, body + at as u64, 0));
            assert!(!is_intact(), "byte {at} of {length}");
            assert!(disk.flip_bit(FIRST, body + at as u64, 0));
        }
    }
}
