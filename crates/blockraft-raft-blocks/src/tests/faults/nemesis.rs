//! The faults of a simulation run. Full stores, slow transfers and unfinished refills outlast the fault that caused them.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_raft::{Error, ErrorKind, NodeId};
use blockraft_table::memory;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::seq::IndexedRandom;
use blockraft_testkit::rand::{Rng, SeedableRng};
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::cid_blocks::CidBackend;
use crate::replica::Replica;
use crate::tests::faults::checks::has_flushed;
use crate::tests::faults::clients::Model;
use crate::tests::group::{Group, assert_says, pass};
use crate::tests::store::{Fate, Store, data};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Crash,
    PowerCut,
    /// At one of the next changes of the member's files, such as within a snapshot.
    LaterPowerCut,
    /// Within a flush: before that of the store, or before the write or the flush of the table.
    PowerCutInFlush,
    PowerCutOfAll,
    Partition,
    /// A member falls behind the others' logs, and is interrupted while it catches up.
    CatchUp,
    EmptiedStore,
    RolledBackStore,
    DamagedStore,
    FullStore,
    AllStoresFull,
    Replacements,
    Adoption,
}

pub(super) struct Nemesis<'a> {
    pub(super) group: Group,
    pub(super) chance: StdRng,
    pub(super) model: &'a Model,
    /// The share of the stores that are keyed by multihash.
    by_multihash: f64,
    has_slow_work: bool,
    /// The member whose removal has begun, and whether it is to stay down.
    pub(super) leaving: Option<(u64, bool)>,
    /// The members and numbers of damaged copies, which only a read finds.
    pub(super) rotten: BTreeSet<(u64, u32)>,
    /// The members whose stores may have untracked blocks, for a reason that `delete_untracked` documents.
    pub(super) untidy: BTreeSet<u64>,
    pub(super) next_adopted: u32,
    /// The state of each member's latest process.
    replicas: BTreeMap<u64, Arc<Replica<CidBackend<Store>>>>,
}

impl<'a> Nemesis<'a> {
    pub(super) async fn start(seed: u64, mut chance: StdRng, model: &'a Model) -> Self {
        let mut group = Group { tables: (seed % 2 == 1).then(BTreeMap::new), seed: seed << 32, ..Group::planned(3) };
        group.config = group.config.with_max_log_entries(16).with_request_timeout(Duration::from_secs(3));
        let (by_multihash, has_slow_work) = (*[0.0, 0.5, 1.0].choose(&mut chance).unwrap(), chance.random());
        let (leaving, rotten, untidy, next_adopted, replicas) = Default::default();
        let mut this =
            Self { group, chance, model, by_multihash, has_slow_work, leaving, rotten, untidy, next_adopted, replicas };
        (1..=3).for_each(|id| this.equip(id));
        this.start_stopped().await;
        this.group.catch_up().await;
        this
    }

    /// Chooses the store and the speed of a new member.
    pub(super) fn equip(&mut self, id: u64) {
        self.group.store(id).0.lock().is_by_multihash = self.chance.random_bool(self.by_multihash);
        if self.has_slow_work {
            let chance = Mutex::new(StdRng::from_rng(&mut self.chance));
            self.group.storages.entry(id).or_default().delay_work(move |_| pass(chance.lock().random_range(0..20)));
        }
    }

    /// Afterwards three connected members run again.
    pub(super) async fn inject(&mut self) {
        let (fault, id) = (*FAULTS.choose(&mut self.chance).unwrap(), self.any_member());
        self.change_conditions();
        println!("{fault:?} of {id}");
        self.pause().await;
        self.cause(fault, id).await;
        self.pause().await;
        self.start_stopped().await;
    }

