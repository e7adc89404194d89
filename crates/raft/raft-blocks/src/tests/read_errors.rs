//! A repair neither deletes nor counts a copy that can't be read. A put replaces such a copy, while the log protects the block.

use core::sync::atomic::{AtomicBool, Ordering};
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::internal::{HookedStore, StoreHooks};
use blockraft_blocks::store::ReadError;
use blockraft_blocks::{BlockStore, MemoryStore, Multihash};
use blockraft_blocks::{CidStore, StoreResult};
use blockraft_raft::{App, NodeId};
use bytes::Bytes;
use cid::Cid;
use futures::executor::block_on;
use parking_lot::Mutex;

use crate::backend::BlockStoreBackend;
use crate::cid_blocks::CidBlocks;
use crate::cid_command::CidCommand;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::state::block;
use crate::tests::store::{Store, cid, data, put};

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
fn a_put_or_a_salvage_replaces_a_copy_that_stays_unreadable() {
    let (mut blocks, store) = with([1, 2]);
    store.make_unreadable(&cid(1));
    store.make_unreadable(&cid(2));
    assert!(!blocks.apply(put(1)));
    blocks.0.salvage(&put(2)).unwrap();
    blocks.0.finish_salvage().unwrap();
    assert!(store.0.lock().unreadable.is_empty());
    store.assert_holds([1, 2]);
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
    assert_says(&soon(group[3].remove_member(NodeId(1))).await.unwrap_err(), "the block store failed: bad sector");

    // The operator removes the file.
    store.overwrite(&cid(1), None);
    store.0.lock().unreadable.clear();
    group.until_missing(2, 0).await;
    store.assert_holds(0..3);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_replaces_an_unreadable_copy_is_repaired_without_a_delete() {
    let mut group = Group::of(2, 2).await;
    let store = group.store(2);
    store.0.lock().replaces_copies = true;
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
async fn the_saved_state_keeps_a_put_whose_unreadable_copy_a_full_store_cannot_replace() {
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(0).await;
        let store = group.store(1);
        store.overwrite(&cid(0), Some(data(0)));
        store.make_unreadable(&cid(0));
        store.set_capacity(Some(0));
        group.put(1, [0]).await;
        group.compact().await;
        group.crash(1).await;
        group.start(1).await;
        assert_eq!(group.get(1, 0).await.unwrap(), Some(data(0)));
        store.set_capacity(None);
        group.until_missing(1, 0).await;
        store.assert_holds([0]);
    }
}

#[test]
fn a_write_buffer_does_not_hide_a_torn_copy_from_a_put() {
    let store = Arc::new(BufferedStore::default());
    store.disk.overwrite(&cid(1), Some("torn".into()));
    let mut blocks = CidBlocks::durable(Arc::clone(&store));
    blocks.apply(CidCommand::put(cid(1), data(1)).unwrap());
    blocks.local_snapshot().unwrap().write_to(&mut Vec::new()).unwrap();
    store.disk.assert_holds([1]);
}

#[test]
fn a_store_by_multihash_counts_a_fetched_block_that_it_had_only_after_reading_it() {
    let hooked = Arc::new(HookedStore(FailingReads::default()));
    let store: Arc<dyn BlockStore> = hooked.clone();
    let unreadable = || block_on(store.put_fetched(&[block(1)])).unwrap().len();
    hooked.0.is_failing.store(true, Ordering::Relaxed);
    assert_eq!(unreadable(), 0);
    assert_eq!(unreadable(), 1);
    hooked.0.is_failing.store(false, Ordering::Relaxed);
    assert_eq!(unreadable(), 0);
}

/// Serves its latest puts from memory, and passes them at a flush to a store that skips present keys.
#[derive(Default)]
struct BufferedStore {
    buffer: Mutex<BTreeMap<Cid, Bytes>>,
    disk: Store,
}

impl CidStore for BufferedStore {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.buffer.lock().extend(blocks.iter().cloned());
        Ok(())
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        let buffered = self.buffer.lock().get(cid).cloned();
        Ok(buffered.or(self.disk.get(cid).await?))
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.get(cid).await?.is_some())
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.buffer.lock().retain(|cid, _| !cids.contains(cid));
        self.disk.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        let blocks = Vec::from_iter(core::mem::take(&mut *self.buffer.lock()));
        self.disk.put_many(&blocks).await?;
        self.disk.flush().await
    }
}

#[derive(Debug, Default)]
struct FailingReads {
    inner: MemoryStore,
    is_failing: AtomicBool,
}

impl StoreHooks for FailingReads {
    async fn inner(&self) -> &dyn BlockStore {
        &self.inner
    }

    fn before_read(&self, _: &[Multihash]) -> Result<(), ReadError> {
        if self.is_failing.load(Ordering::Relaxed) { Err(ReadError::Closed) } else { Ok(()) }
    }
}
