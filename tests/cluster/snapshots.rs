//! Snapshots: a member that needs compacted entries gets the state instead, while writes continue.

use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_driver::config::CompactionPolicy;
use blockraft_node::{Consistency, Node, NodeConfig};
use blockraft_node_core::payloads::PayloadExchangeConfig;
use blockraft_tests::tuning::{calm, settle_timeout};
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, WATCHDOG, eventually, virtual_time};
use blockraft_types::NodeId;

/// Logs of a few entries, chunks of a few rows, and few fetches at a time.
pub(crate) fn forgetful(config: &mut NodeConfig) {
    calm(config);
    config.driver.replica.compaction =
        CompactionPolicy { entries_max: 20, entries_kept: 10, ..CompactionPolicy::default() };
    let mut exchange = PayloadExchangeConfig::for_ticks_of(10);
    exchange.chunk_rows_max = 16;
    exchange.snapshot_names_max = 16;
    exchange.snapshot_fetches_max = 8;
    config.exchange = Some(exchange);
}

/// As `forgetful`, but so slow that a state of a hundred blocks takes seconds.
fn unhurried(config: &mut NodeConfig) {
    forgetful(config);
    if let Some(exchange) = &mut config.exchange {
        exchange.snapshot_tick_bytes_max = 10_000;
    }
}

/// A block of 20,000 bytes, too long for a log entry.
fn block(number: u32) -> Block {
    let mut bytes = vec![0; 20_000];
    bytes[..4].copy_from_slice(&number.to_le_bytes());
    Block::hash(HashCode::Blake3, bytes)
}

/// Puts blocks one by one, for an entry each.
async fn put_all(cluster: &Cluster, numbers: core::ops::Range<u32>) {
    let node = cluster.node(cluster.leader().await);
    for number in numbers {
        node.put(block(number)).await.expect("put");
    }
}

/// Waits until every running member has compacted half of the applied entries.
async fn compacted(cluster: &Cluster) {
    let applied = cluster.node(cluster.leader().await).status().last_applied().index;
    eventually("the others compact what the member lacks", settle_timeout(), || {
        let anchor = |node: &Node| node.status().driver.core.anchor.index;
        cluster.running().all(|node| applied.0 / 2 < anchor(node).0).then_some(())
    })
    .await;
}

/// The bytes of blocks that a member lacks, according to the leader.
fn lag_of(member: NodeId, leader: &Node) -> Option<u64> {
    leader.status().lags().iter().find(|lag| lag.node == member).map(|lag| lag.bytes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_far_behind_catches_up_by_a_snapshot_while_others_write() {
    let mut cluster = Cluster::start_tuned(3, forgetful).await;
    let late = cluster.follower().await;
    put_all(&cluster, 0..30).await;
    cluster.level().await;
    cluster.crash(late).await;
    put_all(&cluster, 30..120).await;
    let leader = cluster.node(cluster.leader().await);
    for number in (0..120).step_by(10) {
        leader.delete(*block(number).multihash()).await.expect("delete");
    }
    compacted(&cluster).await;
    eventually("the leader counts the whole state, since its log begins too late", WATCHDOG, || {
        let status = leader.status();
        (lag_of(late, leader)? == status.catalog.bytes).then_some(())
    })
    .await;
    cluster.restart(late).await;
    put_all(&cluster, 120..180).await;
    cluster.level().await;
    let leader = cluster.node(cluster.leader().await);
    eventually("the debt is paid", WATCHDOG, || (lag_of(late, leader)? == 0).then_some(())).await;
    for number in 0..180 {
        let name = *block(number).multihash();
        let deleted = number < 120 && number % 10 == 0;
        let read = cluster.node(late).get(name, Consistency::Local).await.expect("get").value;
        assert_eq!(read.is_none(), deleted, "block {number}");
        let held = cluster.member(late).blocks.stat(name).await.expect("stat");
        assert!(deleted || held.is_some(), "block {number} is held by the member itself");
    }
    // The status of the data plane is some ticks old.
    let imported = || (cluster.node(late).status().exchange.imported_names > 0).then_some(());
    eventually("the member tells that names came by a snapshot", WATCHDOG, imported).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_that_dies_during_a_transfer_goes_on_and_fetches_hardly_anything_twice() {
    let mut cluster = Cluster::start_tuned(3, unhurried).await;
    let late = cluster.follower().await;
    cluster.crash(late).await;
    put_all(&cluster, 0..150).await;
    compacted(&cluster).await;
    cluster.restart(late).await;
    let held = |cluster: &Cluster| cluster.member(late).store.written();
    eventually("most of it has come", TEST_TIMEOUT, || (held(&cluster) >= 100).then_some(())).await;
    cluster.crash(late).await;
    let kept = held(&cluster);
    assert!(kept < 150, "the transfer was under way");
    cluster.restart(late).await;
    cluster.level().await;
    let twice = held(&cluster) - 150;
    assert!(twice * 50 <= 150, "{twice} of 150 blocks came twice; {kept} were there");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_transfer_survives_the_death_of_the_leader_that_gave_it() {
    let mut cluster = Cluster::start_tuned(5, unhurried).await;
    let late = cluster.follower().await;
    cluster.crash(late).await;
    put_all(&cluster, 0..120).await;
    compacted(&cluster).await;
    cluster.restart(late).await;
    let held = |cluster: &Cluster| cluster.member(late).store.written();
    eventually("a part of it has come", TEST_TIMEOUT, || (held(&cluster) >= 40).then_some(())).await;
    let leader = cluster.leader().await;
    cluster.crash(leader).await;
    cluster.leader().await;
    put_all(&cluster, 120..130).await;
    cluster.level().await;
    for number in 0..130 {
        let read = cluster.node(late).get(*block(number).multihash(), Consistency::Local).await.expect("get");
        assert_eq!(read.value, Some(block(number)));
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_full_cluster_takes_in_a_node_with_space() {
    let mut cluster = Cluster::start_tuned(3, unhurried).await;
    put_all(&cluster, 0..60).await;
    cluster.level().await;
    compacted(&cluster).await;
    cluster.ids().for_each(|id| cluster.member(id).store.set(StoreFault::Full));
    for node in cluster.running() {
        node.put(block(60)).await.expect_err("no room");
    }
    let new = cluster.join().await;
    cluster.node(cluster.leader().await).add_member(cluster.newcomer(new)).await.expect("a change needs no room");
    cluster.level().await;
    assert_eq!(cluster.member(new).blocks.count().await.expect("count"), 60);
    cluster.stop().await;
}
