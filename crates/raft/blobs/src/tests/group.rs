//! Members in memory, with a logic that tests can also use to damage the state.
//!
//! Tests must run them on tokio's paused clock (`start_paused`), on which the waits here take no time.

use core::any::Any;
use core::convert::Infallible;
use core::ops::Index;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_raft::{
    Builder, Error, ErrorKind, Membership, MemoryStorage, Network, NodeId, RaftConfig, RaftNode, RaftStats,
};
use blockraft_raft_blocks::{
    AttachedBlock, BlocksWithState, CidBlocks, CidStore, HashedBlock, StateLogic, StoreResult, Transaction,
};
use blockraft_table::table::{FlushError, WriteError};
use blockraft_table::{MemoryTable, Table, TableDiskSpace, View, WriteBatch};
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{Rng, SeedableRng};
use bytes::Bytes;
use cid::Cid;
use futures::future::BoxFuture;
use futures::stream::{self, Stream};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::background::Timing;
use crate::blobs::Blobs;
use crate::command::{BlobAction, BlobCommand, BlobReply, Outcome};
use crate::error::BlobRefusal;
use crate::info::UploadId;
use crate::logic::{BlobLogic, BlobTransaction};
use crate::member::{BlobMember, ErasedRead, ReadKind};
use crate::options::Condition;
use crate::records::{GarbageRecord, LeaseRecord, Record};
use crate::tests::CHUNK_BYTES;
use crate::tests::audit::audit;

pub(super) struct Group {
    pub(super) network: Network,
    pub(super) config: RaftConfig,
    /// The members that each start lists, with what outlasts their crashes.
    pub(super) machines: BTreeMap<u64, Machine>,
    pub(super) nodes: BTreeMap<u64, RaftNode<TestApp>>,
    pub(super) handles: BTreeMap<u64, Blobs>,
    tasks: BTreeMap<u64, JoinHandle<()>>,
    rng: StdRng,
}

#[derive(Clone)]
pub(super) struct Machine {
    storage: MemoryStorage,
    pub(super) store: TestStore,
    pub(super) table: TestTable,
    /// How long a second of this machine's clock takes.
    pub(super) second: Duration,
    pub(super) faults: Arc<Mutex<FaultPlan>>,
}

/// Decides what happens to each command of a handle.
pub(super) type FaultPlan = Box<dyn FnMut(&mut BlobAction) -> Fault + Send>;

impl Default for Machine {
    fn default() -> Self {
        Self {
            storage: MemoryStorage::new(),
            store: TestStore::default(),
            table: TestTable::default(),
            second: SECOND,
            faults: Arc::new(Mutex::new(Box::new(|_| Fault::None))),
        }
    }
}

