//! Puts that wait for slow uploads, and blocks that come back in bulk.

use core::pin::pin;
use core::time::Duration;

use blockraft_node::BucketStatus;
use blockraft_protocol::client::{DumpOperation, DumpResult};
use blockraft_tests::bucket::{BLOCK_BYTES, Fault, block, put_all, read_all, until, until_evicted};
use blockraft_tests::{Cluster, virtual_time};
use blockraft_types::NodeId;
use tokio::time::timeout;

use crate::bucket::cold;
use crate::snapshots::forgetful;

#[tokio::test(crate = "virtual_time")]
async fn puts_at_a_follower_wait_for_a_slow_pack_until_it_arrives_or_fails() {
    let cluster = cold(Cluster::start(3).await, 0).await;
    let node = cluster.node(cluster.follower().await);
    for (numbers, end) in [(0..60, None), (60..120, Some(Fault::ExpiredKey))] {
        until(node, "all is packed", |status| status.backlog_blocks == 0).await;
        cluster.bucket.set(cluster.ids(), Some(Fault::SilentPacks));
        let mut puts = pin!(put_all(node, numbers));
        tokio::select! {
            () = &mut puts => panic!("the puts fill the room"),
            _ = until(node, "puts wait", |status| status.paces_puts) => {}
        }
        // Twice the time for which an eviction is expected.
        assert!(timeout(Duration::from_secs(1), &mut puts).await.is_err());
        cluster.bucket.set(cluster.ids(), end);
        timeout(Duration::from_secs(60), puts).await.expect("the wait ends");
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_without_a_bound_fetches_all_packs_that_it_can_read() {
    let cluster = cold(Cluster::start(1).await, 100).await;
    let node = cluster.node(NodeId(1));
    let first = block(0).bytes().slice(..16);
    let mut packs = cluster.bucket.objects_in("/packs/").into_iter();
    cluster.bucket.lock(packs.find(|(_, pack)| pack.windows(16).any(|window| *window == first)).unwrap().0);
    cluster.bucket.tune(cluster.running(), |policy| (policy.local_bytes, policy.beat) = (None, policy.beat / 5));
    let lacks_one = |it: &BucketStatus| it.lacking_bytes.is_some_and(|bytes| (1..=8 * BLOCK_BYTES).contains(&bytes));
    until(node, "only the archived pack is left", lacks_one).await;
    cluster.bucket.lock(String::new());
    until(node, "all blocks are back", |status| status.lacking_bytes == Some(0)).await;
    cluster.bucket.set(cluster.ids(), Some(Fault::ExpiredKey));
    read_all(node, 0..100).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_does_not_report_a_count_of_its_missing_copies_from_before_a_snapshot() {
    let cluster = cold(Cluster::start_tuned(3, forgetful).await, 0).await;
    cluster.bucket.tune(cluster.running(), |policy| policy.local_bytes = None);
    let leader = cluster.node(cluster.leader().await);
    let follower = cluster.follower().await;
    let node = cluster.node(follower);
    until(node, "the first count", |status| status.lacking_bytes == Some(0)).await;
    cluster.isolate(follower);
    cluster.bucket.set([follower], Some(Fault::ExpiredKey));
    put_all(leader, 0..60).await;
    until(leader, "all is packed", |status| status.cold_blocks == 60).await;

    cluster.rejoin(follower);
    let installed = until(node, "the snapshot is installed", |status| status.cold_blocks == 60).await;
    assert_ne!(installed.lacking_bytes, Some(0));
    until(node, "the next count", |status| status.lacking_bytes > Some(0)).await;
    cluster.bucket.set([follower], None);
    until(node, "the blocks are fetched", |status| status.lacking_bytes == Some(0)).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cold_blocks_of_a_backup_share_their_requests() {
    let cluster = cold(Cluster::start(1).await, 0).await;
    let node = cluster.node(NodeId(1));
    cluster.bucket.tune(cluster.running(), |policy| policy.pack_delay = Duration::from_secs(60));
    put_all(node, 0..128).await;
    for number in 0..64 {
        until_evicted(cluster.member(NodeId(1)).blocks.as_ref(), number).await;
    }
    let before = until(node, "the full packs are stored", |status| status.backlog_blocks < 8).await.traffic;
    let blocks = (0..64).map(|number| (*block(number).multihash(), BLOCK_BYTES as u32)).collect();
    let copied = node.dump(DumpOperation::Blocks { dump: 1, blocks }).await.unwrap();
    assert!(copied == DumpResult::Blocks((0..64).map(|number| Some(block(number).into_bytes())).collect()));
    let after = node.bucket_status().traffic;
    // The background tasks make requests too.
    assert!(after.gets - before.gets < after.cold_reads - before.cold_reads, "{before:?} {after:?}");
    cluster.stop().await;
}
