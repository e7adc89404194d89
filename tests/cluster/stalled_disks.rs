//! A member with a stalled disk refuses reads at once, but only if another member can serve them.

use core::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_node::{Consistency, Node, Outcome};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, StoreFault, virtual_time};
use tokio::time::{Instant, timeout};

/// Too long for inlining.
fn block(seed: u8) -> Block {
    Block::hash(HashCode::Blake3, vec![seed; 250_000])
}

/// The first read waits until the stall is certain, and the second doesn't wait.
async fn assert_refuses(node: &Node, block: &Block) {
    for time_max in [Duration::from_secs(6), Duration::from_millis(500)] {
        let begun = Instant::now();
        let error = node.has(*block.multihash(), Consistency::Linearizable).await.expect_err("the node is behind");
        assert!(error.is_disk_stalled(), "{error}");
        assert!(begun.elapsed() < time_max, "{:?}", begun.elapsed());
    }
}

async fn has(node: &Node, block: &Block) -> bool {
    node.has(*block.multihash(), Consistency::Linearizable).await.expect("a read").value
}

#[tokio::test(crate = "virtual_time")]
async fn a_follower_with_a_stalled_store_refuses_only_what_needs_its_disk() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let leader = cluster.node(cluster.leader().await);
    let stalled = cluster.follower().await;
    let node = cluster.node(stalled);
    let early = block(1);
    let late = block(2);
    node.put(early.clone()).await.expect("put");
    cluster.level().await;
    cluster.member(stalled).store.set(StoreFault::Stalled);
    leader.put(late.clone()).await.expect("put");
    assert_refuses(node, &late).await;
    assert!(node.has(*early.multihash(), Consistency::Local).await.expect("a local read").value);
    assert_eq!(node.put(early).await.map(|written| written.outcome), Ok(Outcome::AlreadyPresent));
    cluster.member(stalled).store.set(StoreFault::None);
    cluster.level().await;
    assert!(has(node, &late).await);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_follower_waits_for_a_short_stall_of_its_log_and_refuses_reads_in_a_long_one() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let leader = cluster.node(cluster.leader().await);
    let stalled = cluster.follower().await;
    let _short = cluster.member(stalled).stall_log(Duration::from_secs(2));
    leader.put(block(1)).await.expect("put");
    assert!(has(cluster.node(stalled), &block(1)).await);
    cluster.level().await;
    let long = cluster.member(stalled).stall_log(Duration::from_secs(9));
    leader.put(block(2)).await.expect("put");
    assert_refuses(cluster.node(stalled), &block(2)).await;
    long.await;
    cluster.level().await;
    assert!(has(cluster.node(stalled), &block(2)).await);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_single_node_waits_for_its_stalled_store() {
    let cluster = Cluster::start_tuned(1, calm).await;
    let id = cluster.leader().await;
    let node = cluster.node(id);
    let late = block(1);
    let at_least = node.put(block(0)).await.expect("put").position;
    let at_least = blockraft_types::Position { index: at_least.index.next(), ..at_least };
    cluster.member(id).store.set(StoreFault::Stalled);
    let read = node.count(Consistency::Confirmed { at_least });
    let mut both = Box::pin(async { tokio::join!(node.put(late), read) });
    assert!(timeout(Duration::from_secs(6), &mut both).await.is_err(), "the put waits for the store");
    cluster.member(id).store.set(StoreFault::None);
    let (written, read) = both.await;
    written.expect("put");
    read.expect("the read waits");
    cluster.stop().await;
}