    async fn cause(&mut self, fault: Fault, id: u64) {
        match fault {
            Fault::Crash | Fault::PowerCut | Fault::LaterPowerCut | Fault::PowerCutInFlush | Fault::Partition => {
                self.interrupt(fault, id).await;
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
                    let _fails_if_full = node.snapshot().await;
                }
                self.pause().await;
                for _ in 0..self.chance.random_range(1..4) {
                    self.start_stopped().await;
                    self.cut_short(id).await;
                }
            }
            Fault::EmptiedStore | Fault::RolledBackStore | Fault::DamagedStore => {
                self.destroy(fault, id).await;
                if self.chance.random() {
                    self.cut_short(id).await;
                }
            }
            Fault::FullStore => self.fill(id),
            Fault::AllStoresFull => self.group.listed.clone().into_iter().for_each(|id| self.fill(id)),
            Fault::Replacements => {
                for _ in 0..self.chance.random_range(1..4) {
                    self.replace().await;
                }
            }
            Fault::Adoption => self.adopt(id).await,
        }
    }

    pub(super) fn change_conditions(&mut self) {
        if self.chance.random_bool(0.4) {
            self.heal();
        }
        let mut traffic = self.group.traffic.lock();
        traffic.transfers.clear();
        traffic.loses_transfers = self.chance.random_bool(0.25);
        traffic.transfer_time = *[0, 30, 300, 1_500].choose(&mut self.chance).unwrap();
    }

    /// Gives all stores space, and lets transfers arrive.
    pub(super) fn heal(&self) {
        self.group.stores.values().for_each(|store| store.set_capacity(None));
        self.group.traffic.lock().loses_transfers = false;
    }

    pub(super) fn fill(&mut self, id: u64) {
        let store = self.group.store(id);
        store.set_capacity(Some(store.blocks().len() + self.chance.random_range(0..4)));
    }

    /// Interrupts a member soon after it has begun to catch up.
    pub(super) async fn cut_short(&mut self, id: u64) {
        let limit = *[10, 200, 2_000].choose(&mut self.chance).unwrap();
        pass(self.chance.random_range(0..limit)).await;
        let fault = *INTERRUPTIONS.choose(&mut self.chance).unwrap();
        println!("  {fault:?} of {id}");
        self.interrupt(fault, id).await;
    }

    pub(super) async fn interrupt(&mut self, fault: Fault, id: u64) {
        match fault {
            Fault::Crash => self.group.crash(id).await,
            Fault::Partition => {
                let all = self.group.listed.clone();
                all.iter().for_each(|other| self.group.network.disconnect(NodeId(id), NodeId(*other)));
                pass(self.chance.random_range(0..1_600)).await;
                all.iter().for_each(|other| self.group.network.reconnect(NodeId(id), NodeId(*other)));
            }
            Fault::LaterPowerCut => {
                self.group.storages[&id].cut_power_after(Some(self.chance.random_range(0..4)));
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
                    *[None, Some(memory::Fault::Write), Some(memory::Fault::Flush)].choose(&mut self.chance).unwrap();
                match self.group.table(id).zip(step) {
                    Some((table, step)) => table.inject(step),
                    None => self.group.store(id).fail(Some("flush")),
                }
                pass(self.chance.random_range(0..300)).await;
                let _fails = self.group[id].snapshot().await;
                self.cut_power(id).await;
                self.group.store(id).fail(None);
            }
            _ => self.cut_power(id).await,
        }
    }

    /// Takes copies from a store, as far as another member has flushed its own. It doesn't wait for any refill.
    pub(super) async fn destroy(&mut self, fault: Fault, id: u64) {
        let (store, earlier) = (self.group.store(id), self.model.settled(Instant::now()));
        let earlier = Vec::from_iter(earlier.into_iter().filter(|(number, cid)| has_flushed(&store, *number, cid)));
        if fault == Fault::RolledBackStore {
            self.pause().await;
        }
        // A member that lags may have a copy from before a delete, which it is about to apply.
        let (start, mut witnesses) = (Instant::now(), Vec::new());
        for (other, node) in self.group.nodes.iter().filter(|(other, _)| **other != id) {
            if let Ok(Ok(())) = timeout(Duration::from_millis(300), node.read(|_| ())).await {
                if self.chance.random() {
                    let _fails_if_full = node.snapshot().await;
                }
                witnesses.push(self.group.stores[other].clone());
            }
        }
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
                } else if store.copy(&cid).is_some() && self.chance.random() {
                    store.overwrite(&cid, Some("damaged".into()));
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

    async fn cut_power(&mut self, id: u64) {
        self.group.crash(id).await;
        self.group.store(id).cut_power(|| *[Fate::Kept, Fate::Lost, Fate::Torn].choose(&mut self.chance).unwrap());
        if let Some(table) = self.group.tables.as_mut().and_then(|tables| tables.get_mut(&id)) {
            table.cut_power(self.chance.random_range(0..=table.unflushed()));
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
                let earlier = self.replicas.insert(id, Arc::clone(&blocks.0));
                // A list in memory is gone, and with it the deletes of an unfinished install.
                if self.group.tables.is_none() && earlier.is_some_and(|it| it.copies.read().is_restoring()) {
                    self.untidy.insert(id);
                }
                if let Err(error) = self.group.start_app(id, blocks).await {
                    self.handle_stop(id, &error);
                }
            }
        }
        self.model.nodes.replace(self.group.nodes.values().cloned().collect());
    }

    /// A member may stop only if it is removed, or if its store has no space for the puts of a log that it must discard.
    fn handle_stop(&mut self, id: u64, error: &Error) {
        println!("  member {id} stopped: {error}");
        if error.kind() == ErrorKind::Removed && self.leaving.is_some_and(|(leaving, _)| leaving == id) {
            self.leaving = Some((id, true));
        } else {
            assert_says(error, "the block store is full");
            self.group.store(id).set_capacity(None);
        }
    }

    pub(super) fn any_member(&mut self) -> u64 {
        *self.group.listed.choose(&mut self.chance).unwrap()
    }

    async fn pause(&mut self) {
        pass(self.chance.random_range(0..600)).await;
    }
}

const INTERRUPTIONS: [Fault; 5] =
    [Fault::Crash, Fault::PowerCut, Fault::LaterPowerCut, Fault::PowerCutInFlush, Fault::Partition];

const FAULTS: [Fault; 17] = [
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
];
