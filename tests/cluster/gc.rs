//! Collections beside imports, through several nodes.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_node::{Consistency, GcMode, GcPolicy, Node, Outcome, PinExtent, PinOptions, UnpinOptions};
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};

fn block(number: u32) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec())
}

async fn has(node: &Node, number: u32) -> bool {
    node.has(*block(number).multihash(), Consistency::Linearizable).await.expect("answered").value
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_through_one_node_keeps_what_another_node_finds_while_the_leader_collects() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let third = cluster.ids().find(|id| *id != leader && *id != follower).expect("three members");
    let leader = cluster.node(leader);
    let follower = cluster.node(follower);
    let third = cluster.node(third);
    leader.collect(None, 100).await.expect("nothing to collect");
    for written in leader.put_many((0..40).map(block).collect()).await {
        written.expect("put");
    }
    let root = block(30).cid(Codec::RAW);
    leader.pin_set().add(&root, &PinOptions::new(PinExtent::Direct)).await.expect("pinned");

    let import = follower.open_import().await.expect("opened");
    // The other node hears of the import by the read index of a put, or by the position that a client carries.
    for written in third.put_many((0..10).map(block).collect()).await {
        assert_eq!(written.expect("put").outcome, Outcome::AlreadyPresent);
    }
    assert!(has(third, 30).await);
    leader.pin_set().remove(&root, &UnpinOptions::default()).await.expect("removed").value.expect("it was pinned");
    let policy = GcPolicy { mode: GcMode::Continuous, grace: core::time::Duration::ZERO, blocks_per_second: 7 };
    for node in [leader, follower, third] {
        node.set_gc_policy(policy);
    }
    eventually("all else is collected", TEST_TIMEOUT, || (leader.status().catalog.blocks == 11).then_some(())).await;
    for number in (0..10).chain([30]) {
        assert!(has(follower, number).await, "{number}");
    }
    import.end().await.expect("ended");
    eventually("the rest is collected", TEST_TIMEOUT, || (leader.status().catalog.blocks == 0).then_some(())).await;
    cluster.stop().await;
}
