use std::path::Path;
use std::sync::Arc;

use blockraft_blocks::internal::{HookedStore, StoreHooks};
use blockraft_blocks::{BlockStore, MemoryStore};
use blockraft_log_redb::RedbLog;
use blockraft_raft::{Builder, ErrorKind, MemoryStorage, Network, NodeId, RaftConfig, RaftNode};

use super::state::{block, hash};
use crate::blocks::Blocks;
use crate::command::Command::{Delete, Put};
use crate::tests::group::TEST_TIMEOUT;

fn single(store: Arc<dyn BlockStore>) -> Builder<Blocks> {
    let builder = RaftNode::builder(NodeId(1), Blocks::shared(store)).members("1=a:7000").transport(Network::new());
    builder.config(RaftConfig::default().with_request_timeout(TEST_TIMEOUT))
}

async fn on_disk(builder: Builder<Blocks>, directory: &Path) -> RaftNode<Blocks> {
    builder.on_disk(directory, RedbLog::opener()).start().await.unwrap()
}

async fn readable(node: &RaftNode<Blocks>) -> Vec<u32> {
    let read = |blocks: &Blocks| (0..9).filter(|number| blocks.get(hash(*number)).unwrap().is_some()).collect();
    node.read_blocking(read).await.unwrap()
}

#[tokio::test]
async fn a_restart_gives_the_same_blocks_with_a_durable_or_a_volatile_store() {
    let directory = tempfile::tempdir().unwrap();
    let durable = Arc::new(HookedStore(NeedsTokio::default()));
    let node = on_disk(single(durable.clone()).bootstrap(), directory.path()).await;
    node.append_entries([1, 2, 3].map(block).map(Put)).await.unwrap();
    node.snapshot().await.unwrap();
    node.append_entries([Delete(hash(1)), Delete(hash(2)), Put(block(2)), Put(block(4))]).await.unwrap();
    node.shutdown().await;
    for store in [durable, Arc::default()] {
        let node = on_disk(single(store.clone()), directory.path()).await;
        assert_eq!((readable(&node).await, store.count().await.unwrap()), (vec![2, 3, 4], 3));
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_in_memory_lets_its_store_use_the_only_worker() {
    let builder = single(Arc::new(HookedStore(NeedsTokio::default()))).bootstrap();
    let node = builder.in_memory(&MemoryStorage::new()).start().await.unwrap();
    assert_eq!(node.append_entries([1, 1].map(block).map(Put)).await.unwrap(), [true, false]);
    assert_eq!(readable(&node).await, [1]);
}

#[tokio::test]
async fn a_full_store_refuses_puts_and_the_log_keeps_the_last_one_for_the_next_start() {
    let directory = tempfile::tempdir().unwrap();
    let node = on_disk(single(Arc::new(MemoryStore::with_bytes_max(0))).bootstrap(), directory.path()).await;
    assert!(node.append_entry(Put(block(1))).await.unwrap());
    assert_eq!(node.append_entry(Put(block(2))).await.unwrap_err().kind(), ErrorKind::StorageFull);
    assert_eq!(readable(&node).await, [1]);
    node.shutdown().await;
    let node = on_disk(single(Arc::new(MemoryStore::new())), directory.path()).await;
    assert_eq!(readable(&node).await, [1]);
    node.shutdown().await;
}

#[tokio::test]
async fn a_new_member_gets_the_groups_blocks_and_keeps_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let network = Network::new();
    let store = Arc::new(HookedStore(NeedsTokio::default()));
    let config = RaftConfig::default().with_max_log_entries(2).with_request_timeout(TEST_TIMEOUT);
    let first =
        single(Arc::new(HookedStore(NeedsTokio::default()))).bootstrap().transport(network.clone()).config(config);
    let first = on_disk(first, &directory.path().join("1")).await;
    for command in (1..9).map(block).map(Put).chain((3..9).map(hash).map(Delete)) {
        first.append_entry(command).await.unwrap();
    }
    first.snapshot().await.unwrap();
    store.put(block(0)).await.unwrap();
    let second = RaftNode::builder(NodeId(2), Blocks::shared(store.clone())).members("1=a:7000,2=b:7000");
    let second = on_disk(second.transport(network).config(config), &directory.path().join("2")).await;
    first.add_member(NodeId(2), "b:7000").await.unwrap();
    assert_eq!((readable(&second).await, store.count().await.unwrap()), (vec![1, 2], 3));
    assert!(first.compare_replicas().await.unwrap().all_equal());
    tokio::join!(first.shutdown(), second.shutdown());
}

/// Each call waits for a task of the runtime.
#[derive(Debug, Default)]
struct NeedsTokio(MemoryStore);

impl StoreHooks for NeedsTokio {
    async fn inner(&self) -> &dyn BlockStore {
        tokio::spawn(async {}).await.unwrap();
        &self.0
    }
}
