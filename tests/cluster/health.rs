//! Every member computes the same health verdict from the others' reports, and knows whether it is ready.

use core::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_node::Node;
use blockraft_tests::tuning::{calm, impatient};
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, until, virtual_time};
use tokio::time::timeout;

/// Waits until the node's verdict contains `words`.
async fn hear(node: &Node, words: &str) {
    let mut said = String::new();
    let waiting = until(async || {
        said = node.cluster_health().await.verdict.to_string();
        said.contains(words)
    });
    assert!(timeout(TEST_TIMEOUT * 3 / 4, waiting).await.is_ok(), "{words}: {said}");
}

async fn hear_everywhere(cluster: &Cluster, words: &str) {
    for node in cluster.running() {
        hear(node, words).await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn the_verdict_follows_failures_down_to_a_lost_quorum() {
    let mut cluster = Cluster::start_tuned(3, impatient).await;
    hear_everywhere(&cluster, "The cluster tolerates 1 voter failure").await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    cluster.crash(follower).await;
    hear_everywhere(&cluster, &format!("degraded: node {follower} does not respond")).await;
    cluster.crash(leader).await;
    hear_everywhere(&cluster, "no quorum: too few voters respond").await;
    cluster.restart(leader).await;
    cluster.restart(follower).await;
    hear_everywhere(&cluster, "healthy: all 3 members").await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_whose_connection_ends_while_it_is_asked_counts_as_down() {
    let cluster = Cluster::start_tuned(3, calm).await;
    hear_everywhere(&cluster, "healthy: all 3 members").await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    cluster.network().cut(follower, leader);
    let mut asking = Box::pin(cluster.node(leader).fresh_cluster_health());
    assert!(timeout(Duration::from_millis(500), &mut asking).await.is_err(), "the report is awaited");
    cluster.network().disconnect(follower, leader);
    let verdict = asking.await.verdict.to_string();
    assert!(verdict.contains(&format!("degraded: node {follower} does not respond")), "{verdict}");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_that_alone_cannot_write_still_reports_and_is_not_ready() {
    for (fault, words) in [(StoreFault::Full, "its disk is full"), (StoreFault::Stalled, "its disk has stalled")] {
        let cluster = Cluster::start_tuned(3, calm).await;
        let leader = cluster.node(cluster.leader().await);
        let follower = cluster.follower().await;
        until(async || cluster.node(follower).check_readiness().await.is_ok()).await;
        cluster.member(follower).store.set(fault);
        leader.put(Block::hash(HashCode::Blake3, vec![1; 100_000])).await.expect("two of three write");
        hear_everywhere(&cluster, &format!("node {follower} cannot write: {words}")).await;
        until(async || cluster.node(follower).check_readiness().await.is_err_and(|why| why.contains(words))).await;
        assert_eq!(leader.check_readiness().await, Ok(()));
        cluster.member(follower).store.set(StoreFault::None);
        hear_everywhere(&cluster, "healthy: all 3 members").await;
        cluster.stop().await;
    }
}
