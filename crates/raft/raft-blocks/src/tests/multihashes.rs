//! Stores that keep one copy for all CIDs of a block.

use blockraft_raft::{App, SnapshotPurpose};
use blockraft_table::MemoryTable;
use cid::Cid;
use futures::executor::block_on;

use crate::tests::cids::{kinds, with};
use crate::tests::state::{bytes, restore};
use crate::tests::store::{Change, Cids, Store, cid, data, delete};

fn by_multihash(numbers: impl IntoIterator<Item = u32>) -> (Cids, Store) {
    let (mut blocks, store) = with([]);
    store.0.lock().is_by_multihash = true;
    numbers.into_iter().for_each(|number| assert!(blocks.apply(put_as(cid(number), number))));
    (blocks, store)
}

fn put_as(cid: Cid, number: u32) -> Change {
    Change::put(cid, data(number)).unwrap()
}

fn version_0(number: u32) -> Cid {
    Cid::new_v0(*cid(number).hash()).unwrap()
}

#[test]
pub(super) fn the_copy_stays_until_its_last_cid_is_deleted_also_after_a_restart() {
    let store = by_multihash([]).1;
    let table = MemoryTable::new();
    let run = |command: Change| {
        let mut blocks = Cids::on_disk(store.clone(), table.clone()).unwrap();
        assert!(blocks.apply(command));
        assert!(blocks.list(None).all(|cid| block_on(blocks.get(&cid)).is_ok()));
        blocks.database().unwrap().sync().unwrap();
    };
    for first in 0..4 {
        let mut cids = kinds();
        cids.into_iter().for_each(|cid| run(put_as(cid, 12)));
        cids.rotate_left(first);
        cids.into_iter().for_each(|cid| run(Change::delete(cid)));
        store.assert_holds([]);
    }
}

#[test]
pub(super) fn the_stores_own_listing_deletes_only_untracked_blocks() {
    let (blocks, store) = by_multihash([1, 2]);
    store.replace(by_multihash([1, 2, 3]).1.blocks());
    blocks.give_up_untracked().unwrap();
    blocks.delete_untracked(store.blocks().into_keys()).unwrap();
    store.assert_holds([1, 2]);
}

#[test]
fn a_snapshot_holds_the_copy_against_the_delete_of_another_cid() {
    let (mut blocks, store) = by_multihash([1]);
    let expected = bytes(blocks.snapshot());
    let snapshot = blocks.snapshot();
    assert!([put_as(version_0(1), 1), delete(1), Change::delete(version_0(1))].into_iter().all(|it| blocks.apply(it)));
    assert_eq!(bytes(snapshot), expected);
    store.assert_holds([]);
}

#[test]
fn a_list_that_changes_the_cid_of_a_block_keeps_its_copy() {
    let (mut blocks, store) = by_multihash([1, 2]);
    let mut source = with([]).0;
    source.apply(put_as(version_0(1), 1));
    restore(&mut blocks, &bytes(source.0.snapshot_for(SnapshotPurpose::CatchUp).unwrap())).unwrap();
    store.assert_holds([1]);
}

#[test]
pub(super) fn a_held_block_that_has_displaced_a_shared_copy_outlasts_the_delete_of_its_cid() {
    let (mut blocks, store) = by_multihash([1]);
    store.make_unreadable(&cid(1));
    store.set_capacity(Some(0));
    assert!(blocks.apply(put_as(version_0(1), 1)));
    assert!(blocks.apply(Change::delete(version_0(1))));
    store.set_capacity(None);
    blocks.apply(delete(2));
    store.assert_holds([1]);
}

#[test]
pub(super) fn a_replaced_log_repairs_the_shared_copy_that_the_put_of_a_deleted_cid_has_torn() {
    let (blocks, store) = by_multihash([1]);
    store.damage(&cid(1));
    blocks.0.salvage(&put_as(version_0(1), 1)).unwrap();
    blocks.0.finish_salvage().unwrap();
    store.assert_holds([1]);
}
