//! The faults of a simulation run. Full stores, slow transfers and unfinished refills outlast the fault that caused them.

use core::cell::RefCell;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use blockraft_raft::internal::StorageWorkKind;
use blockraft_raft::{Builder, Error, ErrorKind, NodeId};
use blockraft_table::memory;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::seq::IndexedRandom;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use futures::FutureExt;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::tests::faults::checks::{Process, has_flushed};
use crate::tests::faults::clients::Model;
use crate::tests::faults::deletions::Deletions;
use crate::tests::faults::growth::Notes;
use crate::tests::faults::operations::happens;
use crate::tests::group::{Group, TestApp, assert_says, pass};
use crate::tests::store::{FAILED_SYNC, Store, WriteOutcome, data};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Crash,
    PowerCut,
    /// At one of the next changes of the member's files, such as within a snapshot.
    LaterPowerCut,
    /// Within a flush: before that of the store, or before the write or the flush of the table.
    PowerCutInFlush,
    PowerCutOfAll,
    /// The member restarts without a reboot.
    FailedSync,
    FailedSyncInRefill,
    Partition,
    /// A member hears nothing, possibly for longer than the request timeout, while the others hear it.
    Deafness,
    /// A clean shutdown during the clients' calls and one of the operator's.
    Shutdown,
    /// A member falls behind the others' logs, and is interrupted while it catches up.
    CatchUp,
    EmptiedStore,
    RolledBackStore,
    /// Some copies get wrong bytes, or are truncated.
    DamagedStore,
    ReadErrors,
    /// Reads never end, and background writes take seconds.
    HangingStore,
    FullStore,
    AllStoresFull,
    DeletesOnFullStores,
    /// The state grows until the volume of a list on disk is nearly full.
    FullVolume,
    /// Applied entries that a lagging member needs become unreadable.
    DamagedLogs,
    /// Some or all members start without their Raft directories.
    EmptyDirectories,
    Unmounted,
    AllUnmounted,
    SwappedVolumes,
    ForeignVolume,
    /// All copies of one block are destroyed.
    LostBlock,
    Replacements,
    Adoption,
    DeleteUntracked,
    Backup,
}

pub(super) struct Nemesis<'a, A: TestApp> {
    pub(super) group: Group<A>,
    pub(super) rng: StdRng,
    pub(super) model: &'a Model<A>,
    /// The share of the stores that are keyed by multihash.
    by_multihash: f64,
    /// The share of the stores that keep a label.
    with_label: f64,
    has_slow_work: bool,
    /// The member whose removal has begun, and whether it is to stay down.
    pub(super) leaving: Option<(u64, bool)>,
    /// The members and numbers of damaged copies, which only a read finds.
    pub(super) rotten: BTreeSet<(u64, u32)>,
    /// The members whose stores may have untracked blocks, for a reason that `delete_untracked` documents.
    pub(super) untidy: BTreeSet<u64>,
    /// The next block number that no client uses.
    pub(super) next_number: u32,
    /// The state of each member's latest process.
    pub(super) processes: Rc<RefCell<BTreeMap<u64, Process>>>,
    /// Whether each member's background writes are slow.
    slow_writes: BTreeMap<u64, Arc<AtomicBool>>,
    pub(super) deletions: Arc<Mutex<Deletions>>,
    /// The members that have the protocol of release 0.7.0.
    pub(super) outdated: BTreeSet<u64>,
    /// Only an application with a logic has them.
    pub(super) notes: Option<Notes<A>>,
}

