//! An entry of a running leader's log becomes unreadable while a member is down.

use blockraft_blocks::store::Lookup;
use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_node::NodeConfig;
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};

fn reads_from_disk(config: &mut NodeConfig) {
    calm(config);
    config.driver.replica.recent_entries_max = 2;
}

/// Too long to ride in the log.
fn block(number: u64) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().repeat(2_500))
}

async fn catch_up_past_damage(has_successor: bool) {
    let mut cluster = Cluster::start_tuned(3, reads_from_disk).await;
    let late = cluster.follower().await;
    cluster.crash(late).await;
    let leader = cluster.leader().await;
    let other = cluster.follower().await;
    let mut entries = Vec::new();
    for number in 0..10 {
        entries.push(cluster.node(leader).put(block(number)).await.expect("put").position.index);
    }
    cluster.level().await;
    cluster.member(leader).disk.damage(entries[3]);
    assert!(cluster.member(leader).disk.is_damaged());
    if !has_successor {
        cluster.crash(other).await;
    }

    cluster.restart(late).await;
    let has_caught_up = || (cluster.node(late).status().last_applied().index >= entries[9]).then_some(());
    eventually("the returning member has caught up", TEST_TIMEOUT, has_caught_up).await;
    cluster.node(late).put(block(10)).await.expect("put");
    for block in (0..10).map(block) {
        assert_eq!(cluster.member(late).blocks.get(*block.multihash()).await.expect("read"), Lookup::Present(block));
    }
    if has_successor {
        assert_eq!(cluster.leader().await, other);
    }

    let has_healed = || (!cluster.member(leader).disk.is_damaged()).then_some(());
    eventually("the damaged entry has left the log", TEST_TIMEOUT, has_healed).await;
    cluster.crash(leader).await;
    cluster.restart(leader).await;
    cluster.level().await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_leader_that_cannot_read_an_entry_hands_over_and_drops_the_entry() {
    catch_up_past_damage(true).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_leader_without_a_successor_sends_a_snapshot() {
    catch_up_past_damage(false).await;
}
