//! The block reads and log entries that a first pin needs for its links.

use core::sync::atomic::{AtomicUsize, Ordering};
use std::sync::Arc;

use blockraft_blocks::hooked::{Hooked, Hooks};
use blockraft_blocks::store::ReadError;
use blockraft_blocks::{Block, BlockStore, Cid, Codec, HashCode, MemoryStore, Multihash};
use blockraft_catalog::{Lack, MemoryTable, Missing, Vertex};
use blockraft_graph::dag_pb::{PbLink, PbNode};
use blockraft_graph::directory::DirectoryBuilder;
use blockraft_graph::entry::Entry;
use blockraft_graph::file::FileBuilder;
use blockraft_graph::profile::{Leaves, Profile};
use blockraft_log::MemoryDisk;
use blockraft_member::config::Identity;
use blockraft_transport::{Network, Peer};
use blockraft_wire::client::PinOptions;
use tokio::time::Instant;

use super::VERTICES_MAX;
use crate::node::Node;
use crate::parts::Parts;
use crate::pins::graph::PinError;
use crate::pins::graph::tests::{HOUR, lone_node};
use crate::start::start;
use crate::start::tests::lone;
use crate::testing::virtual_time;
use crate::write::writer::recent_leaves::{GENERATION_MAX, RecentLeaves};

fn vertex(codec: Codec, block: &Block) -> Vertex {
    Vertex { multihash: *block.multihash(), codec }
}

fn cid(vertex: Vertex) -> Cid {
    Cid::v1(vertex.codec, vertex.multihash)
}

fn pb_leaf(number: usize) -> Block {
    Block::hash(HashCode::Blake3, [&[0x0a, 8][..], &(number as u64).to_le_bytes()].concat())
}

