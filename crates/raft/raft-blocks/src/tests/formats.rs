//! The bytes of commands, snapshots and repairs, which never change.

use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_raft::internal::StoredType;
use blockraft_raft::{App, Snapshot, SnapshotPurpose, SnapshotReader};
use blockraft_table::{KeyRange, MemoryTable, Table};

use crate::blocks::Blocks;
use crate::command::Command::{Delete, Put};
use crate::holds::{HoldRules, Holds};
use crate::key::Key;
use crate::owner::ListChange;
use crate::ownership_record::OwnershipRecord;
use crate::snapshot::entries::Buffer;
use crate::state::{StateCommand, StateReply};
use crate::tests::cids::{encode, with};
use crate::tests::group::{Group, assert_says};
use crate::tests::state::{block, bytes, hash, restore};
use crate::tests::store::{Change, Cids, Store, cid, delete, put};

/// A length of 36, version 1, dag-cbor and the multihash.
fn key(number: u32) -> Vec<u8> {
    [&[36, 1, 0x71], hash(number).as_bytes()].concat()
}

#[test]
fn the_type_check_reaches_all_parts_of_the_stored_types() {
    let unchecked = [
        StoredType::unchecked_parts::<Option<(Key, Holds)>>(),
        StoredType::unchecked_parts::<HoldRules>(),
        StoredType::unchecked_parts::<Option<(Buffer, Buffer)>>(),
        StoredType::unchecked_parts::<Change>(),
        StoredType::unchecked_parts::<StateCommand<u8, Store>>(),
        StoredType::unchecked_parts::<StateReply<u8>>(),
    ];
    assert!(unchecked.iter().all(Vec::is_empty), "{unchecked:?}");
}

#[test]
fn cid_commands_keep_their_bytes() {
    assert_eq!(encode(put(7)), [&[64][..], &key(7), &[1, 1, b'7']].concat());
    assert_eq!(encode(delete(7)), [&[64][..], &key(7), &[0]].concat());
}

#[test]
fn snapshots_by_cid_keep_their_bytes() {
    let (mut blocks, store) = with([7, 8]);
    let _holds_the_deleted_block = blocks.snapshot();
    blocks.apply(delete(8));
    let full = [&[2, 0, 0, 0, 3, 1, 37, 0, 0, 0][..], &key(7), &[41, 0, 0, 0, 64], &key(7), &[1, 1, b'7']].concat();
    let local = [&[2, 0, 0, 0, 4, 1, 37, 0, 0, 0][..], &key(7), &[1, 0, 0, 0, 1, 37, 0, 0, 0], &key(8)].concat();
    assert_eq!((&bytes(blocks.snapshot()), &bytes(blocks.local_snapshot().unwrap())), (&full, &local));
    store.assert_holds([7, 8]);
    for golden in [full, local] {
        let mut restored = with([]).0;
        restore(&mut restored, &golden).unwrap();
        assert!(restored.list(None).eq([cid(7)]));
        assert_says(&restore(&mut Blocks::new(MemoryStore::new()), &golden).unwrap_err(), "don't switch");
    }
}

#[test]
fn adoptions_and_snapshots_without_blocks_keep_their_bytes() {
    assert_eq!(encode(Change::adopt(cid(7), None)), [&[65][..], &key(7), &[0]].concat());
    let list = [&[2, 0, 0, 0, 7, 1, 37, 0, 0, 0][..], &key(7)].concat();
    assert_eq!(bytes(with([7]).0.0.snapshot_for(SnapshotPurpose::CatchUp).unwrap()), list);
    let local =
        [&[2, 0, 0, 0, 8, 1, 37, 0, 0, 0][..], &key(7), &[1, 0, 0, 0, 0, 1, 0, 0, 0, 1, 37, 0, 0, 0], &key(7)].concat();
    let lost = [&[2, 0, 0, 0, 3, 1, 37, 0, 0, 0][..], &key(7), &[39, 0, 0, 0, 64], &key(7), &[0]].concat();
    for golden in [&list, &local, &lost] {
        let mut restored = with([]).0;
        restore(&mut restored, golden).unwrap();
        assert!(restored.list(None).eq([cid(7)]) && restored.list_missing(None).eq([cid(7)]));
        assert_eq!(bytes(restored.local_snapshot().unwrap()), local);
    }
}