impl Group {
    pub(super) fn planned(seed: u64) -> Self {
        Self {
            network: Network::new(),
            config: RaftConfig::default().with_request_timeout(SECOND * 10),
            machines: (1..=3).map(|id| (id, Machine::default())).collect(),
            nodes: BTreeMap::new(),
            handles: BTreeMap::new(),
            tasks: BTreeMap::new(),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    /// Three members with chunks of 4 bytes, and so pages of 32.
    pub(super) async fn with_tiny_chunks() -> Self {
        CHUNK_BYTES.set(Some(4));
        Self::planned(0).started().await
    }

    pub(super) async fn started(mut self) -> Self {
        for id in Vec::from_iter(self.machines.keys().copied()) {
            self.start(id).await;
        }
        until(async || self[1].usage().await.is_ok()).await;
        self
    }

    pub(super) async fn start(&mut self, id: u64) {
        self.start_with(id, |builder| builder).await;
    }

    pub(super) async fn start_with(&mut self, id: u64, options: impl FnOnce(Builder<TestApp>) -> Builder<TestApp>) {
        let Machine { storage, store, table, second, faults } = self.machines.entry(id).or_default().clone();
        let app = CidBlocks::on_disk(store, table).unwrap().with_state();
        let builder = RaftNode::builder(NodeId(id), app).config(self.config).transport(self.network.clone());
        let builder = self.machines.keys().fold(builder, |builder, id| builder.members(format!("{id}=host:{id}")));
        // Tracing the command type would take most of a short test's time.
        let builder = builder.without_type_check();
        let rng = StdRng::from_rng(&mut self.rng);
        let spawn = |member| drop(self.tasks.insert(id, tokio::spawn(member)));
        let node = options(builder.in_memory(&storage)).start_with(rng, spawn).await.unwrap();
        let member = FaultyMember { node: node.clone(), faults };
        self.handles.insert(id, Blobs::start(Box::new(member), Timing::with_second(second)));
        self.nodes.insert(id, node);
    }

    pub(super) async fn crash(&mut self, id: u64) {
        self.tasks[&id].abort();
        self.handles.remove(&id);
        self.nodes.remove(&id).unwrap().stopped().await;
    }

    pub(super) fn plan_faults(&self, id: u64, plan: impl FnMut(&mut BlobAction) -> Fault + Send + 'static) {
        *self.machines[&id].faults.lock() = Box::new(plan);
    }

    pub(super) fn set_links(&self, id: u64, change: fn(&Network, NodeId, NodeId)) {
        let others = self.machines.keys().filter(|other| **other != id);
        others.for_each(|other| change(&self.network, NodeId(id), NodeId(*other)));
    }

    pub(super) async fn leases(&self, id: u64) -> usize {
        self.nodes[&id].read(|app| LeaseRecord::numbered(&app.state()).count()).await.unwrap()
    }

    /// Waits until no lease and no garbage is left, and every store has exactly the chunks that names refer to.
    pub(super) async fn settle(&self) {
        for (id, node) in &self.nodes {
            let is_settled = |app: &TestApp| {
                audit(app).unwrap();
                let state = app.state();
                let stored = self.machines[id].store.cids();
                LeaseRecord::numbered(&state).count() + GarbageRecord::numbered(&state).count() == 0
                    && stored.len() == app.blocks().count()
                    && stored.iter().all(|cid| state.has_block(cid))
            };
            let settled = timeout(TEST_TIMEOUT, until(async || node.read(is_settled).await.unwrap_or(false)));
            settled.await.expect("a lease or a chunk outlives its last use");
        }
    }
}

impl Index<u64> for Group {
    type Output = Blobs;

    fn index(&self, id: u64) -> &Blobs {
        &self.handles[&id]
    }
}

#[derive(Clone, Copy)]
pub(super) enum Fault {
    None,
    /// The command is refused without effect.
    Unavailable,
    /// The command is applied, and the caller learns only after this time that its outcome is unknown.
    LostReply(Duration),
    /// The outcome is unknown at once, and the command is sent after this time.
    Late(Duration),
    /// The command is sent after this time, unless the caller gives up.
    Slow(Duration),
}

struct FaultyMember {
    node: RaftNode<TestApp>,
    faults: Arc<Mutex<FaultPlan>>,
}

impl BlobMember for FaultyMember {
    fn execute(&self, mut action: BlobAction, chunks: &[HashedBlock]) -> BoxFuture<'_, Result<Outcome, Error>> {
        let fault = self.faults.lock()(&mut action);
        let node = self.node.clone();
        let chunks = chunks.to_vec();
        let send = async move { node.execute(action, &chunks).await };
        Box::pin(async move {
            match fault {
                Fault::None => return send.await,
                Fault::Unavailable => return Err(ErrorKind::Unavailable.saying("injected")),
                Fault::LostReply(time) => drop(tokio::join!(send, sleep(time))),
                Fault::Late(time) => drop(tokio::spawn(async move {
                    sleep(time).await;
                    send.await
                })),
                Fault::Slow(time) => {
                    sleep(time).await;
                    return send.await;
                }
            }
            Err(ErrorKind::Unknown.saying("injected"))
        })
    }

    fn read_erased(&self, kind: ReadKind, read: ErasedRead) -> BoxFuture<'_, Result<Box<dyn Any + Send>, Error>> {
        self.node.read_erased(kind, read)
    }

    fn members(&self) -> BoxFuture<'_, Result<Membership, Error>> {
        Box::pin(self.node.members())
    }

    fn stats(&self) -> RaftStats {
        self.node.stats()
    }

    fn stopped(&self) -> BoxFuture<'_, Error> {
        Box::pin(self.node.stopped())
    }
}

pub(super) type TestApp = BlocksWithState<TestLogic, TestStore>;

pub(super) struct TestLogic;

#[derive(Serialize, Deserialize)]
pub(super) enum TestCommand {
    Blobs(BlobCommand),
    /// Links the upload if the name is absent, and records the name under the key `latest`.
    Publish(String, UploadId),
    /// Renames the blob to `old`, copies that to `backup`, and deletes `old`.
    Retire(String),
    Set(Vec<u8>, Option<Vec<u8>>),
    PutBlocks,
    DeleteBlock(Vec<u8>),
}