impl<'a, A: TestApp> Nemesis<'a, A> {
    pub(super) async fn start(seed: u64, mut rng: StdRng, model: &'a Model<A>) -> Self {
        let mut group = Group { tables: (seed % 2 == 1).then(BTreeMap::new), seed: seed << 32, ..Group::planned(3) };
        group.volumes = Some(BTreeMap::new());
        group.config = group.config.with_max_log_entries(16).with_request_timeout(REQUEST_TIMEOUT);
        let mut this = Self {
            group,
            model,
            by_multihash: *SHARES.choose(&mut rng).unwrap(),
            with_label: *SHARES.choose(&mut rng).unwrap(),
            has_slow_work: rng.random(),
            outdated: if rng.random_bool(0.15) { (1..=3).collect() } else { BTreeSet::new() },
            notes: None,
            rng,
            leaving: None,
            rotten: BTreeSet::new(),
            untidy: BTreeSet::new(),
            next_number: 0,
            processes: Rc::default(),
            slow_writes: BTreeMap::new(),
            deletions: Arc::default(),
        };
        (1..=3).for_each(|id| this.equip(id));
        this.start_stopped().await;
        this.group.catch_up().await;
        this
    }

    /// Chooses the store and the speed of a new member.
    pub(super) fn equip(&mut self, id: u64) {
        let store = self.group.store(id);
        let mut content = store.0.lock();
        content.is_by_multihash = self.rng.random_bool(self.by_multihash);
        content.keeps_label = self.rng.random_bool(self.with_label);
        content.replaces_copies = self.rng.random_bool(0.3);
        let rng = Mutex::new(StdRng::from_rng(&mut self.rng));
        let has_slow_writes = Arc::clone(self.slow_writes.entry(id).or_default());
        let has_slow_work = self.has_slow_work;
        self.group.storages.entry(id).or_default().delay_work(move |work| {
            let is_slow_write = matches!(work, StorageWorkKind::Store) && has_slow_writes.load(Ordering::Relaxed);
            let limit = if is_slow_write { Some(SLOW_WRITE_MAX) } else { has_slow_work.then_some(20) };
            let delay = limit.map(|limit| pass(rng.lock().random_range(0..limit)));
            OptionFuture::from(delay).map(drop)
        });
    }

    /// Afterwards three connected members run again.
    pub(super) async fn inject(&mut self) {
        let fault = *FAULTS.choose(&mut self.rng).unwrap();
        let id = self.any_member();
        self.change_conditions();
        println!("{fault:?} of {id}");
        self.pause().await;
        self.cause(fault, id).await;
        self.pause().await;
        self.start_stopped().await;
    }

    async fn cause(&mut self, fault: Fault, id: u64) {
        match fault {
            Fault::Crash
            | Fault::PowerCut
            | Fault::LaterPowerCut
            | Fault::PowerCutInFlush
            | Fault::FailedSync
            | Fault::Partition => {
                self.interrupt(fault, id).await;
            }
            Fault::Deafness => {
                self.group.traffic.lock().deaf = Some(id);
                let time = self.rng.random_range(0..2 * REQUEST_TIMEOUT.as_millis() as u64);
                // The calls for many blocks wait 30 seconds longer than others.
                pass(if time > 5_000 { time + 30_000 } else { time }).await;
                self.group.traffic.lock().deaf = None;
            }
            Fault::Shutdown => self.shut_down_in_call(id).await,
            Fault::FullVolume => self.fill_volume(id).await,
            Fault::DamagedLogs => self.damage_logs(id).await,
            Fault::EmptyDirectories => self.unmount_directories().await,
            Fault::FailedSyncInRefill => {
                self.destroy(Fault::EmptiedStore, id).await;
                // The refill begins after the save that ends the check.
                let replica = Arc::clone(&self.processes.borrow()[&id].replica);
                happens(async || replica.missing_blocks().is_some()).await;
                self.interrupt(Fault::FailedSync, id).await;
            }
            Fault::PowerCutOfAll => {
                for id in self.group.listed.clone() {
                    self.cut_power(id).await;
                }
            }
            Fault::CatchUp => {
                self.cut_power(id).await;
                self.pause().await;
                for node in self.group.nodes.values() {
                    node.snapshot().await.unwrap();
                }
                self.pause().await;
                for _ in 0..self.rng.random_range(1..4) {
                    self.start_stopped().await;
                    self.cut_short(id).await;
                }
            }
            Fault::EmptiedStore | Fault::RolledBackStore | Fault::DamagedStore => {
                self.destroy(fault, id).await;
                if self.rng.random() {
                    self.cut_short(id).await;
                }
            }
            Fault::ReadErrors => {
                for id in self.one_or_all(id) {
                    let store = self.group.store(id);
                    let share = *[0.1, 0.5, 1.0].choose(&mut self.rng).unwrap();
                    let keys = store.blocks().into_keys().filter(|_| self.rng.random_bool(share));
                    keys.for_each(|key| store.make_unreadable(&key));
                }
                if self.rng.random() {
                    self.cut_short(id).await;
                }
            }
            Fault::HangingStore => {
                for id in self.one_or_all(id) {
                    self.group.store(id).0.lock().has_hanging_reads = self.rng.random_bool(0.7);
                    self.slow_writes[&id].store(self.rng.random_bool(0.7), Ordering::Relaxed);
                }
            }
            Fault::DeletesOnFullStores => self.delete_on_full_stores().await,
            Fault::Unmounted => self.unmount(id).await,
            Fault::AllUnmounted => self.unmount_all().await,
            Fault::SwappedVolumes => self.swap_volumes(id).await,
            Fault::ForeignVolume => self.mount_foreign_volume(id).await,
            Fault::LostBlock => self.lose_block(id).await,
            Fault::DeleteUntracked => drop(self.delete_untracked(id).await),
            Fault::Backup => self.back_up_until_success().await,
            Fault::FullStore => self.fill(id),
            Fault::AllStoresFull => self.group.listed.clone().into_iter().for_each(|id| self.fill(id)),
            Fault::Replacements => {
                for _ in 0..self.rng.random_range(1..4) {
                    self.replace().await;
                }
            }
            Fault::Adoption => {
                let numbers = self.bring_files(id);
                self.adopt(id, numbers).await;
            }
        }
    }