#[test]
fn a_list_on_disk_keeps_its_bytes() {
    let table = MemoryTable::new();
    let mut blocks = Cids::on_disk(Store::default(), table.clone()).unwrap();
    blocks.apply(Change::adopt(cid(7), None));
    let database = blocks.database().unwrap();
    database.request_table().unwrap().store(9, Some(b"r")).unwrap();
    database.commit(b"p").and_then(|()| database.sync()).unwrap();
    let row = |tag: u8| ([&[tag], &key(7)[1..]].concat(), Vec::new());
    let header = (vec![0], vec![1, 3, 1, 1, 0, 1, 1, b'p']);
    let request = (vec![4, 0, 0, 0, 0, 0, 0, 0, 9], vec![b'r']);
    assert_eq!(table.view().scan(KeyRange { first: &[], end: &[255] }, 9).unwrap(), [header, row(1), row(2), request]);
}

/// Has all rules, an entry, and the block 7, which the store had no space for.
fn extended(blocks: &mut Cids, store: &Store) {
    store.set_capacity(Some(0));
    for command in [Change::ignore_codecs(), Change::adopt(cid(8), Some(0)), delete(8), put(7)] {
        blocks.apply(command);
    }
    blocks.0.owner.change_list(ListChange::SetEntry(b"k", Some(b"v".to_vec()))).unwrap();
}

/// The fingerprint of the block 8, as a varint.
const FINGERPRINT: [u8; 9] = [167, 202, 189, 128, 238, 230, 255, 247, 22];

#[test]
fn rules_entries_and_held_blocks_keep_their_bytes_in_a_snapshot() {
    assert_eq!(
        encode(Change::adopt(cid(7), Some(258))),
        [&[66][..], &key(7), &[1, 8, 2, 1, 0, 0, 0, 0, 0, 0]].concat()
    );
    assert_eq!(encode(Change::ignore_codecs()), [67, 4, 1, 0, 0, 0, 0]);
    let item = |parts: &[&[u8]]| [&(parts.concat().len() as u32).to_le_bytes()[..], &parts.concat()].concat();
    let golden = [
        item(&[&[32, 0]]),
        [item(&[&[33, 1]]), item(&[&[1]]), item(&[&FINGERPRINT])].concat(),
        [item(&[&[34, 1]]), item(&[&[64], &key(7), &[1, 1, b'7']])].concat(),
        [item(&[&[35, 0]]), item(&[&[1, 1, b'k', 1, b'v']]), item(&[&[0]])].concat(),
        [item(&[&[4, 1]]), item(&[&key(7)]), item(&[&[0]])].concat(),
    ]
    .concat();
    let (mut blocks, store) = with([]);
    extended(&mut blocks, &store);
    assert_eq!(bytes(blocks.local_snapshot().unwrap()), golden);
    let mut restored = Cids::durable(store);
    restore(&mut restored, &golden).unwrap();
    assert_eq!(bytes(restored.local_snapshot().unwrap()), golden);
}

#[test]
fn rules_entries_and_held_blocks_keep_their_bytes_on_disk() {
    let table = MemoryTable::new();
    let store = Store::default();
    let mut blocks = Cids::on_disk(store.clone(), table.clone()).unwrap();
    extended(&mut blocks, &store);
    let database = blocks.database().unwrap();
    database.commit(b"p").and_then(|()| database.sync()).unwrap();
    let rows = [
        (vec![0], vec![2, 3, 1, 0, 0, 1, 1, b'p']),
        ([&[1], &key(7)[1..]].concat(), Vec::new()),
        ([&[5], &key(7)[1..]].concat(), vec![b'7']),
        (vec![6], [&[1, 1, 1, 1][..], &FINGERPRINT].concat()),
        (vec![7, b'k'], vec![b'v']),
    ];
    assert_eq!(table.view().scan(KeyRange { first: &[], end: &[255] }, 9).unwrap(), rows);
}