/// A DAG-CBOR list of up to 23 links.
fn list(links: &[Vertex]) -> Block {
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
    let node = lone_node(HOUR).await;
    // After a garbage collection, an open import makes ordinary reads renew their blocks.
    node.finish_upgrade().await.expect("alone");
    node.collect(None, 100).await.expect("collected");
    let (mut blocks, mut links) = (Vec::new(), Vec::new());
    for _ in 0..2_000 {
        let block = list(&links);
        links = vec![vertex(Codec::DAG_CBOR, &block)];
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
    let node = lone_node(HOUR).await;
    let profile = Profile { chunk_bytes: 4, leaves: Leaves::DagPb, ..Profile::default() };
    let (mut builder, leaves) = (FileBuilder::new(profile), VERTICES_MAX as u32 + 100);
    let mut blocks = builder.push((0..leaves).flat_map(u32::to_le_bytes).collect::<Vec<u8>>());
    let built = builder.finish();
    blocks.extend(built.blocks);
    let parents = blocks.len() as u64 - u64::from(leaves);
    upload(&node, blocks.into_iter().map(|named| named.block).collect()).await;
    node.record_below(Vec::from_iter(Vertex::of(&built.cid)), Instant::now() + HOUR).await.expect("recorded");
    node.pin_set().add(&built.cid, &PinOptions::default()).await.expect("pinned");
    assert_eq!(node.gets(), parents);
    node.shutdown().await;
}

#[derive(Debug, Default)]
struct CountedReads {
    store: MemoryStore,
    calls: AtomicUsize,
}

impl Hooks for CountedReads {
    async fn inner(&self) -> &dyn BlockStore {
        &self.store
    }

    fn before_read(&self, _hashes: &[Multihash]) -> Result<(), ReadError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

#[tokio::test(crate = "virtual_time")]
async fn the_pin_of_a_flat_directory_reads_each_block_once_in_few_calls_and_entries_at_any_size() {
    for files in [500_u32, 4_000] {
        let (mut config, store) = (lone(1, 1), Arc::new(Hooked(CountedReads::default())));
        config.limits.inline_bytes_max = 0;
        let Identity { node, incarnation, boot, .. } = config.identity;
        let parts = Parts {
            log: Box::new(MemoryDisk::new().open()),
            transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
            blocks: Arc::clone(&store) as _,
            table: Arc::new(MemoryTable::new()),
        };
        let node = start(config, parts).await.expect("it starts from nothing");
        let mut directory = DirectoryBuilder::new(Profile { directory_bytes_max: 0, ..Profile::default() });
        let mut blocks = Vec::new();
        for number in 0..files {
            // A DAG-CBOR byte string is read, as is a dag-pb leaf that the node has forgotten.
            let file = Block::hash(HashCode::Sha2_256, [&[0x44][..], &number.to_le_bytes()].concat());
            let entry = Entry { name: number.to_string().into(), cid: file.cid(Codec::DAG_CBOR), total_size: 5 };
            directory.add(entry).expect("a safe name");
            blocks.push(file);
        }
        let built = directory.finish().expect("no equal hashes");
        blocks.extend(built.blocks.into_iter().map(|named| named.block));
        let (count, before) = (blocks.len(), upload(&node, blocks).await);
        store.0.calls.store(0, Ordering::Relaxed);
        let pinned = node.pin_set().add(&built.cid, &PinOptions::default()).await.expect("pinned");
        let (calls, entries) = (store.0.calls.load(Ordering::Relaxed), (pinned.position.index.0 - before) as usize);
        assert_eq!(node.gets(), count as u64);
        assert!((1..count / 20).contains(&calls), "{calls} calls for {count} blocks");
        assert!(entries < 12 + count / 100, "{entries} entries for {count} blocks");
        node.shutdown().await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_remembered_leaf_that_was_deleted_is_missing() {
    let (node, leaf) = (lone_node(HOUR).await, vertex(Codec::DAG_PB, &pb_leaf(0)));
    let parent = list(&[leaf]);
    upload(&node, vec![pb_leaf(0), parent.clone()]).await;
    node.delete(leaf.multihash).await.expect("deleted");
    match node.pin_set().add(&cid(vertex(Codec::DAG_CBOR, &parent)), &PinOptions::default()).await {
        Err(PinError::Incomplete { missing, .. }) => assert_eq!(missing, [Missing { vertex: leaf, lack: Lack::Block }]),
        other => panic!("{other:?}"),
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_malformed_block_is_reported_only_when_the_pin_reaches_it() {
    let (node, block) = (lone_node(HOUR).await, Block::hash(HashCode::Sha2_256, vec![0x0a, 9]));
    let malformed = vertex(Codec::DAG_PB, &block);
    let root = vertex(Codec::DAG_CBOR, &list(&[malformed]));
    upload(&node, vec![block, list(&[malformed])]).await;
    node.record_below(vec![root], Instant::now() + HOUR).await.expect("the root is valid");
    let pinned = node.pin_set().add(&cid(root), &PinOptions::default()).await;
    assert!(matches!(pinned, Err(PinError::Links { vertex, .. }) if vertex == malformed), "{pinned:?}");
    node.shutdown().await;
}

#[test]
fn only_dag_pb_without_links_counts_as_a_leaf() {
    let (recent, leaf) = (RecentLeaves::default(), pb_leaf(0));
    let link = PbLink { cid: cid(vertex(Codec::RAW, &leaf)), name: None, size: None };
    let links = PbNode { links: vec![link], data: None }.encode();
    let data_first = Block::hash(HashCode::Sha2_256, [&leaf.bytes()[..], &links].concat());
    recent.note(&[leaf.clone(), data_first.clone()]);
    assert!(recent.contains(&vertex(Codec::DAG_PB, &leaf)));
    assert!(!recent.contains(&vertex(Codec::DAG_CBOR, &leaf)));
    assert!(!recent.contains(&vertex(Codec::DAG_PB, &data_first)));
}

#[test]
fn the_oldest_leaves_are_forgotten() {
    let recent = RecentLeaves::default();
    (0..=2 * GENERATION_MAX).for_each(|number| recent.note(&[pb_leaf(number)]));
    let is_known = |number| recent.contains(&vertex(Codec::DAG_PB, &pb_leaf(number)));
    assert_eq!([GENERATION_MAX - 1, GENERATION_MAX, 2 * GENERATION_MAX].map(is_known), [false, true, true]);
}
