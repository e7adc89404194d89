//! A copy that can't be read is neither deleted nor counted, and wrong bytes are deleted only if a put leaves them.

use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use blockraft_blocks::hooked::{Hooked, Hooks};
use blockraft_blocks::store::ReadError;
use blockraft_blocks::{BlockStore, MemoryStore, Multihash};
use blockraft_raft::{App, NodeId};

use crate::blocks::Blocks;
use crate::command::Command::Put;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::state::{block, hash};
use crate::tests::store::{Cids, Fate, cid, data, delete, put};

#[tokio::test(start_paused = true)]
pub(super) async fn a_repair_deletes_no_copy_that_it_cannot_read() {
    let mut group = Group::of(2, 3).await;
    let store = group.store(2);
    store.set_capacity(Some(0));
    store.fail(Some("get"));
    for number in 0..3 {
        assert_eq!(group.get(2, number).await.unwrap(), Some(data(number)));
    }
    pass(5_000).await;
    store.assert_holds(0..3);
    store.fail(None);
    group.until_missing(2, 0).await;
}

#[test]
fn a_repeated_or_salvaged_put_deletes_no_copy_that_it_cannot_check() {
    for method in ["get", "has"] {
        let (mut blocks, store) = with([1, 2]);
        store.set_capacity(Some(0));
        store.fail(Some(method));
        assert!(!blocks.apply(put(1)));
        let salvaged = blocks.salvage(&mut [put(2)].into_iter());
        store.assert_holds([1, 2]);
        if method == "get" {
            assert_says(&salvaged.unwrap_err(), "get is out of order");
        } else {
            salvaged.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_copy_that_stays_unreadable_is_not_counted_as_repaired() {
    let mut group = Group::of(3, 3).await;
    let store = group.store(2);
    store.make_unreadable(&cid(1));
    assert_eq!(group.get(2, 1).await.unwrap(), Some(data(1)));
    pass(100).await;
    assert_eq!(group.traffic.lock().transfers.len(), 1, "a second peer's copy wouldn't help");
    assert_says(&soon(group[2].remove_member(NodeId(1))).await.unwrap_err(), "member 2 lacks 1 blocks");

    // The operator removes the file.
    store.overwrite(&cid(1), None);
    store.0.lock().unreadable.clear();
    group.until_missing(2, 0).await;
    store.assert_holds(0..3);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_replaces_copies_is_repaired_without_a_delete() {
    let mut group = Group::of(2, 2).await;
    let store = group.store(2);
    store.0.lock().replaces_copies = true;
    store.damage(&cid(0));
    store.make_unreadable(&cid(1));
    store.fail(Some("delete_many"));
    for number in 0..2 {
        assert_eq!(group.get(2, number).await.unwrap(), Some(data(number)));
    }
    group.until_missing(2, 0).await;
    store.assert_holds(0..2);
}

#[test]
fn a_full_store_gives_up_wrong_bytes_to_make_space_for_the_right_ones() {
    let (mut blocks, store) = with([1, 2]);
    store.0.lock().replaces_copies = true;
    store.set_capacity(Some(2));
    store.damage(&cid(1));
    blocks.apply(put(1));
    store.assert_holds([1, 2]);
}

#[tokio::test(start_paused = true)]
async fn the_log_keeps_a_put_until_its_copy_can_be_read() {
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(1).await;
        let store = group.store(1);
        group.cut_power(1, Fate::Torn).await;
        store.make_unreadable(&cid(0));
        for _ in 0..2 {
            group.start(1).await;
            // The store isn't full, so other puts continue.
            group.put(1, [1]).await;
            assert_eq!(group.get(1, 0).await.unwrap(), Some(data(0)));
            group.until_missing(1, 1).await;
            let _refused_or_without_effect = group[1].snapshot().await;
            pass(2_000).await;
            group.crash(1).await;
        }
        group.start(1).await;
        group.until_missing(1, 1).await;
        store.0.lock().unreadable.clear();
        group.until_missing(1, 0).await;
        group.compact().await;
        store.assert_holds(0..2);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_copy_does_not_hold_up_the_puts_that_wait_for_space() {
    let mut group = Group::of(1, 1).await;
    let store = group.store(1);
    store.make_unreadable(&cid(0));
    group.put(1, [0]).await;
    store.set_capacity(Some(1));
    group.put(1, 1..20).await;
    store.set_capacity(None);
    group.until_missing(1, 1).await;
    store.assert_holds(0..20);
    assert_says(&group[1].snapshot().await.unwrap_err(), "bad sector");
    group[1].append_entry(delete(0)).await.unwrap();
    assert_eq!(group[1].read(Cids::missing_blocks).await.unwrap(), Some(0));
}

#[test]
fn a_store_by_multihash_counts_a_present_copy_only_after_reading_it() {
    let store = Arc::new(Hooked(FailingReads::default()));
    let mut blocks = Blocks::durable(store.clone());
    blocks.apply(Put(block(1)));
    store.0.is_failing.store(true, Ordering::Relaxed);
    blocks.apply(Put(block(1)));
    assert_eq!(blocks.missing_blocks(), Some(1));
    store.0.is_failing.store(false, Ordering::Relaxed);
    blocks.apply(Put(block(1)));
    assert_eq!(blocks.missing_blocks(), Some(0));
    assert_eq!(blocks.get(hash(1)).unwrap(), Some(block(1)));
}

#[derive(Debug, Default)]
struct FailingReads {
    inner: MemoryStore,
    is_failing: AtomicBool,
}

impl Hooks for FailingReads {
    async fn inner(&self) -> &dyn BlockStore {
        &self.inner
    }

    fn before_read(&self, _: &[Multihash]) -> Result<(), ReadError> {
        if self.is_failing.load(Ordering::Relaxed) { Err(ReadError::Closed) } else { Ok(()) }
    }
}
