//! Nothing relies on a block before the store has flushed it.

use blockraft_raft::{App, SnapshotPurpose};
use blockraft_table::MemoryTable;

use crate::key::Key;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says};
use crate::tests::state::{bytes, restore};
use crate::tests::store::{Cids, Store, WriteOutcome, cid, data, put};

/// A member that has received the list of block 1.
fn with_list() -> (Cids, Store) {
    let (mut blocks, store) = with([]);
    restore(&mut blocks, &bytes(with([1]).0.0.snapshot_for(SnapshotPurpose::CatchUp).unwrap())).unwrap();
    (blocks, store)
}

#[test]
pub(super) fn salvaged_blocks_survive_a_power_cut() {
    let (blocks, store) = with_list();
    blocks.0.salvage(&put(1)).unwrap();
    blocks.0.finish_salvage().unwrap();
    store.cut_power(|| WriteOutcome::Lost);
    store.assert_holds([1]);
}

#[test]
pub(super) fn a_fetched_block_is_missing_until_it_is_flushed() {
    let ((blocks, _), keys) = (with_list(), vec![Key::new(&cid(1).to_bytes())]);
    let response = with([1]).0.0.respond(&postcard::to_vec(&keys).unwrap());
    assert_eq!(blocks.0.store_response(&keys, &response).unwrap().stored, 1);
    assert_eq!(blocks.missing_blocks(), Some(1));
    blocks.0.flush().unwrap();
    assert_eq!(blocks.missing_blocks(), Some(0));
}

/// A second sync may succeed although the first has lost its writes.
#[test]
fn no_flush_follows_one_that_has_panicked() {
    let (blocks, _) = with([1]);
    let flush = || blocks.0.write::<()>(async { panic!("the sync has failed") }, false);
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(flush)).is_err());
    assert!(blocks.0.flush().unwrap_err().to_string().contains("has panicked"));
}

#[test]
pub(super) fn a_fetch_leaves_a_file_alone_that_has_become_intact() {
    let (blocks, store) = with_list();
    let keys = vec![Key::new(&cid(1).to_bytes())];
    let response = with([1]).0.0.respond(&postcard::to_vec(&keys).unwrap());
    store.overwrite(&cid(1), Some(data(1)));
    store.fail(Some("put_many"));
    assert_eq!(blocks.0.store_response(&keys, &response).unwrap().stored, 1);
}

#[test]
pub(super) fn a_block_is_not_stored_before_the_check_after_a_start_has_ended() {
    let (source, _) = with([1]);
    let (mut blocks, store) = with([]);
    restore(&mut blocks, &bytes(source.local_snapshot().unwrap())).unwrap();
    let keys = vec![Key::new(&cid(1).to_bytes())];
    blocks.0.find_missing(&keys).unwrap();
    let response = source.0.respond(&postcard::to_vec(&keys).unwrap());
    assert_eq!(blocks.0.store_response(&keys, &response).unwrap().unstored, keys);
    store.assert_holds([]);
}

#[test]
pub(super) fn the_table_is_not_written_if_the_flush_of_the_store_fails() {
    let store = Store::default();
    let table = MemoryTable::new();
    let mut blocks = Cids::on_disk(store.clone(), table.clone()).unwrap();
    assert!(blocks.apply(put(1)));
    store.fail(Some("flush"));
    assert_says(&blocks.database().unwrap().sync().unwrap_err(), "flush is out of order");
    assert_eq!(Cids::on_disk(store, table).unwrap().count(), 0);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_restart_does_not_trust_the_copy_of_a_missing_block() {
    for group in Group::of_both_kinds(2) {
        let mut group = group.started(3).await;
        group.traffic.lock().loses_transfers = true;
        group.store(2).damage(&cid(1));
        assert!(group.get(2, 1).await.is_err());
        group.compact().await;
        group.crash(2).await;
        group.traffic.lock().loses_transfers = false;
        group.start(2).await;
        group.until_missing(2, 0).await;
        group.store(2).assert_holds(0..3);
    }
}
