//! Payloads that are damaged on their way to a member.

use blockraft_blocks::store::Lookup;
use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};

#[tokio::test(crate = "virtual_time")]
async fn damaged_bytes_are_not_stored_and_the_block_is_sent_again() {
    let cluster = Cluster::start(3).await;
    cluster.level().await;
    let leader = cluster.leader().await;
    let receiver = cluster.follower().await;
    let member = cluster.member(receiver);
    // Too long to be inlined in the log.
    let block = Block::hash(HashCode::Sha2_256, vec![1; 6_000]);
    cluster.versions.damage_next_transfer(receiver);
    cluster.node(leader).put(block.clone()).await.expect("two members have the block");
    eventually("the member gets the block again", TEST_TIMEOUT, || (member.store.written() > 0).then_some(())).await;
    cluster.level().await;
    assert_eq!(member.blocks.get(*block.multihash()).await.unwrap(), Lookup::Present(block));
    assert!(cluster.versions.transfers(receiver) > 1);
    cluster.stop().await;
}