#[test]
fn a_command_with_state_and_the_record_of_a_store_keep_their_bytes() {
    let command = StateCommand::<u8, Store>::with_blocks(9, [(cid(7), "7")]).unwrap();
    let golden = [&[68, 0, 0, 9, 1, 64][..], &key(7), &[1, 1, b'7']].concat();
    assert_eq!(bytes(Snapshot::of_items([command])).split_off(4), golden);
    let record = OwnershipRecord { label: Some("l".into()), claims: 3, is_joining: true, ..OwnershipRecord::default() };
    assert_eq!(record.encode().unwrap(), [1, 1, 1, b'l', 3, 0, 1, 0, 0]);
    let of_release_0_7 = [1, 1, 1, b'l', 3, 0, 1, 0];
    assert_eq!(OwnershipRecord::decode(Some(&of_release_0_7)).unwrap().as_ref(), Some(&record));
    let record = OwnershipRecord { may_delete_untracked: true, ..record };
    assert_eq!(record.encode().unwrap(), [1, 1, 1, b'l', 3, 0, 1, 0, 1]);
    assert_eq!(OwnershipRecord::decode(Some(&[1, 1, 1, b'l', 3, 0, 1, 0, 1, 99])).unwrap(), Some(record));
}

#[test]
fn local_snapshots_by_multihash_keep_their_bytes() {
    let [mut blocks, mut restored] = [(); 2].map(|()| Blocks::durable(Arc::new(MemoryStore::new())));
    assert!(blocks.apply(Put(block(7))) && blocks.apply(Put(block(8))));
    let _holds_the_deleted_block = blocks.snapshot();
    blocks.apply(Delete(hash(8)));
    let golden = [
        &[2, 0, 0, 0, 2, 1, 35, 0, 0, 0, 34],
        hash(7).as_bytes(),
        &[1, 0, 0, 0, 1, 35, 0, 0, 0, 34],
        hash(8).as_bytes(),
    ]
    .concat();
    assert_eq!(bytes(blocks.local_snapshot().unwrap()), golden);
    restore(&mut restored, &golden).unwrap();
    assert!(restored.list(None).eq([hash(7)]));
    assert_says(&restore(&mut with([]).0, &golden).unwrap_err(), "don't switch");
}

#[test]
fn a_restore_leaves_the_rest_of_a_larger_snapshot_unread() {
    let (mut blocks, store) = with([7]);
    // An application that contains the blocks appends its own state, such as a root.
    let root = bytes(Snapshot::of_items([cid(7).to_bytes()]));
    for snapshot in [blocks.snapshot(), blocks.local_snapshot().unwrap()].map(bytes) {
        let whole = [snapshot, root.clone()].concat();
        let mut rest = whole.as_slice();
        blocks.restore(SnapshotReader::new(&mut rest)).unwrap();
        store.assert_holds([7]);
        assert_eq!(rest, root);
    }
}

#[tokio::test(start_paused = true)]
async fn repair_requests_and_responses_keep_their_bytes() {
    let mut group = Group::of(2, 9).await;
    [(1, 7), (1, 8), (2, 8)].into_iter().for_each(|(id, number)| group.store(id).damage(&cid(number)));
    group.traffic.lock().frames = Some(Vec::new());
    let reads = group[1].read(|blocks| [7, 8].map(|number| blocks.get(&cid(number)))).await.unwrap();
    futures::future::join_all(reads).await;
    let traffic = group.traffic.lock();
    let request = [&[2][..], &key(8), &key(7)].concat();
    assert!(traffic.frames.iter().flatten().any(|frame| frame.ends_with(&request)));
    assert_eq!(traffic.transfers[0], [2, 0, 1, 1, b'7', 1, 0][..], "two blocks, and one denial");
}
