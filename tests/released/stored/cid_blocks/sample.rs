//! The checks that all archives of `CidBlocks` members share.
//!
//! An archive has the directories `raft-ID` and `store-ID` of three members that were killed at once, and `state.backup`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use blockraft_raft::{App, Error, Network, RaftNode};
use blockraft_raft_blocks::{Bytes, Cid, CidBlocks, CidCommand, CidStore};
use futures::future::{join_all, try_join_all};
use tokio::time::{interval, timeout};

use crate::stored::archive::unpacked;
use crate::stored::raft_blocks::builder;

/// An archive, and the store and constructor with which its members ran.
pub(super) trait Sample {
    type Store: CidStore + Clone;

    const ARCHIVE: &str;
    /// The number of blocks in the final state.
    const PRESENT: usize;
    /// The number of CIDs that were deleted, and not put again.
    const DELETED: usize;

    fn present(archive: &Path) -> Vec<Cid>;

    fn deleted(archive: &Path) -> Vec<Cid>;

    /// Opens a store, which is empty if the directory doesn't exist.
    fn open_store(directory: &Path) -> Self::Store;

    /// The CID under which a store lists a block.
    fn store_key(cid: &Cid) -> Cid;

    fn store_keys(store: &Self::Store) -> Vec<Cid>;

    fn app(store: Self::Store, raft_directory: &Path) -> CidBlocks<Self::Store>;

    async fn assert_members_keep_their_blocks_and_accept_changes() {
        let archive = unpacked(Self::ARCHIVE);
        let stores = Self::open_stores(archive.path());
        let mut expected = Self::released_blocks(archive.path(), &stores[0]).await;
        let deleted = Self::deleted(archive.path());

        let network = Network::new();
        let start = |id| Self::start_member(archive.path(), &network, &stores, id);
        let mut nodes = try_join_all([1, 2].map(start)).await.unwrap();
        for node in &nodes {
            assert_eq!(differences(node, &expected).await, []);
        }
        let deletes = deleted.iter().map(|cid| nodes[0].append_entry(CidCommand::delete(*cid)));
        assert_eq!(try_join_all(deletes).await.unwrap(), vec![false; Self::DELETED]);

        // The same multihash under another codec is another block.
        let has_one_cid = |cid: &&Cid| expected.keys().filter(|other| other.hash() == cid.hash()).count() == 1;
        let old = *expected.keys().find(has_one_cid).unwrap();
        let bytes = expected.remove(&old).unwrap();
        let new = Cid::new_v1(GIT_RAW, *old.hash());
        assert!(nodes[0].append_entry(CidCommand::put(new, bytes.clone()).unwrap()).await.unwrap());
        assert!(nodes[1].append_entry(CidCommand::delete(old)).await.unwrap());
        nodes.push(start(3).await.unwrap());
        expected.insert(new, bytes.clone());
        // A store may keep one copy for both CIDs, so neither copy is deleted before both blocks are.
        let mut stored = expected.clone();
        stored.insert(old, bytes);
        Self::assert_state_and_stop(nodes, &expected).await;
        Self::assert_stored(&stores, &stored).await;

        let restarted = Self::start(archive.path(), &stores).await;
        for node in &restarted {
            assert_eq!(differences(node, &expected).await, []);
        }
        assert!(restarted[0].append_entry(CidCommand::delete(new)).await.unwrap());
        expected.remove(&new);
        Self::assert_blocks_and_stop(restarted, &stores, &expected).await;
    }

    async fn assert_an_emptied_store_is_refilled() {
        let archive = unpacked(Self::ARCHIVE);
        fs::remove_dir_all(archive.path().join("store-1")).unwrap();
        let stores = Self::open_stores(archive.path());
        let expected = Self::released_blocks(archive.path(), &stores[1]).await;
        let nodes = Self::start(archive.path(), &stores).await;
        Self::assert_blocks_and_stop(nodes, &stores, &expected).await;
    }

    /// Restores one member with the archive's constructor, and a volatile one.
    async fn assert_backup_restores_the_blocks() {
        let archive = unpacked(Self::ARCHIVE);
        let archive = archive.path();
        let expected = Self::released_blocks(archive, &Self::open_store(&archive.join("store-1"))).await;
        let restore = async |id: u64, app: fn(Self::Store, &Path) -> CidBlocks<Self::Store>| {
            let store = Self::open_store(&archive.join(format!("store-{id}")));
            let app = app(store.clone(), &archive.join(format!("raft-{id}")));
            let builder = builder(id, app, archive, &Network::new()).members(format!("{id}=restored:1"));
            let node = builder.bootstrap_from(archive.join("state.backup")).start().await.unwrap();
            Self::assert_blocks_and_stop(vec![node], &[store], &expected).await;
        };
        tokio::join!(restore(4, Self::app), restore(5, |store, _| CidBlocks::volatile(store)));
    }