    pub(super) fn change_conditions(&mut self) {
        if self.rng.random_bool(0.4) {
            self.heal();
        }
        let mut traffic = self.group.traffic.lock();
        traffic.transfers.clear();
        traffic.loses_transfers = self.rng.random_bool(0.25);
        traffic.transfer_time = *[0, 30, 300, 1_500].choose(&mut self.rng).unwrap();
    }

    fn one_or_all(&mut self, id: u64) -> Vec<u64> {
        if self.rng.random_bool(0.3) { self.group.listed.clone() } else { vec![id] }
    }

    /// Gives all stores space, ends their read errors and hangs, and lets transfers arrive.
    pub(super) fn heal(&self) {
        for store in self.group.stores.values() {
            let mut content = store.0.lock();
            content.capacity = None;
            content.unreadable.clear();
            content.has_hanging_reads = false;
        }
        self.slow_writes.values().for_each(|is_slow| is_slow.store(false, Ordering::Relaxed));
        self.group.traffic.lock().loses_transfers = false;
    }

    pub(super) fn fill(&mut self, id: u64) {
        let store = self.group.store(id);
        store.set_capacity(Some(store.blocks().len() + self.rng.random_range(0..4)));
    }

    /// Interrupts a member soon after it has begun to catch up.
    pub(super) async fn cut_short(&mut self, id: u64) {
        let limit = *[10, 200, 2_000].choose(&mut self.rng).unwrap();
        pass(self.rng.random_range(0..limit)).await;
        let fault = *INTERRUPTIONS.choose(&mut self.rng).unwrap();
        println!("  {fault:?} of {id}");
        self.interrupt(fault, id).await;
    }

