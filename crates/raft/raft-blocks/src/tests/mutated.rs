//! Mutated commands, snapshots and repair messages.

use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore};
use blockraft_raft::{App, LogIndex, Snapshot, SnapshotReader};
use blockraft_test_inputs::check_parser;

use crate::command::Command;
use crate::fetch_protocol::FetchOutcome;
use crate::key::Key;
use crate::owner::ListChange;
use crate::replica::BlockStoreReplica;
use crate::tests::cids::{decode, encode, kinds, with};
use crate::tests::state::{block, bytes, hash, restore};
use crate::tests::store::{Change, cid, data, delete};
use crate::tracker::event::Event;

#[test]
fn mutated_commands_put_only_intact_blocks() {
    let block = Block::hash(HashCode::Sha2_256, "block");
    // An item of a snapshot is a length, and then the encoding that commands have in the log.
    let samples = [Command::Delete(*block.multihash()), Command::Put(block)].map(|command| {
        let mut item = Vec::new();
        Snapshot::of_items([command]).write_to(&mut item).unwrap();
        item.split_off(4)
    });
    check_parser(&samples, |bytes| {
        let item = [&(bytes.len() as u32).to_le_bytes(), bytes].concat();
        let Ok(command) = SnapshotReader::new(&mut item.as_slice()).item() else { return false };
        if let Command::Put(block) = command {
            assert!(block.multihash().names(block.bytes()));
        }
        true
    });
}

#[test]
fn mutated_cid_commands_put_only_intact_blocks() {
    let puts = kinds().map(|cid| Change::put(cid, data(12)).unwrap());
    check_parser(&Vec::from_iter(puts.into_iter().chain([delete(1)]).map(encode)), |bytes| {
        let (Some(command), (mut blocks, store)) = (decode(bytes), with([])) else { return false };
        let Ok(replies) = blocks.apply_batch(&mut [(LogIndex(1), command.clone())].into_iter()) else {
            assert!(store.blocks().is_empty());
            return false;
        };
        assert_eq!(decode(&encode(command.clone())).unwrap().cid(), command.cid());
        assert_eq!(replies, [!store.blocks().is_empty()]);
        true
    });
}

#[test]
fn mutated_snapshots_restore_only_valid_cids_and_intact_blocks() {
    let mut source = with([1, 2, 3]).0;
    let _holds_the_deleted_block = source.snapshot();
    source.apply(Change::adopt(cid(3), Some(0)));
    source.apply(delete(3));
    source.0.owner.change_list(ListChange::SetEntry(b"key", Some(b"value".to_vec()))).unwrap();
    check_parser(&[source.snapshot(), source.local_snapshot().unwrap()].map(bytes), |bytes| {
        let (mut blocks, store) = with([]);
        let is_restored = restore(&mut blocks, bytes).is_ok();
        assert!(blocks.list(None).count() == blocks.count() && store.blocks().keys().all(|cid| blocks.has(cid)));
        is_restored
    });
}

type ByMultihash = BlockStoreReplica<Arc<dyn BlockStore>>;

fn replica(numbers: [u32; 2]) -> (Arc<ByMultihash>, Vec<Key>) {
    let replica = ByMultihash::durable(Arc::new(MemoryStore::new()));
    replica.apply(numbers.map(block).map(Command::Put).into_iter()).unwrap();
    (replica, numbers.map(|number| Key::new(hash(number).as_bytes())).into())
}

#[test]
fn mutated_repair_requests_get_only_stored_blocks() {
    let (replica, keys) = replica([1, 2]);
    check_parser(&[postcard::to_vec(&keys).unwrap()], |request| {
        let response = replica.respond(request);
        let blocks: Vec<Option<&[u8]>> = postcard::from_bytes(&response).unwrap();
        assert!(blocks.iter().flatten().all(|bytes| matches!(bytes, [b'1' | b'2'])));
        !blocks.is_empty()
    });
}

#[test]
fn mutated_repair_responses_store_only_intact_blocks() {
    let (replica, keys) = replica([1, 2]);
    check_parser(&[[2, 1, 1, b'1', 1, 1, b'2']], |response| {
        keys.iter().for_each(|key| drop(replica.owner.handle(Event::MissingRestored(key.clone())).unwrap()));
        let FetchOutcome { covered, stored: repaired, .. } =
            replica.store_response(&keys, &response.to_vec().into()).unwrap();
        assert!(repaired <= covered && covered <= 2 && replica.count() == 2);
        assert!(repaired <= b"12".iter().filter(|byte| response.contains(byte)).count());
        repaired > 0
    });
}
