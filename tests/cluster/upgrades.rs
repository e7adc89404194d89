//! Mixed releases: the cluster version, and payloads for commit 868a06d, which knows neither checksums nor shared frames.

use blockraft_blocks::store::Lookup;
use blockraft_blocks::{Block, BlockStore, Codec, HashCode};
use blockraft_catalog::Label;
use blockraft_node::{ClusterVersion, Order, OrderError, WriteError};
use blockraft_tests::{Cluster, PATIENCE, eventually, virtual_time};
use blockraft_types::NodeId;

/// Too long to ride in the log, and short enough to share a transfer.
fn block(seed: u8) -> Block {
    Block::hash(HashCode::Sha2_256, vec![seed; 6_000])
}

/// A cluster, its leader, a follower that the others take for version 1, and the other follower.
async fn mixed_cluster() -> (Cluster, [NodeId; 3]) {
    let cluster = Cluster::start(3).await;
    cluster.level().await;
    let (leader, old) = (cluster.leader().await, cluster.follower().await);
    let new = cluster.ids().find(|id| ![leader, old].contains(id)).expect("the cluster has three members");
    for node in [leader, new] {
        cluster.versions.set(node, old, Some(1));
    }
    (cluster, [leader, old, new])
}

#[tokio::test(crate = "virtual_time")]
async fn the_cluster_version_waits_for_the_last_member_and_then_rises_by_itself() {
    let (cluster, [leader, old, new]) = Cluster::start_mixed(8).await;
    // Only the leader knows that the member is old.
    cluster.node(new).finish_upgrade().await.expect("release 0.2.0 is enough");
    cluster.node(new).require_version(ClusterVersion::Upkeep).await.expect_err("the leader refuses");
    let refused = cluster.node(leader).require_version(ClusterVersion::Upkeep).await;
    assert_eq!(refused, Err(WriteError::MemberTooOld { node: old }));
    assert_eq!(cluster.node(leader).cluster_version(), ClusterVersion::Requests);

    cluster.versions.set(leader, old, Some(10));
    cluster.node(new).require_version(ClusterVersion::Upkeep).await.expect("release 0.3.0 is enough");
    cluster.node(new).require_version(ClusterVersion::Hosting).await.expect_err("the leader refuses");
    assert_eq!(cluster.node(new).cluster_version(), ClusterVersion::Upkeep);

    cluster.versions.set(leader, old, Some(11));
    cluster.node(new).require_version(ClusterVersion::Hosting).await.expect("release 0.4.0 is enough");
    cluster.node(new).require_version(ClusterVersion::Denylists).await.expect_err("the leader refuses");

    cluster.versions.set(leader, old, None);
    let has_risen = |id| cluster.node(id).cluster_version() == ClusterVersion::NEWEST;
    eventually("the raise", PATIENCE, || cluster.ids().all(has_risen).then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_gets_new_metadata_beside_a_member_that_cannot_change_it_in_place() {
    let (cluster, [leader, ..]) = Cluster::start_mixed(10).await;
    let pins = cluster.node(leader).pin_set();
    cluster.node(leader).put(block(1)).await.expect("stored");
    let order = |keys: u8| {
        let meta = (0..keys).map(|key| (Label::new(key.to_string()).expect("short"), Label::default()));
        Order::new(block(1).cid(Codec::RAW), Label::default(), meta.collect(), 1).expect("valid")
    };
    assert!(matches!(pins.place(order(8)).await, Err(OrderError::Write(WriteError::MemberTooOld { .. }))));
    let old = pins.place(order(1)).await.expect("placed");
    pins.fill(old).await.expect("complete");
    pins.place_instead(old, order(8)).await.expect_err("the old member can't read 8 keys");
    assert_ne!(pins.place_instead(old, order(7)).await.expect("replaced"), old);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_old_member_gets_only_frames_that_it_can_read() {
    let (cluster, [leader, old, new]) = mixed_cluster().await;
    let before = [old, new].map(|id| cluster.versions.newer_frames(id));
    for (node, seeds) in [(leader, 0..20), (new, 20..40), (old, 40..60)] {
        assert!(cluster.node(node).put_many(seeds.map(block).collect()).await.iter().all(Result::is_ok));
    }
    cluster.level().await;
    assert_eq!(cluster.versions.newer_frames(old), before[0]);
    assert!(before[1] < cluster.versions.newer_frames(new));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn damaged_bytes_are_not_stored_with_or_without_a_checksum() {
    let (cluster, [leader, old, new]) = mixed_cluster().await;
    for (seed, receiver) in [(1, old), (2, new)] {
        let (block, member) = (block(seed), cluster.member(receiver));
        cluster.versions.damage_next_transfer(receiver);
        cluster.node(leader).put(block.clone()).await.expect("two members have the block");
        let has_block = || (usize::from(seed) <= member.store.written()).then_some(());
        eventually("the member gets the block again", PATIENCE, has_block).await;
        cluster.level().await;
        assert_eq!(member.blocks.get(*block.multihash()).await.unwrap(), Lookup::Present(block));
    }
    cluster.stop().await;
}
