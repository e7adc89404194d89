//! Collections beside imports, through several nodes and with members of an earlier release.

#![expect(deprecated, reason = "these tests also cover the released ways to pin")]

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::{PinMode, Vertex};
use blockraft_node::{CollectError, CollectionMode, CollectionPolicy, Consistency, Node, Outcome};
use blockraft_tests::{Cluster, PATIENCE, eventually, virtual_time};

fn block(number: u32) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec())
}

async fn has(node: &Node, number: u32) -> bool {
    node.has(*block(number).multihash(), Consistency::Linearizable).await.expect("answered").value
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_through_one_node_keeps_what_another_node_finds_while_the_leader_collects() {
    let cluster = Cluster::start(3).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let third = cluster.ids().find(|id| *id != leader && *id != follower).expect("three members");
    let (leader, follower, third) = (cluster.node(leader), cluster.node(follower), cluster.node(third));
    leader.collect(None, 100).await.expect("nothing to collect");
    for written in leader.put_many((0..40).map(block).collect()).await {
        written.expect("put");
    }
    let root = Vertex { multihash: *block(30).multihash(), codec: Codec::RAW };
    leader.pin(root, PinMode::Direct).await.expect("pinned");

    let import = follower.open_import().await.expect("opened");
    // The other node hears of the import by the read index of a put, or by the position that a client carries.
    for written in third.put_many((0..10).map(block).collect()).await {
        assert_eq!(written.expect("put").outcome, Outcome::AlreadyPresent);
    }
    assert!(has(third, 30).await);
    leader.unpin(root, PinMode::Direct).await.expect("unpinned");
    let policy =
        CollectionPolicy { mode: CollectionMode::Continuous, grace: core::time::Duration::ZERO, blocks_per_second: 7 };
    for node in [leader, follower, third] {
        node.set_collection_policy(policy);
    }
    eventually("all else is collected", PATIENCE, || (leader.status().catalog.blocks == 11).then_some(())).await;
    for number in (0..10).chain([30]) {
        assert!(has(follower, number).await, "{number}");
    }
    import.end().await.expect("ended");
    eventually("the rest is collected", PATIENCE, || (leader.status().catalog.blocks == 0).then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn with_a_member_of_an_earlier_release_an_open_import_keeps_everything() {
    let (cluster, [leader, old, follower]) = Cluster::start_mixed(3).await;
    for id in [leader, follower] {
        let node = cluster.node(id);
        node.put(block(1)).await.expect("put");
        let import = node.open_import().await.expect("opened");
        assert!(matches!(node.collect(None, 100).await, Err(CollectError::Held)));
        import.end().await.expect("ended");
        assert_eq!(node.collect(None, 100).await.expect("collected").blocks, 1);
    }
    cluster.versions.set(leader, old, None);
    cluster.stop().await;
}
