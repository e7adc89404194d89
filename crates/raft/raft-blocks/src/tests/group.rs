//! Members that a test starts and crashes, on links that it can disturb.

pub(super) mod volume;

use core::fmt::Display;
use core::ops::Index;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use blockraft_log_redb::RedbLog;
use blockraft_raft::{App, Builder, Error, MemoryStorage, Network, NodeId, RaftConfig, RaftNode};
use blockraft_table::MemoryTable;
use blockraft_testkit::rand::SeedableRng;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{Binding, Bulk, SendError, Transport, TransportOpener};
use bytes::Bytes;
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::block_app::BlockApp;
use crate::state::{BlocksWithState, StateLogic};
use crate::tests::group::volume::{OnVolume, Volume};
use crate::tests::store::{Cids, Store, WriteOutcome, cid, put};

pub(super) struct Group<A: App = Cids> {
    pub(super) network: Network,
    pub(super) traffic: Arc<Mutex<Traffic>>,
    pub(super) config: RaftConfig,
    /// The members that each start lists.
    pub(super) listed: Vec<u64>,
    /// Without it, the members are in memory.
    pub(super) directory: Option<TempDir>,
    pub(super) storages: BTreeMap<u64, MemoryStorage>,
    pub(super) nodes: BTreeMap<u64, RaftNode<A>>,
    pub(super) seed: u64,
    /// Without them, the block lists are in memory.
    pub(super) tables: Option<BTreeMap<u64, MemoryTable>>,
    /// Without them, the tables don't know their space.
    pub(super) volumes: Option<BTreeMap<u64, Volume>>,
    pub(super) stores: BTreeMap<u64, Store>,
    pub(super) tasks: BTreeMap<u64, JoinHandle<()>>,
}

/// The faults of the bulk lane, and what the links have carried.
#[derive(Default)]
pub(super) struct Traffic {
    /// The members that change the last byte of each transfer.
    pub(super) liars: BTreeSet<u64>,
    pub(super) loses_transfers: bool,
    /// The member that receives no frames, while its own still arrive.
    pub(super) deaf: Option<u64>,
    /// Milliseconds before a transfer arrives, and from then until its sender knows that.
    pub(super) transfer_time: u64,
    pub(super) confirmation_time: u64,
    /// The bodies of all transfers.
    pub(super) transfers: Vec<Bytes>,
    /// Frames are recorded while this is `Some`.
    pub(super) frames: Option<Vec<Bytes>>,
}

impl<A: App> Group<A> {
    /// A group whose members haven't started yet.
    pub(super) fn planned(size: u64) -> Self {
        let (network, traffic, directory, storages, nodes, seed, stores, tasks) = Default::default();
        let config = RaftConfig::default();
        let listed = (1..=size).collect();
        Self {
            network,
            traffic,
            config,
            listed,
            directory,
            storages,
            nodes,
            seed,
            tables: None,
            volumes: None,
            stores,
            tasks,
        }
    }

    pub(super) fn store(&mut self, id: u64) -> Store {
        self.stores.entry(id).or_default().clone()
    }

    pub(super) async fn start_app(&mut self, id: u64, app: A) -> Result<(), Error> {
        self.start_with(id, app, |builder| builder).await
    }

    pub(super) async fn start_with(
        &mut self,
        id: u64,
        app: A,
        options: impl FnOnce(Builder<A>) -> Builder<A>,
    ) -> Result<(), Error> {
        let network = self.network.clone();
        let traffic = Arc::clone(&self.traffic);
        let open = move |binding: Binding| async move { Ok(Link::new(id, network.open(binding).await?, traffic)) };
        let builder = options(RaftNode::builder(NodeId(id), app).config(self.config).transport(open));
        let builder = self.listed.iter().fold(builder, |builder, id| builder.members(format!("{id}=host:{id}")));
        let builder = match &self.directory {
            Some(directory) => builder.on_disk(directory.path().join(id.to_string()), RedbLog::opener()),
            None => builder.in_memory(self.storages.entry(id).or_default()),
        };
        self.seed += 1;
        let rng = StdRng::seed_from_u64(self.seed);
        let node = builder.start_with(rng, |member| drop(self.tasks.insert(id, tokio::spawn(member)))).await?;
        self.nodes.insert(id, node);
        Ok(())
    }

