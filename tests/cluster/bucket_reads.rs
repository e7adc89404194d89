//! Which copies stay on a node with a bucket, and which node should serve.

use blockraft_blocks::BlockStore;
use blockraft_node::Consistency;
use blockraft_tests::bucket::{Fault, block, put_all, read_all, until, until_evicted};
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::NodeId;
use futures::FutureExt;

use crate::bucket::cold;

#[tokio::test(crate = "virtual_time")]
async fn a_read_brings_a_copy_back_and_a_second_read_keeps_it_beyond_newer_blocks() {
    let cluster = cold(Cluster::start(1).await, 70).await;
    let node = cluster.node(NodeId(1));
    let store = cluster.member(NodeId(1)).blocks.as_ref();
    let has_copy = |number| store.has(*block(number).multihash()).now_or_never().unwrap().unwrap();
    let has_settled = |status: &blockraft_node::BucketStatus| {
        status.backlog_blocks == 0 && status.local_bytes <= status.local_bytes_max.map(|bytes| bytes / 8 * 5)
    };
    until(node, "the eviction has ended", has_settled).await;
    read_all(node, [0, 1, 1, 2, 2]).await;
    eventually("the copies return", TEST_TIMEOUT, || (0..3).all(has_copy).then_some(())).await;
    node.delete(*block(2).multihash()).await.unwrap();
    let mut next = 70;
    while next < 134 {
        // The walk through the store begins at 39 copies at the latest, and the gauge counts the later ones twice. Only from
        // 47 real copies on may puts displace popular blocks.
        cluster.member(NodeId(1)).store.set(StoreFault::StalledList);
        for copies in [39, 46] {
            while store.count().await.unwrap() < copies {
                put_all(node, [next]).await;
                next += 1;
            }
            until(node, "the blocks are packed", |status| status.backlog_blocks == 0).await;
        }
        cluster.member(NodeId(1)).store.set(StoreFault::None);
        until(node, "the eviction has ended", has_settled).await;
    }
    until_evicted(store, 0).await;
    until_evicted(store, 70).await;
    assert_eq!((has_copy(1), has_copy(3)), (true, false));
    assert_eq!(node.get(*block(2).multihash(), Consistency::default()).await.unwrap().value, None);
    until_evicted(store, 2).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_with_a_wrong_key_steps_aside_only_while_its_peers_reach_the_bucket() {
    let cluster = cold(Cluster::start(3).await, 8).await;
    let id = cluster.follower().await;
    let aside = || cluster.running().filter(|node| node.lacks_bucket_alone()).count();
    assert_eq!(aside(), 0);
    cluster.bucket.tune(cluster.running(), |policy| policy.beat /= 4);
    cluster.bucket.set([id], Some(Fault::ExpiredKey));
    eventually("the member steps aside", TEST_TIMEOUT, || cluster.node(id).lacks_bucket_alone().then_some(())).await;
    assert_eq!(aside(), 1);
    cluster.bucket.set(cluster.ids(), Some(Fault::ExpiredKey));
    for node in cluster.running() {
        until(node, "all report the outage", |it| it.members.iter().all(|member| member.trouble.is_some())).await;
    }
    assert_eq!(aside(), 0);
    cluster.stop().await;
}
