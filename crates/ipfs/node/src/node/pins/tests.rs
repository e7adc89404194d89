//! The block reads and log entries that a first pin needs for its links.

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{DagNodeId, MissingDagNode, MissingDagNodePart};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_files::dag::file::FileBuilder;
use blockraft_files::dag::profile::{LeafFormat, UnixFsProfile};
use blockraft_protocol::client::PinOptions;
use tokio::time::Instant;

use super::DAG_NODES_MAX;
use crate::node::Node;
use crate::pins::dag::PinError;
use crate::pins::dag::tests::{HOUR, single_node};
use crate::testing::virtual_time;
use crate::write::writer::recent_leaves::{GENERATION_MAX, RecentLeaves};

fn dag_node(codec: Codec, block: &Block) -> DagNodeId {
    DagNodeId { multihash: *block.multihash(), codec }
}

fn cid(dag_node: DagNodeId) -> Cid {
    Cid::v1(dag_node.codec, dag_node.multihash)
}

fn pb_leaf(number: usize) -> Block {
    Block::hash(HashCode::Blake3, [&[0x0a, 8][..], &(number as u64).to_le_bytes()].concat())
}

/// A DAG-CBOR list of up to 23 links.
fn list(links: &[DagNodeId]) -> Block {
    let mut bytes = vec![0x80 + links.len() as u8];
    for link in links {
        let cid = cid(*link).to_bytes();
        bytes.extend([0xd8, 0x2a, 0x58, 1 + cid.len() as u8, 0]);
        bytes.extend(cid);
    }
    Block::hash(HashCode::Sha2_256, bytes)
}

/// Returns the log index of the last put.
async fn upload(node: &Node, blocks: Vec<Block>) -> u64 {
    let written = node.put_many_once(blocks).await;
    written.into_iter().map(|written| written.expect("put").position.index.0).max().expect("not empty")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pin_of_a_chain_reads_each_block_once_and_takes_few_entries() {
    let node = single_node(HOUR).await;
    // After a garbage collection, an open import makes ordinary reads renew their blocks.
    node.collect(None, 100).await.expect("collected");
    let mut blocks = Vec::new();
    let mut links = Vec::new();
    for _ in 0..2_000 {
        let block = list(&links);
        links = vec![dag_node(Codec::DAG_CBOR, &block)];
        blocks.push(block);
    }
    let before = upload(&node, blocks).await;
    let _import = node.open_import().await.expect("opened");
    let pinned = node.pin_set().add(&cid(links[0]), &PinOptions::default()).await.expect("pinned");
    let entries = pinned.position.index.0 - before;
    assert!(entries <= 100, "{entries} entries");
    // A walk that runs out of time drops a read.
    assert!(node.gets() < 2_100, "{} reads", node.gets());
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_pin_of_an_upload_reads_no_leaf_even_beyond_the_limit_of_a_walk() {
    let node = single_node(HOUR).await;
    let profile = UnixFsProfile { chunk_bytes: 4, leaves: LeafFormat::DagPb, ..UnixFsProfile::default() };
    let mut builder = FileBuilder::new(profile);
    let leaves = DAG_NODES_MAX as u32 + 100;
    let mut blocks = builder.push((0..leaves).flat_map(u32::to_le_bytes).collect::<Vec<u8>>());
    let built = builder.finish();
    blocks.extend(built.blocks);
    let parents = blocks.len() as u64 - u64::from(leaves);
    upload(&node, blocks.into_iter().map(|named| named.block).collect()).await;
    node.record_below(Vec::from_iter(DagNodeId::of(&built.cid)), Instant::now() + HOUR).await.expect("recorded");
    node.pin_set().add(&built.cid, &PinOptions::default()).await.expect("pinned");
    assert_eq!(node.gets(), parents);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_remembered_leaf_that_was_deleted_is_missing() {
    let node = single_node(HOUR).await;
    let leaf = dag_node(Codec::DAG_PB, &pb_leaf(0));
    let parent = list(&[leaf]);
    upload(&node, vec![pb_leaf(0), parent.clone()]).await;
    node.delete(leaf.multihash).await.expect("deleted");
    match node.pin_set().add(&cid(dag_node(Codec::DAG_CBOR, &parent)), &PinOptions::default()).await {
        Err(PinError::Incomplete { missing, .. }) => {
            assert_eq!(missing, [MissingDagNode { dag_node: leaf, lack: MissingDagNodePart::Block }]);
        }
        other => panic!("{other:?}"),
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_malformed_block_is_reported_only_when_the_pin_reaches_it() {
    let node = single_node(HOUR).await;
    let block = Block::hash(HashCode::Sha2_256, vec![0x0a, 9]);
    let malformed = dag_node(Codec::DAG_PB, &block);
    let root = dag_node(Codec::DAG_CBOR, &list(&[malformed]));
    upload(&node, vec![block, list(&[malformed])]).await;
    node.record_below(vec![root], Instant::now() + HOUR).await.expect("the root is valid");
    let pinned = node.pin_set().add(&cid(root), &PinOptions::default()).await;
    assert!(matches!(pinned, Err(PinError::Links { dag_node, .. }) if dag_node == malformed), "{pinned:?}");
    node.shutdown().await;
}

#[test]
fn only_dag_pb_without_links_counts_as_a_leaf() {
    let recent = RecentLeaves::default();
    let leaf = pb_leaf(0);
    let link = PbLink { cid: cid(dag_node(Codec::RAW, &leaf)), name: None, size: None };
    let links = PbNode { links: vec![link], data: None }.encode();
    let data_first = Block::hash(HashCode::Sha2_256, [&leaf.bytes()[..], &links].concat());
    recent.note(&[leaf.clone(), data_first.clone()]);
    assert!(recent.contains(&dag_node(Codec::DAG_PB, &leaf)));
    assert!(!recent.contains(&dag_node(Codec::DAG_CBOR, &leaf)));
    assert!(!recent.contains(&dag_node(Codec::DAG_PB, &data_first)));
}

#[test]
fn the_oldest_leaves_are_forgotten() {
    let recent = RecentLeaves::default();
    (0..=2 * GENERATION_MAX).for_each(|number| recent.note(&[pb_leaf(number)]));
    let is_known = |number| recent.contains(&dag_node(Codec::DAG_PB, &pb_leaf(number)));
    assert_eq!([GENERATION_MAX - 1, GENERATION_MAX, 2 * GENERATION_MAX].map(is_known), [false, true, true]);
}