    pub(super) async fn crash(&mut self, id: u64) {
        self.tasks[&id].abort();
        soon(self.nodes.remove(&id).unwrap().stopped()).await;
    }

    pub(super) async fn shut_down(&mut self, id: u64) {
        soon(self.nodes.remove(&id).unwrap().shutdown()).await;
    }
}

/// An application over a test store.
pub(super) trait TestApp: BlockApp<Store = Store> {
    fn around(blocks: Cids) -> Self;
}

impl TestApp for Cids {
    fn around(blocks: Cids) -> Self {
        blocks
    }
}

impl<L: StateLogic> TestApp for BlocksWithState<L, Store> {
    fn around(blocks: Cids) -> Self {
        blocks.with_state()
    }
}

impl<A: TestApp> Group<A> {
    /// A list on disk gets small layers, so that every test writes several.
    pub(super) fn app(&mut self, id: u64) -> A {
        let Some(table) = self.table(id) else { return A::around(Cids::durable(self.store(id))) };
        let blocks = match self.volumes.as_mut().map(|volumes| volumes.entry(id).or_default().clone()) {
            Some(volume) => Cids::on_disk(self.store(id), OnVolume(table, volume)).unwrap(),
            None => Cids::on_disk(self.store(id), table).unwrap(),
        };
        blocks.0.owner.inspect().list.rows.layer_rows_max = 16;
        A::around(blocks)
    }

    pub(super) fn table(&mut self, id: u64) -> Option<MemoryTable> {
        Some(self.tables.as_mut()?.entry(id).or_default().clone())
    }

    pub(super) async fn catch_up(&self) {
        for node in self.nodes.values() {
            node.read(|_| ()).await.unwrap();
        }
    }

    /// Waits until the member reports so many missing blocks.
    pub(super) async fn until_missing(&self, id: u64, count: usize) {
        until(async || {
            self[id].read(|app| app.cid_blocks().missing_blocks()).await.is_ok_and(|missing| missing == Some(count))
        })
        .await;
    }
}

impl Group {
    /// Durable members that have applied the puts of the blocks below `count`.
    pub(super) async fn of(size: u64, count: u32) -> Self {
        Self::planned(size).started(count).await
    }

    pub(super) async fn started(mut self, count: u32) -> Self {
        for id in self.listed.clone() {
            self.start(id).await;
        }
        self.put(1, 0..count).await;
        self
    }

    pub(super) async fn start(&mut self, id: u64) {
        let blocks = self.app(id);
        self.start_app(id, blocks).await.unwrap();
    }

    /// One group with its lists in memory, and one with them on disk.
    pub(super) fn of_both_kinds(size: u64) -> [Self; 2] {
        [None, Some(BTreeMap::new())].map(|tables| Self { tables, ..Self::planned(size) })
    }

    /// Crashes the member. Its table keeps all that it was given, and its store loses the unflushed writes.
    pub(super) async fn cut_power(&mut self, id: u64, outcome: WriteOutcome) {
        self.crash(id).await;
        self.store(id).cut_power(|| outcome);
    }

    /// Starts a member that waits to be added.
    pub(super) async fn start_new(&mut self, id: u64) {
        self.listed.push(id);
        self.start(id).await;
    }

    pub(super) async fn add(&self, at: u64, id: u64) -> Result<(), Error> {
        soon(self[at].add_member(NodeId(id), format!("host:{id}"))).await
    }

    /// Returns when all running members have applied the puts.
    pub(super) async fn put(&self, at: u64, numbers: impl IntoIterator<Item = u32>) {
        self[at].append_entries(numbers.into_iter().map(put)).await.unwrap();
        self.catch_up().await;
    }

