//! Restarts: acknowledged writes survive on every disk that keeps synced data.

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup};
use blockraft_log::memory::SyncBehavior;
use blockraft_node::Consistency;
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::NodeId;

#[tokio::test(crate = "virtual_time")]
async fn acknowledged_blocks_survive_a_power_cut_of_all_nodes() {
    assert_eq!(lost_after_power_cut(SyncBehavior::Honoured).await, 0);
}

#[tokio::test(crate = "virtual_time")]
async fn a_disk_that_swallows_syncs_loses_blocks_so_the_check_has_teeth() {
    assert_ne!(lost_after_power_cut(SyncBehavior::Swallowed).await, 0);
}

/// Damage to the log of a stopped node must not take the only copy of a block that its catalog names.
#[tokio::test(crate = "virtual_time")]
async fn a_node_that_stops_leaves_no_inlined_block_in_its_log_alone() {
    // The store of node 3 keeps no checksums.
    for (id, fault) in [(1, StoreFault::None), (3, StoreFault::None), (1, StoreFault::Full), (3, StoreFault::Full)] {
        let id = NodeId(id);
        let cluster = Cluster::start(3).await;
        cluster.leader().await;
        let node = cluster.node(id);
        let store = &cluster.member(id).blocks;
        let block = Block::hash(HashCode::Blake3, "inlined");
        cluster.member(id).store.set(fault);
        node.put(block.clone()).await.expect("put");
        node.get(*block.multihash(), Consistency::Linearizable).await.expect("the entry is applied here");
        node.shutdown().await;
        store.reopen();
        assert_eq!(store.get(*block.multihash()).await.expect("get"), Lookup::Present(block), "at {id}, {fault:?}");
        cluster.stop().await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn the_next_start_stores_an_inlined_block_that_a_stop_could_not() {
    let mut cluster = Cluster::start(1).await;
    let id = cluster.leader().await;
    let block = Block::hash(HashCode::Blake3, "inlined");
    cluster.member(id).store.set(StoreFault::Stalled);
    cluster.node(id).put(block.clone()).await.expect("an inlined block needs only the log");
    cluster.node(id).shutdown().await;
    cluster.crash(id).await;
    assert_eq!(cluster.member(id).store.written(), 0);
    cluster.restart(id).await;
    let store = &cluster.member(id).blocks;
    let stored = || futures::executor::block_on(store.get(*block.multihash())).ok();
    eventually("the block is in the store", TEST_TIMEOUT, || {
        stored().filter(|found| *found == Lookup::Present(block.clone()))
    })
    .await;
    cluster.stop().await;
}

/// A follower's log loses a synced part at its end, including entries with inlined blocks.
#[tokio::test(crate = "virtual_time")]
async fn a_node_whose_log_lost_its_end_makes_it_good_and_votes_again() {
    let mut cluster = Cluster::start(3).await;
    let unlucky = cluster.follower().await;
    let writer = cluster.leader().await;
    cluster.member(unlucky).disk.remember();
    let blocks: Vec<Block> = (0..30_u8)
        .map(|seed| Block::hash(HashCode::Blake3, vec![seed; if seed % 3 == 0 { 700 } else { 9_000 }]))
        .collect();
    for written in cluster.node(writer).put_many(blocks.clone()).await {
        written.expect("put");
    }
    cluster.level().await;
    cluster.crash(unlucky).await;
    cluster.member(unlucky).disk.lose_tail();
    cluster.restart(unlucky).await;
    eventually("its log is made good", TEST_TIMEOUT, || {
        cluster.node(unlucky).status().driver.core.lost_tail.is_none().then_some(())
    })
    .await;

    // With another node down, no leader is possible without the vote of the unlucky node.
    let other = cluster.ids().find(|id| *id != unlucky && *id != writer).expect("there are three");
    cluster.crash(other).await;
    for block in &blocks {
        let node = cluster.node(cluster.leader().await);
        let read = node.get(*block.multihash(), Consistency::Linearizable).await.expect("get");
        assert_eq!(read.value.as_ref(), Some(block));
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn one_of_two_nodes_whose_log_lost_its_end_refuses_to_start() {
    let mut cluster = Cluster::start(2).await;
    let unlucky = cluster.follower().await;
    cluster.member(unlucky).disk.remember();
    let block = Block::hash(HashCode::Blake3, vec![1; 9_000]);
    cluster.node(unlucky).put(block).await.expect("put");
    cluster.crash(unlucky).await;
    cluster.member(unlucky).disk.lose_tail();
    let refusal = cluster.try_restart(unlucky).await.expect_err("the other one can't lead alone");
    let reasons = core::iter::successors(Some(&refusal as &dyn core::error::Error), |error| error.source());
    let reasons: Vec<String> = reasons.map(ToString::to_string).collect();
    assert!(reasons.last().is_some_and(|last| last.contains("no quorum")), "{reasons:?}");
    cluster.stop().await;
}

async fn lost_after_power_cut(syncs: SyncBehavior) -> usize {
    let mut cluster = Cluster::start(3).await;
    for id in cluster.ids() {
        cluster.member(id).disk.set_syncs(syncs);
    }
    let blocks: Vec<Block> = (0..30_u8).map(|seed| Block::hash(HashCode::Blake3, vec![seed; 9_000])).collect();
    let writer = cluster.follower().await;
    for written in cluster.node(writer).put_many(blocks.clone()).await {
        written.expect("put");
    }
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    for id in cluster.ids() {
        cluster.restart(id).await;
    }
    cluster.leader().await;
    let mut lost = 0;
    for block in &blocks {
        let read = cluster.node(NodeId(1)).get(*block.multihash(), Consistency::Linearizable).await.expect("get");
        lost += usize::from(read.value.as_ref() != Some(block));
    }
    cluster.stop().await;
    lost
}