    fn open_stores(archive: &Path) -> [Self::Store; 3] {
        [1, 2, 3].map(|id| Self::open_store(&archive.join(format!("store-{id}"))))
    }

    /// The blocks of the final state, with the bytes that the release wrote to `store`.
    async fn released_blocks(archive: &Path, store: &Self::Store) -> BlockMap {
        let blocks = read_store(store, Self::present(archive)).await;
        assert_eq!(blocks.len(), Self::PRESENT);
        blocks
    }

    async fn start(archive: &Path, stores: &[Self::Store]) -> Vec<Node<Self::Store>> {
        let network = Network::new();
        try_join_all([1, 2, 3].map(|id| Self::start_member(archive, &network, stores, id))).await.unwrap()
    }

    async fn start_member(
        archive: &Path,
        network: &Network,
        stores: &[Self::Store],
        id: usize,
    ) -> Result<Node<Self::Store>, Error> {
        let app = Self::app(stores[id - 1].clone(), &archive.join(format!("raft-{id}")));
        builder(id as u64, app, archive, network).members(MEMBERS).start().await
    }

    /// Expects exactly these blocks in each member's state and store.
    async fn assert_blocks_and_stop(nodes: Vec<Node<Self::Store>>, stores: &[Self::Store], expected: &BlockMap) {
        Self::assert_state_and_stop(nodes, expected).await;
        Self::assert_stored(stores, expected).await;
    }

    async fn assert_state_and_stop(nodes: Vec<Node<Self::Store>>, expected: &BlockMap) {
        for node in &nodes {
            assert_eq!(differences(node, expected).await, []);
            timeout(REPAIR_TIMEOUT, until_complete(node)).await.unwrap();
        }
        join_all(nodes.iter().map(RaftNode::shutdown)).await;
    }

    async fn assert_stored(stores: &[Self::Store], expected: &BlockMap) {
        let expected: BlockMap = expected.iter().map(|(cid, bytes)| (Self::store_key(cid), bytes.clone())).collect();
        for store in stores {
            let stored = read_store(store, Self::store_keys(store)).await;
            assert_eq!(Vec::from_iter(stored.keys()), Vec::from_iter(expected.keys()));
            // A failed `assert_eq!` would print megabytes.
            assert!(stored == expected, "a stored block has other bytes");
        }
    }
}

/// The blocks that a member lists but shouldn't, and the expected ones that it doesn't list or can't return intact.
pub(super) async fn differences<S: CidStore>(node: &Node<S>, expected: &BlockMap) -> Vec<Cid> {
    differences_in(node, |blocks| blocks, expected).await
}

/// As [`differences`], for an application that contains the blocks.
pub(crate) async fn differences_in<A: App, S: CidStore>(
    node: &RaftNode<A>,
    blocks_of: fn(&A) -> &CidBlocks<S>,
    expected: &BlockMap,
) -> Vec<Cid> {
    let read = |app: &A| -> (Vec<_>, Vec<_>) {
        let blocks = blocks_of(app);
        blocks.list(None).map(|cid| (cid, blocks.get(&cid))).unzip()
    };
    let (listed, reads) = node.read(read).await.unwrap();
    let mut different: Vec<Cid> = expected.keys().filter(|cid| !listed.contains(cid)).copied().collect();
    for (cid, bytes) in listed.into_iter().zip(join_all(reads).await) {
        if !matches!(bytes, Ok(Some(bytes)) if expected.get(&cid) == Some(&bytes)) {
            different.push(cid);
        }
    }
    different
}

/// Waits until a member's store has all blocks.
async fn until_complete<S: CidStore>(node: &Node<S>) {
    let mut polls = interval(Duration::from_millis(50));
    while node.read_stale(CidBlocks::missing_blocks).await.unwrap() != Some(0) {
        polls.tick().await;
    }
}

async fn read_store(store: &impl CidStore, cids: Vec<Cid>) -> BlockMap {
    let mut blocks = BlockMap::new();
    for cid in cids {
        blocks.insert(cid, store.get(&cid).await.unwrap().unwrap());
    }
    blocks
}

type Node<S> = RaftNode<CidBlocks<S>>;
pub(crate) type BlockMap = BTreeMap<Cid, Bytes>;

/// The stored addresses. The network is in memory, so no port is opened.
const MEMBERS: &str = "1=127.0.0.1:21401,2=127.0.0.1:21402,3=127.0.0.1:21403";

/// A codec that no block in the archives has.
const GIT_RAW: u64 = 0x78;

/// Only ends a test that hangs.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(120);
