//! Power cuts, failing stores, shutdowns and changes between the kinds of store.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_raft::App;

use crate::blocks::Blocks;
use crate::command::Command::Put;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::state::block;
use crate::tests::store::{Cids, WriteOutcome, cid, delete, put};

#[tokio::test(start_paused = true)]
pub(super) async fn a_power_cut_of_the_only_member_loses_no_put() {
    for outcome in [WriteOutcome::Kept, WriteOutcome::Lost, WriteOutcome::Torn] {
        for has_snapshot in [false, true] {
            let mut group = Group::of(1, 20).await;
            if has_snapshot {
                group.compact().await;
            }
            group[1].append_entries([delete(0), delete(1), put(20), put(21)]).await.unwrap();
            group.put(1, [1]).await;
            group.crash(1).await;
            group.store(1).cut_power(|| outcome);
            group.start(1).await;
            group.until_missing(1, 0).await;
            group.store(1).assert_holds(1..22);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_replaces_the_replay_also_replaces_torn_blocks() {
    let mut group = Group::of(3, 3).await;
    group.compact().await;
    group[3].append_entry(delete(1)).await.unwrap();
    group.put(3, [1]).await;
    group.crash(3).await;
    group.store(3).cut_power(|| WriteOutcome::Torn);
    group.put(1, [3]).await;
    group.compact().await;
    group.start(3).await;
    group.until_missing(3, 0).await;
    group.store(3).assert_holds(0..4);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_failed_flush_is_never_retried_and_the_log_is_kept() {
    let mut group = Group::of(1, 20).await;
    // The statistics lag behind the reply.
    pass(100).await;
    let store = group.store(1);
    let entries = group[1].stats().log_size;
    store.take_calls();
    store.fail(Some("flush"));
    assert_says(&group[1].snapshot().await.unwrap_err(), "flush is out of order");
    // As after a failed fsync, the writes are gone, and the next call would succeed.
    store.cut_power(|| WriteOutcome::Lost);
    store.fail(None);
    assert_says(&group[1].snapshot().await.unwrap_err(), "flush is out of order");
    assert_says(&soon(group[1].stopped()).await, "fix the store");
    assert_eq!(group[1].stats().log_size, entries);
    assert_eq!(store.take_calls().flushes, 1);
    group.start(1).await;
    group.until_missing(1, 0).await;
    store.assert_holds(0..20);
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_stops_only_its_member_and_the_next_start_repeats_it() {
    for method in ["put_many", "delete_many"] {
        let mut group = Group::of(3, 2).await;
        group.store(3).fail(Some(method));
        group[1].append_entries([delete(0), put(2)]).await.unwrap();
        assert_says(&soon(group[3].stopped()).await, "is out of order");
        group.store(3).fail(None);
        group.start(3).await;
        group.until_missing(3, 0).await;
        group.until_holds(3, 1..3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_holds_the_store_after_a_shutdown_during_a_repair() {
    let mut group = Group::of(3, 2).await;
    let store = group.store(1);
    store.damage(&cid(1));
    group.traffic.lock().loses_transfers = true;
    let read = tokio::spawn(group[1].read(|blocks| blocks.get(&cid(1))).await.unwrap());
    group.until_missing(1, 1).await;
    assert_eq!(Arc::strong_count(&store.0), 3);
    soon(group[1].shutdown()).await;
    assert!(soon(read).await.unwrap().is_err());
    assert_eq!(Arc::strong_count(&store.0), 2);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_volatile_member_can_become_durable_but_not_the_reverse() {
    let mut group = Group::planned(1);
    let store = group.store(1);
    group.start_app(1, Cids::volatile(store.clone())).await.unwrap();
    group.put(1, 0..21).await;
    group.compact().await;
    // The member's files now have every block.
    for app in [Cids::volatile, Cids::durable] {
        group.shut_down(1).await;
        store.replace(BTreeMap::new());
        group.start_app(1, app(store.clone())).await.unwrap();
        group.until_missing(1, 0).await;
        store.assert_holds(0..21);
    }
    group.crash(1).await;
    store.cut_power(|| WriteOutcome::Lost);
    store.take_calls();
    group.start(1).await;
    group.until_missing(1, 0).await;
    assert_eq!(store.take_calls().put_blocks, 0);
    store.assert_holds(0..21);
    group.shut_down(1).await;
    assert_says(&group.start_app(1, Cids::volatile(store)).await.unwrap_err(), "start it with `durable`");
}

#[tokio::test(start_paused = true)]
async fn a_put_replaces_a_torn_copy_that_is_no_longer_replicated() {
    let mut group = Group::of(3, 3).await;
    group.compact().await;
    group.put(3, [3]).await;
    group.crash(3).await;
    group.store(3).cut_power(|| WriteOutcome::Torn);
    group.put(1, [4]).await;
    group[1].append_entry(delete(3)).await.unwrap();
    group.catch_up().await;
    group.compact().await;
    group.start(3).await;
    group.put(3, [3]).await;
    group.until_holds(3, 0..5).await;
}

#[tokio::test(start_paused = true)]
async fn a_start_replaces_the_torn_blocks_of_a_volatile_store() {
    let mut group = Group::planned(1);
    let store = group.store(1);
    group.start_app(1, Cids::volatile(store.clone())).await.unwrap();
    group.put(1, 0..3).await;
    group.crash(1).await;
    store.cut_power(|| WriteOutcome::Torn);
    group.start_app(1, Cids::volatile(store.clone())).await.unwrap();
    group.catch_up().await;
    store.assert_holds(0..3);
}

#[tokio::test(start_paused = true)]
async fn neither_state_machine_opens_the_storage_of_the_other() {
    async fn refusal<A: App, B: App>(written: &Group<A>, app: B) -> String {
        let mut group = Group::planned(1);
        group.storages.insert(1, written.storages[&1].copy());
        match group.start_app(1, app).await {
            Ok(()) => soon(group[1].stopped()).await.to_string(),
            Err(error) => error.to_string(),
        }
    }
    let mut by_cid = Group::of(1, 1).await;
    let mut by_multihash = Group::planned(1);
    by_multihash.start_app(1, Blocks::new(MemoryStore::new())).await.unwrap();
    by_multihash[1].append_entry(Put(block(1))).await.unwrap();
    // First with only a log, then with a snapshot. `formats.rs` checks the advice for data without recorded types.
    for words in ["the command type"; 2] {
        assert_says(&refusal(&by_cid, Blocks::new(MemoryStore::new())).await, words);
        assert_says(&refusal(&by_multihash, Cids::durable(by_cid.store(2))).await, words);
        by_cid[1].snapshot().await.unwrap();
        by_multihash[1].snapshot().await.unwrap();
    }
    by_cid.store(2).assert_holds([]);
}
