//! CIDs, hash functions and batches, without a group.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_raft::{App, LogIndex, Snapshot, SnapshotReader};
use blockstore::{Blockstore, InMemoryBlockstore};
use bytes::Bytes;
use cid::Cid;
use futures::executor::block_on;

use crate::blockstore_adapter::BlockstoreAdapter;
use crate::cid_blocks::CidBlocks;
use crate::cid_command::{CidCommand, InvalidBlock};
use crate::tests::group::assert_says;
use crate::tests::state::{bytes, hash, restore};
use crate::tests::store::{Change, Cids, DAG_CBOR, RAW, REVERSED, Store, cid, cid_with, data, delete, put};

pub(super) fn with(numbers: impl IntoIterator<Item = u32>) -> (Cids, Store) {
    let store = Store::default();
    let mut blocks = Cids::durable(store.clone());
    numbers.into_iter().for_each(|number| assert!(blocks.apply(put(number))));
    (blocks, store)
}

/// Decodes a command as the log does.
pub(super) fn decode(command: &[u8]) -> Option<Change> {
    let item = [&(command.len() as u32).to_le_bytes(), command].concat();
    SnapshotReader::new(&mut item.as_slice()).item().ok()
}

pub(super) fn encode(command: Change) -> Vec<u8> {
    bytes(Snapshot::of_items([command])).split_off(4)
}

/// The decoded put can't enter a log. If it is in one, the member stops before it stores any block of the batch.
fn assert_refused(command: &[u8], refusal: InvalidBlock) {
    let wrong = decode(command).unwrap();
    let (mut blocks, store) = with([]);
    assert!(Snapshot::of_items([wrong.clone()]).write_to(&mut Vec::new()).is_err());
    let mut batch =
        (0..20).map(put).filter(|put| put.cid() != wrong.cid()).chain([wrong.clone()]).map(|put| (LogIndex(1), put));
    assert_says(&blocks.apply_batch(&mut batch).unwrap_err(), &format!("block {}: {refusal}", wrong.cid()));
    store.assert_holds([]);
}

/// CIDs of every kind for the block 12.
pub(super) fn kinds() -> [Cid; 7] {
    [
        cid(12),
        Cid::new_v0(*cid(12).hash()).unwrap(),
        cid_with(0x70, hash(12).as_bytes()),
        cid_with(RAW, hash(12).as_bytes()),
        cid_with(u64::MAX, Multihash::of(HashCode::Sha2_512, b"12").as_bytes()),
        cid_with(RAW, b"\x00\x0212"),
        cid_with(DAG_CBOR, &[REVERSED as u8, 2, b'2', b'1']),
    ]
}

#[test]
fn each_version_codec_and_hash_function_names_a_block_of_its_own() {
    let ((mut source, _), (mut blocks, store)) = (with([]), with([]));
    for cid in kinds() {
        assert!(source.apply(decode(&encode(Change::put(cid, data(12)).unwrap())).unwrap()));
    }
    restore(&mut blocks, &bytes(source.snapshot())).unwrap();
    let mut left = BTreeMap::from(kinds().map(|cid| (cid, data(12))));
    for cid in kinds() {
        assert!(left.keys().all(|cid| store.copy(cid).is_some()));
        assert!(blocks.list(None).map(|cid| cid.to_bytes()).is_sorted() && blocks.list(None).count() == left.len());
        assert_eq!(block_on(blocks.get(&cid)).unwrap(), left.remove(&cid));
        assert!(blocks.apply(decode(&encode(Change::delete(cid))).unwrap()));
        assert_eq!((blocks.has(&cid), block_on(blocks.get(&cid)).unwrap()), (false, None));
    }
    store.assert_holds([]);
}

#[test]
pub(super) fn wrong_bytes_are_never_proposed_or_stored() {
    for cid in kinds() {
        assert_eq!(Change::put(cid, data(13)).unwrap_err(), InvalidBlock::Mismatch);
        let mut command = encode(Change::put(cid, data(12)).unwrap());
        *command.last_mut().unwrap() ^= 1;
        assert_refused(&command, InvalidBlock::Mismatch);
    }
    let mut snapshot = bytes(with([12]).0.snapshot());
    let (mut blocks, store) = with([]);
    *snapshot.last_mut().unwrap() ^= 1;
    assert!(restore(&mut blocks, &snapshot).is_err());
    store.assert_holds([]);
}