    pub(super) async fn interrupt(&mut self, fault: Fault, id: u64) {
        match fault {
            Fault::Crash => self.group.crash(id).await,
            Fault::Partition => {
                let all = self.group.listed.clone();
                all.iter().for_each(|other| self.group.network.disconnect(NodeId(id), NodeId(*other)));
                pass(self.rng.random_range(0..1_600)).await;
                all.iter().for_each(|other| self.group.network.reconnect(NodeId(id), NodeId(*other)));
            }
            Fault::LaterPowerCut => {
                self.group.storages[&id].cut_power_after(Some(self.rng.random_range(0..4)));
                for _ in 0..500 {
                    if self.group.storages[&id].awaits_power_cut() {
                        pass(2).await;
                    }
                }
                self.cut_power(id).await;
                self.group.storages[&id].cut_power_after(None);
            }
            Fault::PowerCutInFlush => {
                // The failed call stands for the moment of the power cut: nothing after it takes effect.
                let step =
                    *[None, Some(memory::FailingTableOperation::Write), Some(memory::FailingTableOperation::Flush)]
                        .choose(&mut self.rng)
                        .unwrap();
                match self.group.table(id).zip(step) {
                    Some((table, step)) => table.inject(step),
                    None => self.group.store(id).fail(Some("flush")),
                }
                pass(self.rng.random_range(0..300)).await;
                let _fails = self.group[id].snapshot().await;
                self.cut_power(id).await;
                self.group.store(id).fail(None);
            }
            Fault::FailedSync => {
                let store = self.group.store(id);
                store.0.lock().fails_next_sync = true;
                pass(self.rng.random_range(0..300)).await;
                let _fails = self.group[id].snapshot().await;
                let has_failed = !core::mem::take(&mut store.0.lock().fails_next_sync);
                if has_failed {
                    let stopped = timeout(REQUEST_TIMEOUT, self.group[id].stopped()).await;
                    assert_says(&stopped.expect("a member outlives a failed sync"), FAILED_SYNC);
                }
                self.group.crash(id).await;
                // `CidStore::flush` demands this of a store that is opened. Logged puts would also survive without it.
                let had_repairs = self.processes.borrow()[&id].replica.view().report().health.missing != Some(0);
                if had_repairs || !store.0.lock().replaces_copies {
                    store.evict_cache(|| *OUTCOMES.choose(&mut self.rng).unwrap());
                }
            }
            _ => self.cut_power(id).await,
        }
    }

    /// Takes copies from a store, as far as another member has flushed its own. It doesn't wait for any refill.
    pub(super) async fn destroy(&mut self, fault: Fault, id: u64) {
        let store = self.group.store(id);
        let earlier = self.model.settled(Instant::now());
        let earlier = Vec::from_iter(earlier.into_iter().filter(|(number, cid)| has_flushed(&store, *number, cid)));
        if fault == Fault::RolledBackStore {
            self.pause().await;
        }
        let start = Instant::now();
        let witnesses = self.witnesses(id).await;
        if fault != Fault::DamagedStore {
            self.group.crash(id).await;
        }
        for (number, block) in self.model.known.borrow().iter().filter(|(_, block)| block.since < start) {
            if !block.present().all(|cid| witnesses.iter().any(|store| has_flushed(store, *number, &cid))) {
                continue;
            }
            for cid in block.present() {
                if fault != Fault::DamagedStore {
                    store.overwrite(&cid, None);
                } else if store.copy(&cid).is_some() && self.rng.random() {
                    let bytes = data(*number);
                    let truncated = bytes.slice(..self.rng.random_range(0..bytes.len()));
                    store.overwrite(&cid, Some(if self.rng.random() { truncated } else { "damaged".into() }));
                    self.rotten.insert((id, *number));
                }
            }
        }
        if fault == Fault::RolledBackStore {
            earlier.iter().for_each(|(number, cid)| store.overwrite(cid, Some(data(*number))));
            self.untidy.insert(id);
        }
        self.start_stopped().await;
    }

    /// The stores of the members other than `id` that are up to date. One that lags may be about to delete its copy.
    pub(super) async fn witnesses(&mut self, id: u64) -> Vec<Store> {
        let mut witnesses = Vec::new();
        for (other, node) in self.group.nodes.iter().filter(|(other, _)| **other != id) {
            if let Ok(Ok(())) = timeout(Duration::from_millis(300), node.read(|_| ())).await {
                if self.rng.random() {
                    node.snapshot().await.unwrap();
                }
                witnesses.push(self.group.stores[other].clone());
            }
        }
        witnesses
    }

