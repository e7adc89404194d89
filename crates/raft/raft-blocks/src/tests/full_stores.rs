//! A full store refuses puts, and a slow flush holds up no read.

use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use blockraft_blocks::{CidStore, StoreResult};
use blockraft_raft::ErrorKind;
use blockraft_table::MemoryTable;
use bytes::Bytes;
use cid::Cid;
use futures::future::join_all;
use tokio::sync::{Notify, Semaphore};

use crate::calls::BlockNode;
use crate::cid_blocks::CidBlocks;
use crate::tests::group::{Group, TEST_TIMEOUT, assert_says, pass, soon, until};
use crate::tests::store::{Store, WriteOutcome, cid, data, delete, put};

#[tokio::test(start_paused = true)]
pub(super) async fn full_stores_refuse_puts_and_still_read_and_delete_also_after_a_restart() {
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(10).await;
        (1..=3).for_each(|id| group.store(id).set_capacity(Some(10)));
        group.put(1, 10..40).await;
        for is_clean in [true, false] {
            for id in 1..=3 {
                let _refused_or_without_effect = group[id].snapshot().await;
            }
            pass(2_000).await;
            for id in 1..=3 {
                if is_clean { group.shut_down(id).await } else { group.cut_power(id, WriteOutcome::Lost).await }
            }
            for id in 1..=3 {
                group.start(id).await;
            }
            group.catch_up().await;
            let refusal = group[2].append_entry(put(40)).await.unwrap_err();
            assert_eq!(refusal.kind(), ErrorKind::StorageFull);
            assert_eq!(group.get(2, 39).await.unwrap(), Some(data(39)));
        }
        assert_eq!(group[3].append_entries((0..32).map(delete)).await.unwrap(), [true; 32]);
        until(async || group[1].append_entry(put(40)).await.is_ok()).await;
        group.catch_up().await;
        group.compact().await;
        (1..=3).for_each(|id| group.store(id).assert_holds(32..41));
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn one_full_voter_stops_puts_at_all_members_until_it_has_space_or_is_down() {
    let mut group = Group::of(3, 2).await;
    group.store(3).set_capacity(Some(2));
    group.put(1, [2]).await;
    pass(50).await;
    assert_says(&group[1].append_entry(put(3)).await.unwrap_err(), "the block store of member 3 is full");
    group.store(3).set_capacity(Some(3));
    until(async || group[1].append_entry(put(3)).await.is_ok()).await;
    pass(50).await;
    assert_eq!(group[2].append_entry(put(4)).await.unwrap_err().kind(), ErrorKind::StorageFull);
    group.shut_down(3).await;
    until(async || group[1].append_entry(put(4)).await.is_ok()).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_serves_the_blocks_that_do_not_fit_into_its_store() {
    let mut group = Group::of(3, 0).await;
    group.shut_down(3).await;
    group.put(1, 0..5_000).await;
    group.compact().await;
    group.store(3).set_capacity(Some(0));
    group.start(3).await;
    assert_eq!(group.get(3, 7).await.unwrap(), Some(data(7)));
    group.store(1).take_calls();
    pass(500).await;
    assert!(group.store(1).take_calls().gets < 1_000, "nothing is downloaded in vain");
    group.store(3).set_capacity(None);
    group.until_missing(3, 0).await;
    group.put(3, [5_000]).await;
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_full_member_keeps_the_block_of_a_log_that_a_list_replaces() {
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(2).await;
        group.store(3).set_capacity(Some(2));
        group.put(1, [2]).await;
        group.crash(3).await;
        until(async || group[1].append_entry(put(3)).await.is_ok()).await;
        group.catch_up().await;
        group.compact().await;
        group.start(3).await;
        group.catch_up().await;
        group.crash(3).await;
        group.store(3).set_capacity(None);
        group.traffic.lock().loses_transfers = true;
        group.start(3).await;
        group.until_holds(3, 0..3).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn puts_that_wait_for_space_neither_fill_the_log_nor_stop_deletes() {
    for mut group in Group::of_both_kinds(1) {
        group.config.max_log_bytes = 4 << 20;
        let mut group = group.started(10).await;
        group.store(1).set_capacity(Some(10));
        let blocks = Vec::from_iter((0..40).map(|byte| Bytes::from(vec![byte; 1 << 20])));
        let puts = join_all(blocks.iter().map(|bytes| group[1].put(bytes.clone()))).await;
        let stored = Vec::from_iter(puts.into_iter().zip(&blocks).filter_map(|(cid, bytes)| Some((cid.ok()?, bytes))));
        assert!((1..12).contains(&stored.len()), "the queued puts are refused, but {} passed", stored.len());
        group.compact().await;
        group.cut_power(1, WriteOutcome::Lost).await;
        group.start(1).await;
        for (cid, bytes) in &stored {
            assert_eq!(group[1].get(cid).await.unwrap().as_ref(), Some(*bytes));
        }
        assert_says(&group[1].put("new").await.unwrap_err(), "no storage space");
        let deleted = stored.iter().map(|(cid, _)| *cid).chain([cid(0)]);
        assert_eq!(group[1].delete_many(deleted).await.unwrap(), stored.len() + 1);
        group.until_holds(1, 1..10).await;
        until(async || group[1].put("new").await.is_ok()).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_power_cut_during_an_install_spares_the_blocks_that_only_the_old_snapshot_has() {
    for changes in 0..24 {
        let mut group = Group::of(3, 0).await;
        group.store(3).set_capacity(Some(0));
        group.put(1, [0]).await;
        group.compact().await;
        group.crash(3).await;
        until(async || group[1].append_entry(put(1)).await.is_ok()).await;
        group.catch_up().await;
        group.compact().await;
        group.start(3).await;
        group.storages[&3].cut_power_after(Some(changes));
        pass(3_000).await;
        group.crash(3).await;
        group.storages[&3].cut_power_after(None);
        group.crash(1).await;
        group.crash(2).await;
        group.start(3).await;
        let read = group[3].read_stale(|blocks| blocks.get(&cid(0))).await.unwrap();
        assert_eq!(read.await.unwrap(), Some(data(0)), "after {changes} changes");
    }
}

/// Its flushes wait for a permit.
#[derive(Clone)]
struct SlowStore(Store, Arc<(AtomicBool, Notify, Semaphore)>);

impl CidStore for SlowStore {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.0.put_many(blocks).await
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.0.get(cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.0.has(cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.0.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        let (is_slow, begun, permits) = &*self.1;
        if is_slow.load(Ordering::Relaxed) {
            begun.notify_one();
            let _closed = permits.acquire().await;
        }
        self.0.flush().await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puts_and_reads_continue_during_a_flush_and_during_a_compaction() {
    let check = async |by_size: bool| {
        let store = SlowStore(Store::default(), Arc::new((false.into(), Notify::new(), Semaphore::new(0))));
        let mut group = Group::planned(2);
        group.config.request_timeout = TEST_TIMEOUT;
        group.directory = Some(tempfile::tempdir().unwrap());
        for (id, store) in [(1, store.clone()), (2, SlowStore(Store::default(), Arc::clone(&store.1)))] {
            group.start_app(id, CidBlocks::on_disk(store, MemoryTable::new()).unwrap()).await.unwrap();
        }
        let node = group[1].clone();
        let (is_slow, begun, permits) = &*store.1;
        node.put("first").await.unwrap();
        is_slow.store(true, Ordering::Relaxed);
        let cause = tokio::spawn(async move {
            for byte in 0..if by_size { 3 } else { 0 } {
                node.put(vec![byte; 3 << 20]).await.unwrap();
            }
            by_size || node.snapshot().await.is_ok()
        });
        soon(begun.notified()).await;
        let cid = group[1].put("second").await.unwrap();
        assert_eq!(group[1].get(&cid).await.unwrap().unwrap(), "second");
        permits.close();
        assert!(cause.await.unwrap());
        group.shut_down(1).await;
        group.shut_down(2).await;
    };
    tokio::join!(check(true), check(false));
}
