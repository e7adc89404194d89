//! The transfers that bring small blocks to a member that was down.

use blockraft_blocks::store::Lookup;
use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_driver::config::CompactionPolicy;
use blockraft_node::{Node, NodeConfig};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};

const BLOCKS: u64 = 600;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Log,
    Snapshot,
}

/// Too long to ride in the log. Every hundredth block is too long to share a transfer.
fn block(number: u64) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().repeat(if number.is_multiple_of(100) { 2_500 } else { 520 }))
}

fn forgetful(config: &mut NodeConfig) {
    calm(config);
    config.driver.replica.compaction =
        CompactionPolicy { entries_max: 10, entries_kept: 5, ..CompactionPolicy::default() };
}

/// Counts the transfers to a returning member. One copy at the leader is damaged.
async fn transfers(way: Way) -> u64 {
    let mut cluster = Cluster::start_tuned(3, if way == Way::Snapshot { forgetful } else { calm }).await;
    let late = cluster.follower().await;
    cluster.crash(late).await;
    let leader = cluster.leader().await;
    let blocks: Vec<Block> = (0..BLOCKS).map(block).collect();
    for some in blocks.chunks(25) {
        assert!(cluster.node(leader).put_many(some.to_vec()).await.iter().all(Result::is_ok));
    }
    if way == Way::Snapshot {
        let has_compacted = |node: &Node| node.status().driver.core.anchor.index.0 > 10;
        eventually("the logs are compacted", TEST_TIMEOUT, || cluster.running().all(has_compacted).then_some(())).await;
    }
    assert!(cluster.member(leader).blocks.damage(block(333).multihash()));
    let before = cluster.versions.transfers(late);
    cluster.restart(late).await;
    cluster.level().await;
    for block in blocks {
        assert_eq!(cluster.member(late).blocks.get(*block.multihash()).await.expect("read"), Lookup::Present(block));
    }
    let transfers = cluster.versions.transfers(late) - before;
    cluster.stop().await;
    transfers
}

#[tokio::test(crate = "virtual_time")]
async fn fetched_small_blocks_share_transfers() {
    for way in [Way::Log, Way::Snapshot] {
        let transfers = transfers(way).await;
        assert!((BLOCKS / 100..=BLOCKS / 2).contains(&transfers), "{transfers} transfers by {way:?}");
    }
}