    pub(super) async fn cut_power(&mut self, id: u64) {
        self.group.crash(id).await;
        self.group.store(id).cut_power(|| *OUTCOMES.choose(&mut self.rng).unwrap());
        if let Some(table) = self.group.tables.as_mut().and_then(|tables| tables.get_mut(&id)) {
            table.cut_power(self.rng.random_range(0..=table.unflushed()));
            // The copy has no injected fault.
            *table = table.copy();
        }
    }

    /// Starts the members that crashed, or that stopped for a documented reason.
    pub(super) async fn start_stopped(&mut self) {
        for id in self.group.listed.clone() {
            if let Some(error) = self.group.nodes.get(&id).and_then(|node| node.stopped().now_or_never()) {
                self.group.crash(id).await;
                self.handle_stop(id, &error);
            }
            while !self.group.nodes.contains_key(&id) && self.leaving != Some((id, true)) {
                let blocks = self.group.app(id);
                let process = Process { replica: Arc::clone(&blocks.cid_blocks().0), store: self.group.store(id) };
                self.watch_deletions(id, &process);
                let earlier = self.processes.borrow_mut().insert(id, process);
                // A list in memory is gone, and with it the deletes of an unfinished install.
                if self.group.tables.is_none()
                    && earlier.is_some_and(|it| it.replica.owner.inspect().tracker.is_restoring())
                {
                    self.untidy.insert(id);
                }
                let options =
                    if self.outdated.contains(&id) { Builder::with_protocol_1 } else { core::convert::identity };
                if let Err(error) = self.group.start_with(id, blocks, options).await {
                    self.handle_stop(id, &error);
                }
                // A catch-up then leaves the files that the earlier process has stored since its last saved state.
                if self.processes.borrow()[&id].replica.view().record().protects_untracked() {
                    self.untidy.insert(id);
                }
            }
        }
        self.model.nodes.replace(self.group.nodes.values().cloned().collect());
    }

    /// A member may stop only if it is removed.
    fn handle_stop(&mut self, id: u64, error: &Error) {
        let is_leaving = self.leaving.is_some_and(|(leaving, _)| leaving == id);
        assert!(is_leaving && error.kind() == ErrorKind::Removed, "member {id} has stopped: {error}");
        self.leaving = Some((id, true));
    }

    pub(super) fn any_member(&mut self) -> u64 {
        *self.group.listed.choose(&mut self.rng).unwrap()
    }

    pub(super) async fn pause(&mut self) {
        pass(self.rng.random_range(0..600)).await;
    }
}

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// In milliseconds.
pub(super) const SLOW_WRITE_MAX: u64 = 2_000;

const SHARES: [f64; 3] = [0.0, 0.5, 1.0];

const OUTCOMES: [WriteOutcome; 3] = [WriteOutcome::Kept, WriteOutcome::Lost, WriteOutcome::Torn];

const INTERRUPTIONS: &[Fault] =
    &[Fault::Crash, Fault::PowerCut, Fault::LaterPowerCut, Fault::PowerCutInFlush, Fault::FailedSync, Fault::Partition];

const FAULTS: &[Fault] = &[
    Fault::Crash,
    Fault::PowerCut,
    Fault::LaterPowerCut,
    Fault::PowerCutInFlush,
    Fault::PowerCutOfAll,
    Fault::Partition,
    Fault::CatchUp,
    Fault::CatchUp,
    Fault::EmptiedStore,
    Fault::EmptiedStore,
    Fault::RolledBackStore,
    Fault::DamagedStore,
    Fault::FullStore,
    Fault::AllStoresFull,
    Fault::Replacements,
    Fault::Replacements,
    Fault::Adoption,
    Fault::Adoption,
    Fault::FailedSync,
    Fault::FailedSyncInRefill,
    Fault::ReadErrors,
    Fault::HangingStore,
    Fault::DeletesOnFullStores,
    Fault::Unmounted,
    Fault::AllUnmounted,
    Fault::SwappedVolumes,
    Fault::ForeignVolume,
    Fault::LostBlock,
    Fault::DeleteUntracked,
    Fault::Backup,
    Fault::Deafness,
    Fault::Shutdown,
    Fault::Shutdown,
    Fault::FullVolume,
    Fault::DamagedLogs,
    Fault::EmptyDirectories,
];
