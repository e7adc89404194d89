//! The directories and stores of three members that ran `CidBlocks::durable` of release 0.5.0, and a backup.
//!
//! The members were killed at once. Their local snapshots list the CIDs at entry 169, without the blocks. The redb logs
//! have the entries 170 to 262: puts, deletes, and puts of deleted CIDs. `cids.txt` lists the final blocks, and
//! `deleted.txt` the absent ones.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};

use blockraft_raft::{Network, RaftNode};
use blockraft_raft_blocks::{Bytes, Cid, CidBlocks, CidCommand, CidStore, StoreResult};
use futures::future::{join_all, try_join_all};

use crate::stored::archive::unpacked;
use crate::stored::raft_blocks::builder;

#[tokio::test]
async fn the_cid_blocks_of_2b6153d4_keep_their_blocks_and_accept_changes() {
    let archive = unpacked(ARCHIVE);
    let (stores, mut expected) = ([1, 2, 3].map(|id| Store::load(archive.path(), id)), released_blocks(archive.path()));
    let deleted = cids(archive.path(), "deleted.txt");
    assert_eq!(deleted.len(), 30);

    let nodes = start(archive.path(), &stores).await;
    for node in &nodes {
        assert_blocks(node, &expected).await;
    }
    let deletes = deleted.iter().map(|cid| nodes[0].append_entry(CidCommand::delete(*cid)));
    assert_eq!(try_join_all(deletes).await.unwrap(), [false; 30]);

    // The same multihash under another codec is another block.
    let (old, bytes) = expected.pop_first().unwrap();
    let new = Cid::new_v1(GIT_RAW, *old.hash());
    assert!(nodes[1].append_entry(CidCommand::put(new, bytes.clone()).unwrap()).await.unwrap());
    assert!(nodes[2].append_entry(CidCommand::delete(old)).await.unwrap());
    expected.insert(new, bytes);
    assert_blocks_and_stop(&nodes, &stores, &expected).await;

    assert_blocks_and_stop(&start(archive.path(), &stores).await, &stores, &expected).await;
}

#[tokio::test]
async fn the_cid_blocks_of_2b6153d4_refill_an_emptied_store_from_the_other_members() {
    let archive = unpacked(ARCHIVE);
    let stores = [Arc::default(), Store::load(archive.path(), 2), Store::load(archive.path(), 3)];
    let nodes = start(archive.path(), &stores).await;
    assert_blocks_and_stop(&nodes, &stores, &released_blocks(archive.path())).await;
}

#[tokio::test]
async fn the_cid_blocks_backup_of_2b6153d4_restores_its_blocks() {
    let archive = unpacked(ARCHIVE);
    let expected = released_blocks(archive.path());
    let restore = async |id: u64, app: fn(Arc<Store>) -> CidBlocks<Arc<Store>>| {
        let store = Arc::<Store>::default();
        let builder = builder(id, app(Arc::clone(&store)), archive.path(), &Network::new());
        let builder = builder.members(format!("{id}=restored:1")).bootstrap_from(archive.path().join("state.backup"));
        assert_blocks_and_stop(&[builder.start().await.unwrap()], &[store], &expected).await;
    };
    tokio::join!(restore(4, CidBlocks::durable), restore(5, CidBlocks::volatile));
}

async fn start(archive: &Path, stores: &[Arc<Store>]) -> Vec<Node> {
    let network = Network::new();
    let start = |(id, store)| builder(id, CidBlocks::durable(store), archive, &network).members(MEMBERS).start();
    try_join_all((1..).zip(stores.iter().cloned()).map(start)).await.unwrap()
}

/// Expects exactly these blocks in each member's state and store.
async fn assert_blocks_and_stop(nodes: &[Node], stores: &[Arc<Store>], expected: &BlockMap) {
    for (node, store) in nodes.iter().zip(stores) {
        assert_blocks(node, expected).await;
        assert_eq!(*store.0.lock().unwrap(), *expected);
    }
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}

async fn assert_blocks(node: &Node, expected: &BlockMap) {
    let read = |blocks: &CidBlocks<Arc<Store>>| -> (Vec<_>, Vec<_>) {
        blocks.list(None).map(|cid| (cid, blocks.get(&cid))).unzip()
    };
    let (listed, reads) = node.read(read).await.unwrap();
    let bytes = try_join_all(reads).await.unwrap().into_iter().map(Option::unwrap);
    assert_eq!(BlockMap::from_iter(listed.into_iter().zip(bytes)), *expected);
}

/// The blocks of `cids.txt`, with the bytes that the release stored.
fn released_blocks(archive: &Path) -> BlockMap {
    let stored = stored_blocks(archive, 1);
    let blocks = BlockMap::from_iter(cids(archive, "cids.txt").into_iter().map(|cid| (cid, stored[&cid].clone())));
    assert_eq!(blocks.len(), 194);
    blocks
}

fn cids(archive: &Path, file: &str) -> Vec<Cid> {
    fs::read_to_string(archive.join(file)).unwrap().lines().map(|line| line.parse().unwrap()).collect()
}

/// Reads the files `store-ID/XY/CID.data`.
fn stored_blocks(archive: &Path, id: u64) -> BlockMap {
    let entries = |directory| fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut blocks = BlockMap::new();
    for file in entries(archive.join(format!("store-{id}"))).flat_map(entries) {
        let cid = file.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        blocks.insert(cid, fs::read(&file).unwrap().into());
    }
    blocks
}

/// A member's store. It outlives the member, as a durable store does.
#[derive(Default)]
struct Store(Mutex<BlockMap>);

impl Store {
    fn load(archive: &Path, id: u64) -> Arc<Self> {
        Arc::new(Self(Mutex::new(stored_blocks(archive, id))))
    }
}

impl CidStore for Store {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.0.lock().unwrap().extend(blocks.iter().cloned());
        Ok(())
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.0.lock().unwrap().get(cid).cloned())
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.0.lock().unwrap().contains_key(cid))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.0.lock().unwrap().retain(|cid, _| !cids.contains(cid));
        Ok(())
    }

    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }
}

type Node = RaftNode<CidBlocks<Arc<Store>>>;
type BlockMap = BTreeMap<Cid, Bytes>;

const ARCHIVE: &str = "2b6153d4-cid-blocks";

/// The stored addresses. The network is in memory, so no port is opened.
const MEMBERS: &str = "1=127.0.0.1:21401,2=127.0.0.1:21402,3=127.0.0.1:21403";

/// A codec that no block in the archive has.
const GIT_RAW: u64 = 0x78;