    /// Makes the running members drop their logs.
    pub(super) async fn compact(&self) {
        for node in self.nodes.values() {
            node.snapshot().await.unwrap();
            until(async || node.stats().log_size == 0).await;
        }
    }

    pub(super) async fn get(&self, at: u64, number: u32) -> io::Result<Option<Bytes>> {
        soon(self[at].read(|blocks| blocks.get(&cid(number))).await.unwrap()).await
    }

    /// Waits until the member's store has exactly these blocks.
    pub(super) async fn until_holds(&self, id: u64, numbers: impl IntoIterator<Item = u32> + Clone) {
        let store = &self.stores[&id];
        let expected = BTreeSet::from_iter(numbers.clone().into_iter().map(|number| store.key(&cid(number))));
        let _asserted_below = timeout(STORE_DELAY_MAX, until(async || store.blocks().keys().eq(&expected))).await;
        store.assert_holds(numbers);
    }
}

impl<A: App> Index<u64> for Group<A> {
    type Output = RaftNode<A>;

    fn index(&self, id: u64) -> &RaftNode<A> {
        &self.nodes[&id]
    }
}

/// A transport on which frames take a millisecond.
struct Link {
    id: u64,
    inner: Arc<dyn Transport>,
    traffic: Arc<Mutex<Traffic>>,
    under_way: mpsc::UnboundedSender<(Instant, NodeId, Bytes)>,
}

impl Link {
    fn new(id: u64, inner: Arc<dyn Transport>, traffic: Arc<Mutex<Traffic>>) -> Arc<HookedTransport<Self>> {
        let (under_way, mut frames) = mpsc::unbounded_channel();
        let sender = Arc::clone(&inner);
        tokio::spawn(async move {
            while let Some((arrival, to, frame)) = frames.recv().await {
                sleep_until(arrival).await;
                let _lost = sender.send(to, frame);
            }
        });
        Arc::new(HookedTransport(Self { id, inner, traffic, under_way }))
    }
}

impl TransportHooks for Link {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        SendError::check_size(&frame)?;
        if self.traffic.lock().deaf == Some(to.0) {
            return Ok(());
        }
        self.traffic.lock().frames.iter_mut().for_each(|frames| frames.push(frame.clone()));
        let _runtime_has_ended = self.under_way.send((Instant::now() + Duration::from_millis(1), to, frame));
        Ok(())
    }

    /// Delivers the transfer itself, so that it can delay the sender afterwards.
    async fn passes_bulk(&self, to: NodeId, transfer: &mut Bulk) -> bool {
        let header = transfer.header.clone();
        let mut body = transfer.body.to_vec();
        let (is_lost, before, after) = {
            let mut traffic = self.traffic.lock();
            traffic.transfers.push(transfer.body.clone());
            body.last_mut().into_iter().for_each(|byte| *byte ^= u8::from(traffic.liars.contains(&self.id)));
            (traffic.loses_transfers, traffic.transfer_time, traffic.confirmation_time)
        };
        if !is_lost {
            pass(before).await;
            let _lost = self.inner.bulk(to, Bulk { header, body: body.into() }).await;
            pass(after).await;
        }
        false
    }

    fn exchanges_versions(&self) -> bool {
        self.inner.exchanges_versions()
    }
}

pub(super) async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(TEST_TIMEOUT, future).await.expect("an end")
}

pub(super) async fn until(holds: impl AsyncFn() -> bool) {
    soon(async {
        while !holds().await {
            pass(10).await;
        }
    })
    .await;
}

/// Lets virtual time pass, in a test with `start_paused`.
pub(super) async fn pass(milliseconds: u64) {
    sleep(Duration::from_millis(milliseconds)).await;
}

#[track_caller]
pub(super) fn assert_says(error: &impl Display, words: &str) {
    assert!(error.to_string().contains(words), "{error}");
}

/// In virtual time. Deletes free their space within seconds.
const STORE_DELAY_MAX: Duration = Duration::from_secs(5);

/// Only turns a hang into a failure. In real time, it is also the request timeout.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(100);