#[test]
fn truncated_digests_and_unknown_hash_functions_are_refused() {
    for (multihash, refusal) in [
        (&cid(12).hash().truncate(20).to_bytes()[..], InvalidBlock::UnknownHash { code: 0x12, length: 20 }),
        (b"\x12\x00", InvalidBlock::UnknownHash { code: 0x12, length: 0 }),
        (b"\x7e\x0221", InvalidBlock::UnknownHash { code: 0x7e, length: 2 }),
        (b"\x7f\x012", InvalidBlock::Mismatch),
        (b"\x00\x011", InvalidBlock::Mismatch),
    ] {
        let cid = cid_with(RAW, multihash);
        assert_eq!(Change::put(cid, data(12)).unwrap_err(), refusal);
        let delete = encode(Change::delete(cid));
        assert_refused(&[&delete[..delete.len() - 1], b"\x01\x0212"].concat(), refusal);
    }
}

#[test]
fn a_batch_has_the_effect_and_the_replies_of_its_commands_one_by_one() {
    // All sequences of four commands on a present and an absent block.
    for sequence in 0..256 {
        let commands =
            [0, 2, 4, 6].map(|shift| [put, delete][(sequence >> shift) & 1](((sequence >> shift) & 2) as u32));
        let (mut single, expected) = with([0]);
        let (mut batched, store) = with([0]);
        store.take_calls();
        let replies = batched.apply_batch(&mut commands.iter().map(|command| (LogIndex(1), command.clone()))).unwrap();
        assert_eq!(replies, commands.map(|command| single.apply(command)));
        assert!(batched.list(None).eq(single.list(None)) && store.blocks() == expected.blocks());
        assert!(store.take_calls().writes <= 2);
    }
}

#[test]
pub(super) fn a_snapshot_holds_deleted_blocks_until_it_is_written() {
    let (mut blocks, store) = with([1, 2]);
    let expected = bytes(blocks.snapshot());
    let snapshot = blocks.snapshot();
    assert_eq!([delete(1), delete(2), put(2)].map(|command| blocks.apply(command)), [true; 3]);
    blocks.give_up_untracked().unwrap();
    blocks.delete_untracked([1, 2].map(cid)).unwrap();
    assert_eq!(bytes(snapshot), expected);
    store.assert_holds([2]);
}

#[test]
fn a_restart_finishes_the_deletes_that_a_snapshot_held_up() {
    let (mut blocks, store) = with([1, 2]);
    let _unwritten = blocks.snapshot();
    blocks.apply(delete(1));
    let local = bytes(blocks.local_snapshot().unwrap());
    store.assert_holds([1, 2]);
    restore(&mut Cids::durable(store.clone()), &local).unwrap();
    store.assert_holds([2]);
}

#[test]
pub(super) fn a_damaged_copy_is_never_served_and_a_put_replaces_it() {
    let store = Store::default();
    let mut blocks = Cids::volatile(store.clone());
    blocks.apply(put(1));
    store.damage(&cid(1));
    assert_says(&block_on(blocks.get(&cid(1))).unwrap_err(), "damaged or missing");
    assert!(!blocks.apply(put(1)));
    store.assert_holds([1]);
}

#[test]
fn the_adapter_reaches_the_wrapped_store_and_its_flush() {
    let store = Arc::new(BlockstoreAdapter::new(InMemoryBlockstore::<64>::new(), |_| Err("no sync".into())));
    let mut blocks = CidBlocks::durable(store.clone());
    let commands = [1, 2, 2].map(|number| CidCommand::put(cid(number), data(number)).unwrap());
    assert_eq!(commands.map(|command| blocks.apply(command)), [true, true, false]);
    assert!(blocks.apply(CidCommand::delete(cid(1))));
    let stored = [1, 2].map(|number| block_on(store.inner().get(&cid(number))).unwrap().map(Bytes::from));
    assert_eq!(stored, [None, Some(data(2))]);
    assert_eq!(block_on(blocks.get(&cid(2))).unwrap(), Some(data(2)));
    assert_says(&blocks.local_snapshot().unwrap().write_to(&mut Vec::new()).unwrap_err(), "no sync");
}
