//! Three members on disk, each with its own `SledBlockStore`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use blockraft_log_redb::RedbLog;
use blockraft_raft::{Network, NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{Bytes, Cid, CidBlocks, CidCommand, CidStore, StoreResult};
use ipfrs_core::Block;
use ipfrs_storage::{BlockStoreConfig, BlockStoreTrait, SledBlockStore};
use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};

use crate::adapter::Ipfrs;

pub(super) const IDS: [u64; 3] = [1, 2, 3];

pub(super) struct Group {
    members: BTreeMap<u64, Member>,
    network: Network,
    /// The blocks that members have written to their stores.
    puts: Arc<AtomicUsize>,
    directory: TempDir,
    _guard: MutexGuard<'static, ()>,
}

struct Member {
    node: Node,
    /// Weak, so that only the member keeps the store open.
    store: Weak<Counted>,
}

pub(super) type Node = RaftNode<CidBlocks<Arc<Counted>>>;

impl Group {
    pub(super) async fn new() -> Self {
        let _guard = SERIAL.lock().await;
        let directory = tempfile::tempdir().unwrap();
        let mut group =
            Self { members: BTreeMap::new(), network: Network::new(), puts: Arc::default(), directory, _guard };
        for id in IDS {
            group.start(id).await;
        }
        group
    }

    pub(super) async fn start(&mut self, id: u64) {
        let counted = Arc::new(Counted { store: Ipfrs(self.open_sled(id)), puts: Arc::clone(&self.puts) });
        let store = Arc::downgrade(&counted);
        let mut config = RaftConfig::default().with_request_timeout(TIMEOUT);
        // Hashing a large block takes long in an unoptimised build.
        config.election_timeout_min = Duration::from_secs(1);
        config.election_timeout_max = Duration::from_secs(2);
        let builder = RaftNode::builder(NodeId(id), CidBlocks::durable(counted)).config(config);
        let builder = builder.members("1=a:7000,2=b:7000,3=c:7000").transport(self.network.clone());
        let builder = builder.on_disk(self.directory.path().join(format!("raft-{id}")), RedbLog::opener());
        self.members.insert(id, Member { node: builder.start().await.unwrap(), store });
    }

    /// Returns the handle, which must not keep the store open.
    pub(super) async fn stop(&mut self, id: u64) -> Node {
        let Member { node, store } = self.members.remove(&id).unwrap();
        node.shutdown().await;
        assert_eq!(store.strong_count(), 0, "member {id} still holds its store after the shutdown");
        node
    }

    pub(super) async fn stop_all(&mut self) {
        for id in Vec::from_iter(self.members.keys().copied()) {
            self.stop(id).await;
        }
    }

    /// Any running member.
    pub(super) fn node(&self) -> &Node {
        &self.members.values().next().unwrap().node
    }

    pub(super) async fn leader(&self) -> u64 {
        read_until(self.node(), |_| self.node().current_leader()).await.0
    }

    pub(super) async fn put(&self, blocks: &[Block]) {
        let commands = blocks.iter().map(|block| CidCommand::put(*block.cid(), block.clone_data()).unwrap());
        assert_eq!(self.node().append_entries(commands).await.unwrap(), vec![true; blocks.len()]);
    }

    pub(super) fn take_puts(&self) -> usize {
        self.puts.swap(0, Ordering::SeqCst)
    }

    /// Waits until each running member is up to date, and then looks into its own store.
    pub(super) async fn all_hold_exactly(&self, blocks: &[Block]) -> bool {
        for Member { node, store } in self.members.values() {
            read_until(node, |state| state.missing_blocks().filter(|missing| *missing == 0)).await;
            if !holds_exactly(&store.upgrade().unwrap().store.0, blocks).await {
                return false;
            }
        }
        true
    }

    /// A member deletes a block from its store only after it has saved its state.
    pub(super) async fn wait_until_deleted(&self, cid: &Cid) {
        let start = Instant::now();
        for (id, Member { node, store }) in &self.members {
            while store.upgrade().unwrap().has(cid).await.unwrap() {
                assert!(!node.read(|state| state.has(cid)).await.unwrap());
                assert!(start.elapsed() < TIMEOUT, "member {id} still stores {cid}");
            }
        }
    }

    pub(super) fn sled_directory(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("sled-{id}"))
    }

    pub(super) fn open_sled(&self, id: u64) -> SledBlockStore {
        SledBlockStore::new(BlockStoreConfig::embedded(self.sled_directory(id))).unwrap()
    }
}

pub(super) async fn holds_exactly(store: &SledBlockStore, blocks: &[Block]) -> bool {
    for block in blocks {
        // Blocks compare equal by their CIDs alone.
        let bytes = store.get(block.cid()).await.unwrap().map(|stored| stored.clone_data());
        if !store.has(block.cid()).await.unwrap() || bytes.as_ref() != Some(block.data()) {
            return false;
        }
    }
    store.len() == blocks.len()
}

/// Unlike `wait_for`, this also notices changes that no command causes.
async fn read_until<T>(node: &Node, found: impl Fn(&CidBlocks<Arc<Counted>>) -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = node.read(&found).await.unwrap() {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out: {:?}", node.stats());
    }
}

/// Counts the puts, which the statistics of ipfrs don't do for a batch.
pub(super) struct Counted {
    store: Ipfrs,
    puts: Arc<AtomicUsize>,
}

impl CidStore for Counted {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.puts.fetch_add(blocks.len(), Ordering::SeqCst);
        self.store.put_many(blocks).await
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.store.get(cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.store.has(cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.store.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        self.store.flush().await
    }

    fn digest(code: u64, bytes: &[u8]) -> Option<Vec<u8>> {
        Ipfrs::digest(code, bytes)
    }
}

/// One group runs at a time: all sled databases of a process share seven threads, which concurrent flushes can all block.
static SERIAL: Mutex<()> = Mutex::const_new(());

const TIMEOUT: Duration = Duration::from_secs(120);
