//! A store that hangs holds up neither a read nor a shutdown.

use core::future::pending;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_blocks::{CidStore, StoreResult};
use blockraft_table_redb::RedbTable;
use bytes::Bytes;
use cid::Cid;
use parking_lot::RwLock;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::calls::BlockNode;
use crate::cid_blocks::CidBlocks;
use crate::cid_command::CidCommand;
use crate::tests::group::{Group, assert_says, soon};
use crate::tests::store::{Store, cid, data};

#[derive(Default)]
pub(super) struct HangingStore {
    store: Store,
    /// The next read never ends.
    hangs_in_get: AtomicBool,
    /// Puts block their thread while a test has the write lock.
    pub(super) puts: RwLock<()>,
    has_begun_put: Notify,
}

impl CidStore for HangingStore {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.has_begun_put.notify_one();
        drop(self.puts.read());
        self.store.put_many(blocks).await
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        if self.hangs_in_get.swap(false, Ordering::Relaxed) {
            pending::<()>().await;
        }
        self.store.get(cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.store.has(cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.store.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        self.store.flush().await
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_read_that_the_store_does_not_serve_goes_to_a_peer_or_fails_in_time() {
    for size in [3, 1] {
        let mut group = Group::planned(size);
        let stores = [(); 3].map(|()| Arc::<HangingStore>::default());
        for (id, store) in (1..=size).zip(&stores) {
            group.start_app(id, CidBlocks::durable(Arc::clone(store))).await.unwrap();
        }
        group[1].put_many([(cid(0), data(0))]).await.unwrap();
        group[1].snapshot().await.unwrap();
        stores[0].hangs_in_get.store(true, Ordering::Relaxed);
        let read = group[1].read(|blocks| blocks.get(&cid(0))).await.unwrap();
        let start = Instant::now();
        let read = soon(read).await;
        assert!(start.elapsed() <= group.config.request_timeout + Duration::from_millis(2));
        if size == 3 {
            assert_eq!(read.unwrap(), Some(data(0)));
        } else {
            let error = read.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
            assert_says(&error, "in time");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::await_holding_lock, reason = "the lock is the fault")]
async fn a_write_that_blocks_its_thread_stops_no_put_read_or_shutdown() {
    let store = Arc::<HangingStore>::default();
    let directory = tempfile::tempdir().unwrap();
    let list = directory.path().join("blocks.redb");
    let blocks = || CidBlocks::on_disk(Arc::clone(&store), RedbTable::open(&list).unwrap()).unwrap();
    let put = |number| CidCommand::put(cid(number), data(number)).unwrap();
    let mut group = Group::planned(2);
    group.directory = Some(directory);
    group.start_app(1, blocks()).await.unwrap();
    group.start_app(2, CidBlocks::durable(Arc::default())).await.unwrap();
    soon(group[1].wait_for(|_| Some(()))).await.unwrap();

    let hang = store.puts.write();
    group[1].put_many([(cid(0), data(0))]).await.unwrap();
    soon(store.has_begun_put.notified()).await;
    group[1].put_many([(cid(1), data(1))]).await.unwrap();
    assert_eq!(
        soon(group[1].wait_for(|blocks| Some(blocks.get(&cid(1))))).await.unwrap().await.unwrap(),
        Some(data(1))
    );
    // The member keeps applying commands while it stops.
    let second = group[2].clone();
    let writes = async {
        loop {
            let _fails_without_a_quorum = second.append_entries([CidCommand::delete(cid(2)), put(2)]).await;
        }
    };
    tokio::select! {
        () = group.shut_down(1) => {}
        () = writes => {}
    }
    let reopened = blocks();

    drop(hang);
    group.start_app(1, reopened).await.unwrap();
    soon(group[1].wait_for(|blocks| blocks.missing_blocks().filter(|missing| *missing == 0))).await.unwrap();
    assert!([0, 1].iter().all(|number| store.store.copy(&cid(*number)).is_some()));
    group.shut_down(1).await;
    group.shut_down(2).await;
}