impl StateLogic for TestLogic {
    type Command = TestCommand;
    type Reply = Result<Option<BlobReply>, BlobRefusal>;

    fn apply(transaction: &mut Transaction<'_>, command: TestCommand, blocks: Vec<AttachedBlock>) -> Self::Reply {
        match command {
            TestCommand::Blobs(command) => return Ok(Some(command.apply(transaction, blocks))),
            TestCommand::Publish(name, upload) => {
                transaction.link_blob(&name, &upload, Condition::IfAbsent)?;
                transaction.insert("latest", name);
            }
            TestCommand::Retire(name) => {
                transaction.rename_blob(&name, "old", Condition::Always)?;
                transaction.copy_blob("old", "backup", Condition::Always)?;
                transaction.delete_blob("old", Condition::Always)?;
            }
            TestCommand::Set(key, Some(value)) => transaction.insert(key, value),
            TestCommand::Set(key, None) => transaction.remove(key),
            TestCommand::PutBlocks => blocks.into_iter().for_each(|block| assert!(transaction.put_block(block))),
            TestCommand::DeleteBlock(cid) => assert!(transaction.delete_block(&Cid::try_from(cid).unwrap())),
        }
        Ok(None)
    }
}

impl BlobLogic for TestLogic {
    fn blob_command(command: BlobCommand) -> TestCommand {
        TestCommand::Blobs(command)
    }

    fn blob_reply(reply: Self::Reply) -> Option<BlobReply> {
        reply.ok()?
    }
}

/// Clones are handles of the same store.
#[derive(Clone, Default)]
pub(super) struct TestStore {
    pub(super) blocks: Arc<Mutex<BTreeMap<Cid, Bytes>>>,
    pub(super) read_bytes: Arc<AtomicUsize>,
    /// Reads wait while a test holds this lock.
    pub(super) gate: Arc<tokio::sync::RwLock<()>>,
}

impl TestStore {
    pub(super) fn cids(&self) -> Vec<Cid> {
        self.blocks.lock().keys().copied().collect()
    }
}

impl CidStore for TestStore {
    const PUTS_REPLACE_DAMAGED_COPIES: bool = true;

    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.blocks.lock().extend(blocks.iter().cloned());
        Ok(())
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        drop(tokio::task::unconstrained(self.gate.read()).await);
        let block = self.blocks.lock().get(cid).cloned();
        self.read_bytes.fetch_add(block.as_ref().map_or(0, Bytes::len), Ordering::Relaxed);
        Ok(block)
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.blocks.lock().contains_key(cid))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        cids.iter().for_each(|cid| drop(self.blocks.lock().remove(cid)));
        Ok(())
    }

    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }

    async fn has_any(&self) -> Option<bool> {
        Some(!self.blocks.lock().is_empty())
    }
}

/// A table on a volume that a test can fill.
#[derive(Clone, Debug, Default)]
pub(super) struct TestTable {
    table: MemoryTable,
    pub(super) is_full: Arc<AtomicBool>,
}

impl Table for TestTable {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch)
    }

    fn space(&self) -> Option<TableDiskSpace> {
        let mut space = TableDiskSpace::default();
        space.volume_bytes = 256 << 20;
        space.free_bytes = if self.is_full.load(Ordering::Relaxed) { 30 << 20 } else { 100 << 20 };
        space.page_bytes = 100 << 20;
        Some(space)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

pub(super) fn random_bytes(seed: u64, length: usize) -> Bytes {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes.into()
}

pub(super) fn in_pieces(bytes: &Bytes, length: usize) -> impl Stream<Item = Result<Bytes, Infallible>> + use<> {
    stream::iter(Vec::from_iter(bytes.chunks(length).map(|piece| Ok(bytes.slice_ref(piece)))))
}

pub(super) async fn read(blobs: &Blobs, name: &str) -> Bytes {
    blobs.get(name).await.unwrap().bytes().await.unwrap()
}

pub(super) async fn until(holds: impl AsyncFn() -> bool) {
    let wait = async {
        while !holds().await {
            sleep(SECOND * 4).await;
        }
    };
    timeout(TEST_TIMEOUT * 2, wait).await.expect("the condition holds in the end");
}

/// A second of the handles' clocks in virtual time. It is short, so that a lease expires after few heartbeats.
pub(super) const SECOND: Duration = Duration::from_millis(50);

/// In virtual time. It only turns a hang into a failure.
const TEST_TIMEOUT: Duration = Duration::from_secs(12);
