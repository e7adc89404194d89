//! Members that catch up in spite of a full disk, or of a block without a good copy.

use core::ops::Range;

use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_node::NodeConfig;
use blockraft_node_core::payloads::PayloadExchangeConfig;
use blockraft_node_core::payloads::status::StoreStatus;
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::{MembershipChange, NodeId};
use futures::executor::block_on;

/// Short waits and small chunks. The log is never compacted for its size.
fn brisk(config: &mut NodeConfig) {
    calm(config);
    let mut exchange = PayloadExchangeConfig::for_ticks_of(10);
    exchange.put_ticks_max = 300;
    exchange.push_ticks_max = 100;
    exchange.evict_ticks_min = 50;
    exchange.export_ticks_max = 400;
    exchange.repair_ticks_max = 100;
    exchange.chunk_rows_max = 4;
    config.exchange = Some(exchange);
}

fn block(number: u32) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().repeat(5_000))
}

async fn put_all(cluster: &Cluster, at: NodeId, numbers: Range<u32>) {
    for number in numbers {
        cluster.node(at).put(block(number)).await.expect("put");
    }
}

fn holds(cluster: &Cluster, id: NodeId, numbers: Range<u32>) -> bool {
    let names: Vec<_> = numbers.map(|number| *block(number).multihash()).collect();
    !block_on(cluster.member(id).blocks.has_many(&names)).expect("a store in memory").contains(&false)
}

#[tokio::test(crate = "virtual_time")]
async fn a_full_follower_gets_to_the_deletes_that_free_it() {
    let cluster = Cluster::start_tuned(3, brisk).await;
    let leader = cluster.leader().await;
    let small = cluster.follower().await;
    cluster.member(small).store.set(StoreFault::Small { blocks: 12 });
    put_all(&cluster, leader, 0..30).await;
    let is_full = || (cluster.node(small).status().exchange.store == StoreStatus::Full).then_some(());
    eventually("the follower is full", TEST_TIMEOUT, is_full).await;
    for number in 2..30 {
        cluster.node(leader).delete(*block(number).multihash()).await.expect("delete");
    }
    put_all(&cluster, leader, 30..34).await;
    cluster.level().await;
    assert!(holds(&cluster, small, 0..2) && holds(&cluster, small, 30..34));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_new_member_gets_all_blocks_but_a_lost_one_which_it_lists_until_the_next_put() {
    let mut cluster = Cluster::start_tuned(3, brisk).await;
    let leader = cluster.leader().await;
    let away = cluster.follower().await;
    put_all(&cluster, leader, 0..30).await;
    cluster.level().await;
    cluster.crash(away).await;
    let lost = *block(0).multihash();
    assert!(cluster.ids().all(|id| cluster.member(id).blocks.damage(&lost)));
    let new = cluster.join().await;
    cluster.node(leader).add_member(cluster.newcomer(new)).await.expect("add");
    eventually("the other rows and blocks arrive, twice", TEST_TIMEOUT, || {
        (cluster.node(new).status().exchange.imported_names >= 2 * 29).then_some(())
    })
    .await;
    assert!(holds(&cluster, new, 1..30));
    assert!(cluster.node(new).status().last_applied().index.0 < 30, "the member that is away may have a copy");

    let removal = MembershipChange::Reconfigure { promote: [].into(), remove: [away].into() };
    cluster.node(leader).change_members_accepting_data_loss(removal).await.expect("remove");
    cluster.level().await;
    let listed = || cluster.node(new).unrepairable_blocks();
    eventually("the block is listed", TEST_TIMEOUT, || (listed() == [lost]).then_some(())).await;
    put_all(&cluster, leader, 0..1).await;
    eventually("the block heals", TEST_TIMEOUT, || listed().is_empty().then_some(())).await;
    assert!(holds(&cluster, new, 0..30));
    cluster.stop().await;
}
