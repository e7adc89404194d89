//! Stops: a node closes its block store once, and doesn't wait for ever.

use std::time::Duration;

use blockraft_blocks::BlockStore;
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, eventually, virtual_time};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_stops_close_the_store_once() {
    let cluster = Cluster::start(1).await;
    let id = cluster.leader().await;
    let node = cluster.node(id);
    tokio::join!(node.stopped(), node.shutdown(), node.shutdown());
    assert_eq!(cluster.member(id).store.closes(), 1);
}

#[tokio::test(crate = "virtual_time")]
async fn a_handle_of_a_stopped_node_leaves_a_reopened_store_open() {
    let cluster = Cluster::start(1).await;
    let id = cluster.leader().await;
    let node = cluster.node(id);
    let store = &cluster.member(id).blocks;
    node.shutdown().await;
    store.reopen();
    node.stopped().await;
    assert_eq!(store.count().await.expect("the store is open"), 0);
}

#[tokio::test(crate = "virtual_time")]
async fn a_stop_finishes_the_work_of_a_cancelled_stop() {
    let cluster = Cluster::start(1).await;
    let id = cluster.leader().await;
    let node = cluster.node(id);
    let member = cluster.member(id);
    member.store.set(StoreFault::StalledClose);
    tokio::select! {
        _ = node.shutdown() => panic!("the stop didn't wait for the store"),
        () = eventually("the store is closing", TEST_TIMEOUT, || (member.store.closes() == 1).then_some(())) => {}
    }
    member.store.set(StoreFault::None);
    node.shutdown().await;
    member.blocks.count().await.expect_err("the store is closed");
}

#[tokio::test(crate = "virtual_time")]
async fn a_stop_ends_although_the_store_never_closes() {
    let cluster = Cluster::start(1).await;
    let id = cluster.leader().await;
    let node = cluster.node(id).clone();
    let store = &cluster.member(id).store;
    store.set(StoreFault::StalledClose);
    let stop = tokio::spawn(async move { node.shutdown().await });
    eventually("the store is closing", TEST_TIMEOUT, || (store.closes() == 1).then_some(())).await;
    timeout(Duration::from_secs(60), stop).await.expect("the stop ends").expect("without a panic");
}
