//! Large log entries on slow links.

use blockraft_blocks::{Block, HashCode};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, PATIENCE, eventually, virtual_time};
use blockraft_types::NodeId;
use futures::future::join_all;

#[tokio::test(crate = "virtual_time")]
async fn a_burst_of_inlined_blocks_on_a_slow_link_causes_no_election() {
    let cluster = Cluster::start_slow(3, MBIT, calm).await;
    cluster.level().await;
    let terms = cluster.terms();
    assert_eq!(burst(&cluster, cluster.follower().await).await, 0);
    assert_eq!(cluster.terms(), terms);
    cluster.stop().await;
}

/// The negative control: wire version 9 has no parts.
#[tokio::test(crate = "virtual_time")]
async fn the_same_burst_in_whole_frames_deposes_the_leader() {
    let cluster = Cluster::start_slow(3, MBIT, calm).await;
    cluster.level().await;
    for node in cluster.ids() {
        cluster.ids().for_each(|peer| cluster.versions.set(node, peer, Some(9)));
    }
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let deposed = eventually("the leader steps down", PATIENCE, || (!cluster.node(leader).is_leader()).then_some(()));
    tokio::select! {
        biased;
        () = deposed => {}
        _ = burst(&cluster, follower) => panic!("the burst is too small to delay heartbeats"),
    }
    cluster.stop().await;
}

/// Puts 512 KB of inlined blocks, and returns the number of failed puts. On one thread, they share a log entry.
async fn burst(cluster: &Cluster, at: NodeId) -> usize {
    let block = |group: u8, number: u8| Block::hash(HashCode::Blake3, [group, number].repeat(250));
    let puts = (0..16).map(|group| cluster.node(at).put_many((0..64).map(|number| block(group, number)).collect()));
    join_all(puts).await.iter().flatten().filter(|put| put.is_err()).count()
}

const MBIT: u32 = 2;
