//! The directories of three members that ran `Blocks` of release 0.4.0 until they were killed, and a backup.
//!
//! They put the blocks 0 to 19, deleted 5 to 9, and wrote snapshots. Only the redb logs and the backup have the rest:
//! puts of 20 to 29, deletes of 10, 11, 20 and 21, a second put of 5, and a redundant put of 12 and delete of 6.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::fault::{FaultConfig, FaultyStore};
use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore};
use blockraft_log_redb::RedbLog;
use blockraft_raft::{App, Builder, Network, NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{Blocks, Command};
use futures::future::{join_all, try_join_all};

use crate::stored::archive::unpacked;

#[tokio::test]
async fn the_blocks_of_6716dd11_refill_empty_stores_at_each_start() {
    let archive = unpacked(ARCHIVE);
    let mut expected = released_blocks();
    for number in [30, 31] {
        let network = Network::new();
        let start =
            |id| builder(id, Blocks::new(MemoryStore::new()), archive.path(), &network).members(MEMBERS).start();
        let mut nodes = try_join_all([1, 2].map(start)).await.unwrap();
        assert_blocks(&nodes, &expected).await;
        assert!(nodes[0].append_entry(Command::Put(block(number))).await.unwrap());
        expected.push(block(number));
        nodes.push(start(3).await.unwrap());
        assert_blocks_and_stop(&nodes, &expected).await;
    }
}

#[tokio::test]
async fn the_blocks_of_6716dd11_move_from_the_snapshots_to_durable_stores() {
    let archive = unpacked(ARCHIVE);
    let expected = released_blocks();
    let stores = [(); 3].map(|()| Arc::new(MemoryStore::new()) as Arc<dyn BlockStore>);
    // The first store is empty. The others were on disk under 0.4.0 too, so they are ahead of the snapshots.
    try_join_all(stores[1..].iter().map(|store| store.put_many(&expected))).await.unwrap();
    assert_eq!(snapshots_with_blocks(archive.path()), 3);

    let nodes = start(archive.path(), stores.clone().map(Blocks::durable)).await;
    assert_blocks_and_stop(&nodes, &expected).await;
    assert_eq!(snapshots_with_blocks(archive.path()), 0);

    let nodes = start(archive.path(), stores.map(read_only).map(Blocks::durable)).await;
    assert_blocks_and_stop(&nodes, &expected).await;
}

/// The control of the restart without a put.
#[tokio::test]
async fn a_start_that_puts_blocks_fails_with_a_read_only_store() {
    let archive = unpacked(ARCHIVE);
    let store = read_only(Arc::new(MemoryStore::new()));
    let builder = builder(1, Blocks::durable(store), archive.path(), &Network::new());
    let error = builder.members(MEMBERS).start().await.unwrap_err();
    assert!(error.to_string().contains("the block store failed"), "{error}");
}

#[tokio::test]
async fn the_blocks_backup_of_6716dd11_restores_its_blocks() {
    let archive = unpacked(ARCHIVE);
    let restore = async |id, blocks| {
        let builder = builder(id, blocks, archive.path(), &Network::new()).members(format!("{id}=restored:1"));
        let node = builder.bootstrap_from(archive.path().join("blocks.backup")).start().await.unwrap();
        assert_blocks_and_stop(&[node], &released_blocks()).await;
    };
    tokio::join!(
        restore(4, Blocks::new(MemoryStore::new())),
        restore(5, Blocks::durable(Arc::new(MemoryStore::new())))
    );
}

async fn start(archive: &Path, apps: [Blocks; 3]) -> Vec<RaftNode<Blocks>> {
    let network = Network::new();
    let start = |(id, blocks)| builder(id, blocks, archive, &network).members(MEMBERS).start();
    try_join_all((1..).zip(apps).map(start)).await.unwrap()
}

/// Opens the directory `raft-ID` on a network in memory.
pub(super) fn builder<A: App>(id: u64, app: A, archive: &Path, network: &Network) -> Builder<A> {
    RaftNode::builder(NodeId(id), app)
        .config(RaftConfig::default().with_request_timeout(Duration::from_secs(60)))
        .on_disk(archive.join(format!("raft-{id}")), RedbLog::opener())
        .transport(network.clone())
}

async fn assert_blocks_and_stop(nodes: &[RaftNode<Blocks>], expected: &[Block]) {
    assert_blocks(nodes, expected).await;
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}

/// Expects exactly these blocks in each member's state and store.
async fn assert_blocks(nodes: &[RaftNode<Blocks>], expected: &[Block]) {
    let mut expected = expected.to_vec();
    expected.sort_by_key(|block| *block.multihash());
    for node in nodes {
        let read = |blocks: &Blocks| {
            let replicated = Vec::from_iter(blocks.list(None).map(|hash| blocks.get(hash).unwrap().unwrap()));
            (replicated, blocks.untracked(None).unwrap().entries)
        };
        assert_eq!(node.read_blocking(read).await.unwrap(), (expected.clone(), Vec::new()));
    }
}

fn snapshots_with_blocks(archive: &Path) -> usize {
    let snapshots = (1..=3).map(|id| fs::read(archive.join(format!("raft-{id}/snapshot"))).unwrap());
    snapshots.filter(|snapshot| String::from_utf8_lossy(snapshot).contains("block ")).count()
}

fn read_only(store: Arc<dyn BlockStore>) -> Arc<dyn BlockStore> {
    Arc::new(FaultyStore::new(store, FaultConfig { failed_writes: 1_000, ..FaultConfig::default() }))
}

fn released_blocks() -> Vec<Block> {
    (0..=5).chain(12..=19).chain(22..=29).map(block).collect()
}

/// The blocks 0 and 23 are empty.
fn block(number: usize) -> Block {
    let hashes = [HashCode::Sha2_256, HashCode::Sha2_512, HashCode::Sha3_256, HashCode::Blake3, HashCode::Blake2b256];
    Block::hash(hashes[number % 5], format!("block {number};").repeat(number % 23))
}

const ARCHIVE: &str = "6716dd11-raft-blocks";
const MEMBERS: &str = "1=a:7000,2=b:7000,3=c:7000";
