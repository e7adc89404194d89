//! Large log entries on slow links, and timeouts on links with long round trips.

use core::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::{ClusterVersion, Label, ReferenceChange, ReferenceTarget};
use blockraft_core::{Config, Options};
use blockraft_node::{Consistency, NodeConfig};
use blockraft_tests::bucket::{attach, block, brisk, put_all};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};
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

#[tokio::test(crate = "virtual_time")]
async fn a_reference_gets_its_time_although_recording_it_takes_over_three_seconds() {
    let cluster = Cluster::start_apart(3, Duration::from_millis(600), distant).await;
    let node = cluster.node(cluster.follower().await);
    eventually("the upgrade", TEST_TIMEOUT, || (node.cluster_version() == ClusterVersion::NEWEST).then_some(())).await;
    let name = Label::new("site").unwrap();
    let target = Some(ReferenceTarget(block(0).cid(Codec::RAW)));
    node.change_reference(ReferenceChange { name: name.clone(), expected: None, target }).await.unwrap();
    assert!(node.reference(name.times_reference().unwrap(), Consistency::Local).await.unwrap().value.is_some());
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_distant_follower_saves_the_last_write_within_the_time_of_a_shutdown() {
    let cluster = Cluster::start_apart(3, Duration::from_millis(200), distant).await;
    let leader = cluster.node(cluster.leader().await);
    let follower = cluster.node(cluster.follower().await);
    eventually("the upgrade", TEST_TIMEOUT, || (follower.cluster_version() == ClusterVersion::NEWEST).then_some(()))
        .await;
    cluster.bucket.tune(cluster.running(), brisk);
    attach(leader).await;
    cluster.level().await;
    put_all(leader, [0]).await;
    assert!(follower.save_to_bucket(Duration::from_secs(15)).await);
    assert!(cluster.bucket.holds(&block(0)));
    cluster.stop().await;
}

/// Election timeouts of two to five seconds.
fn distant(config: &mut NodeConfig) {
    let commit_stall_ticks = 5 * Options::default().commit_stall_ticks;
    let options =
        Options { election_ticks_min: 200, election_ticks_max: 500, commit_stall_ticks, ..Options::default() };
    config.driver.replica.core = Config::new(options).expect("heartbeats are more frequent than elections");
}

/// Puts 512 KB of inlined blocks, and returns the number of failed puts. On one thread, they share a log entry.
async fn burst(cluster: &Cluster, at: NodeId) -> usize {
    let block = |group: u8, number: u8| Block::hash(HashCode::Blake3, [group, number].repeat(250));
    let puts = (0..16).map(|group| cluster.node(at).put_many((0..64).map(|number| block(group, number)).collect()));
    join_all(puts).await.iter().flatten().filter(|put| put.is_err()).count()
}

const MBIT: u32 = 2;
