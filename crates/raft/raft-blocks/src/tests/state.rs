use std::io;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore, Multihash};
use blockraft_raft::{App, Snapshot, SnapshotReader};
use futures::executor::block_on;

use crate::blocks::Blocks;
use crate::command::Command::{Delete, Put};

pub(super) fn block(number: u32) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_string())
}

pub(super) fn hash(number: u32) -> Multihash {
    *block(number).multihash()
}

fn with(numbers: impl IntoIterator<Item = u32>) -> (Blocks, Arc<MemoryStore>) {
    let store = Arc::new(MemoryStore::new());
    let mut blocks = Blocks::shared(store.clone());
    numbers.into_iter().for_each(|number| assert!(blocks.apply(Put(block(number)))));
    (blocks, store)
}

pub(super) fn bytes(snapshot: Snapshot) -> Vec<u8> {
    let mut bytes = Vec::new();
    snapshot.write_to(&mut bytes).unwrap();
    bytes
}

pub(super) fn restore(blocks: &mut impl App, mut bytes: &[u8]) -> io::Result<()> {
    blocks.restore(SnapshotReader::new(&mut bytes))
}

fn stored(store: &MemoryStore) -> Vec<u32> {
    (0..10).filter(|number| block_on(store.has(hash(*number))).unwrap()).collect()
}

#[test]
fn snapshots_stay_frozen_during_puts_deletes_and_restores() {
    let (mut blocks, store) = with([1, 2, 3]);
    let expected = bytes(blocks.snapshot());
    let first = blocks.snapshot();
    let second = blocks.snapshot();
    for command in [Delete(hash(1)), Delete(hash(2)), Put(block(2)), Put(block(4)), Delete(hash(4))] {
        assert!(blocks.apply(command));
    }
    assert_eq!((blocks.get(hash(1)).unwrap(), stored(&store)), (None, vec![1, 2, 3]));
    assert_eq!(bytes(first), expected);
    restore(&mut blocks, &bytes(with([2, 5]).0.snapshot())).unwrap();
    assert_eq!(bytes(second), expected);
    assert_eq!(stored(&store), [2, 5]);
}

#[test]
fn an_unwritten_snapshot_releases_its_blocks_at_the_next_command() {
    let (mut blocks, store) = with([1]);
    let snapshot = blocks.snapshot();
    blocks.apply(Delete(hash(1)));
    drop(snapshot);
    blocks.apply(Put(block(2)));
    assert_eq!(stored(&store), [2]);
}

#[test]
fn a_snapshot_of_several_batches_replaces_all_blocks() {
    let ((source, _), (mut target, store)) = (with(1..=1001), with([0]));
    restore(&mut target, &bytes(source.snapshot())).unwrap();
    assert!(target.list(source.list(None).next()).eq(source.list(None).skip(1)));
    assert_eq!((target.count(), block_on(store.count()).unwrap()), (1001, 1001));
}

#[test]
fn blocks_from_before_the_first_start_are_neither_served_nor_deleted_unasked() {
    let store = with([1, 2]).1;
    let mut blocks = Blocks::shared(store.clone());
    assert!(!blocks.apply(Delete(hash(1))));
    restore(&mut blocks, &bytes(with([3]).0.snapshot())).unwrap();
    assert_eq!((blocks.get(hash(1)).unwrap(), stored(&store)), (None, vec![1, 2, 3]));
    assert!(blocks.apply(Put(block(2))));
    assert!(blocks.untracked(None).unwrap().entries.iter().map(|listed| listed.multihash).eq([hash(1)]));
    blocks.delete_untracked([hash(1)]).unwrap_err();
    blocks.give_up_untracked().unwrap();
    blocks.delete_untracked([1, 2].map(hash)).unwrap();
    assert_eq!(stored(&store), [2, 3]);
}

#[test]
fn a_damaged_or_lost_block_fails_reads_and_snapshots_until_it_is_put_again() {
    let (mut blocks, store) = with([1, 2]);
    // The damage comes after this call, so the snapshot fails only if it streams from the store.
    let snapshot = blocks.snapshot();
    store.damage(&hash(1));
    block_on(store.delete(hash(2))).unwrap();
    assert!(snapshot.write_to(&mut io::sink()).is_err());
    for number in [1, 2] {
        assert_eq!(blocks.get(hash(number)).unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(!blocks.apply(Put(block(number))));
        assert_eq!(blocks.get(hash(number)).unwrap(), Some(block(number)));
    }
}

#[test]
fn commands_and_snapshots_keep_their_bytes_and_are_verified() {
    let name = [&[34], hash(7).as_bytes()].concat();
    let golden = [&[2, 0, 0, 0, 1, 1, 35, 0, 0, 0][..], &name, &[38, 0, 0, 0, 0], &name, &[1, b'7']].concat();
    assert_eq!(bytes(with([7]).0.snapshot()), golden);
    assert_eq!(bytes(Snapshot::of_items([Delete(hash(7))])), [&[36, 0, 0, 0, 1][..], &name].concat());
    for index in [4, 20, golden.len() - 1] {
        let mut wrong = golden.clone();
        wrong[index] ^= 2;
        assert!(restore(&mut with([]).0, &wrong).is_err());
    }
}

/// The crate's documentation runs it.
#[test]
fn the_store_of_the_example_has_at_most_25_lines() {
    let lines = include_str!("../../examples/block_store.rs").lines();
    let store = lines.skip_while(|line| !line.starts_with("#[derive")).take_while(|line| *line != "#[tokio::main]");
    assert!((10..=25).contains(&store.count()));
}
