use std::fs;

use blockraft_raft::{COMMAND_BYTES_MAX, ErrorKind};
use blockraft_raft_blocks::{CidCommand, InvalidBlock};
use ipfrs_core::{Block, CidBuilder, HashAlgorithm, Ipld, MAX_BLOCK_SIZE, codec};

use super::group::{Group, IDS, holds_exactly};
use crate::adapter::Ipfrs;

fn dag_cbor_blocks(count: i128) -> Vec<Block> {
    let bytes = |number| Ipld::Map([("number".to_owned(), Ipld::Integer(number))].into()).to_dag_cbor().unwrap();
    (0..count).map(|number| block(CidBuilder::new().codec(codec::DAG_CBOR), bytes(number))).collect()
}

fn block(builder: CidBuilder, bytes: Vec<u8>) -> Block {
    Block::from_parts(builder.build(&bytes).unwrap(), bytes.into())
}

#[tokio::test(flavor = "multi_thread")]
async fn puts_and_deletes_reach_every_store_across_a_failover() {
    let mut group = Group::new().await;
    let blocks = dag_cbor_blocks(20);
    group.put(&blocks[..1]).await;
    let leader = group.leader().await;
    group.stop(leader).await;
    group.put(&blocks[1..]).await;
    assert_ne!(group.leader().await, leader);
    group.start(leader).await;
    assert!(group.all_hold_exactly(&blocks).await);

    assert!(group.node().append_entry(CidCommand::delete(*blocks[0].cid())).await.unwrap());
    group.wait_until_deleted(blocks[0].cid()).await;
    assert!(group.all_hold_exactly(&blocks[1..]).await);
    group.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_hash_function_of_ipfrs_is_verified_and_replicated() {
    let builders = HashAlgorithm::all().iter().map(|algorithm| CidBuilder::new().hash_algorithm(*algorithm));
    let blocks: Vec<_> = builders.chain([CidBuilder::v0()]).map(|builder| block(builder, b"right".into())).collect();
    let mut group = Group::new().await;
    group.put(&blocks).await;
    assert!(group.all_hold_exactly(&blocks).await);
    for block in &blocks {
        let read = group.node().read(|state| state.get(block.cid())).await.unwrap().await.unwrap();
        assert_eq!(read.as_ref(), Some(block.data()));
        assert_eq!(CidCommand::<Ipfrs>::put(*block.cid(), "wrong").unwrap_err(), InvalidBlock::Mismatch);
    }
    group.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sizes_that_block_new_refuses_stop_no_member() {
    let blocks = [0, MAX_BLOCK_SIZE + 1].map(|size| block(CidBuilder::new(), vec![7; size]));
    assert!(blocks.iter().all(|block| Block::new(block.clone_data()).is_err()));
    let mut group = Group::new().await;
    let (cid, bytes) = block(CidBuilder::new(), vec![7; COMMAND_BYTES_MAX]).into_parts();
    let refused = group.node().append_entry(CidCommand::put(cid, bytes).unwrap()).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::TooLarge);
    group.put(&blocks).await;
    assert!(group.all_hold_exactly(&blocks).await);
    group.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clean_restart_puts_nothing() {
    let mut group = Group::new().await;
    let blocks = dag_cbor_blocks(20);
    group.put(&blocks).await;
    assert!(group.all_hold_exactly(&blocks).await);
    group.stop_all().await;
    assert_eq!(group.take_puts(), IDS.len() * blocks.len());
    for id in IDS {
        group.start(id).await;
    }
    assert!(group.all_hold_exactly(&blocks).await);
    group.stop_all().await;
    assert_eq!(group.take_puts(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_sled_directory_is_refilled() {
    let mut group = Group::new().await;
    let blocks = dag_cbor_blocks(300);
    group.put(&blocks).await;
    assert!(group.all_hold_exactly(&blocks).await);
    group.stop(3).await;
    fs::remove_dir_all(group.sled_directory(3)).unwrap();
    group.take_puts();
    group.start(3).await;
    assert!(group.all_hold_exactly(&blocks).await);
    assert_eq!(group.take_puts(), blocks.len());
    group.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sled_directory_opens_right_after_a_shutdown() {
    let mut group = Group::new().await;
    let blocks = dag_cbor_blocks(2);
    group.put(&blocks).await;
    assert!(group.all_hold_exactly(&blocks).await);
    for id in IDS {
        let _handle = group.stop(id).await;
        assert!(holds_exactly(&group.open_sled(id), &blocks).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_notices_a_missing_an_extra_and_a_wrong_block() {
    let mut group = Group::new().await;
    let blocks = dag_cbor_blocks(2);
    group.put(&blocks[..1]).await;
    let wrong = Block::from_parts(*blocks[0].cid(), blocks[1].clone_data());
    for expected in [&blocks[1..], &[], &[wrong]] {
        assert!(!group.all_hold_exactly(expected).await);
    }
    group.stop_all().await;
}
