//! Seeded simulations: clients put, delete and read blocks during faults of members, links and stores.

use core::cell::RefCell;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_raft::{ErrorKind, NodeId, RaftNode};
use blockraft_test_inputs::rounds;
use blockraft_testkit::Simulation;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::seq::{IndexedRandom, IteratorRandom};
use blockraft_testkit::rand::{Rng, SeedableRng};
use futures::executor::block_on;
use futures::future::join_all;

use crate::tests::group::{Group, pass, soon, until};
use crate::tests::store::{Cids, Fate, Store, cid, data, delete, put};

#[tokio::test(start_paused = true)]
pub(super) async fn no_fault_loses_an_acknowledged_put_or_leaves_a_store_incomplete() {
    for seed in 0..rounds(3, 25) {
        println!("seed {seed}");
        run(seed).await;
    }
}

#[test]
fn the_simulation_of_the_testkit_finds_no_difference_between_members() {
    let command = |chance: &mut StdRng| [put, put, delete][chance.random_range(0..3)](chance.random_range(0..12));
    let content =
        |blocks: &Cids| Vec::from_iter(blocks.list(None).map(|cid| (cid, block_on(blocks.get(&cid)).unwrap())));
    let simulation = Simulation::with_fingerprint(|| Cids::volatile(Store::default()), command, content);
    assert!(0 < simulation.seeds(0..rounds(1, 5)).check().unwrap().acknowledged_commands);
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash,
    PowerCut,
    /// At one of the next changes of the member's files, such as within a snapshot.
    LaterPowerCut,
    PowerCutOfAll,
    Partition,
    Replacement,
    EmptiedStore,
    RolledBackStore,
    DamagedStore,
}

/// The newest handles of the members, some of which may have stopped.
type Nodes = RefCell<Vec<RaftNode<Cids>>>;

async fn run(seed: u64) {
    use Fault::{
        Crash, DamagedStore, EmptiedStore, LaterPowerCut, Partition, PowerCut, PowerCutOfAll, Replacement,
        RolledBackStore,
    };
    let (mut chance, mut group) = (StdRng::seed_from_u64(seed), Group::planned(3));
    group.config = group.config.with_max_log_entries(16).with_request_timeout(Duration::from_secs(3));
    group.seed = seed << 32;
    let group = group.started(0).await;
    let nodes = RefCell::new(group.nodes.values().cloned().collect());
    let mut clients =
        [1, 2, 3].map(|id| Client { chance: StdRng::from_rng(&mut chance), next: id << 20, known: BTreeMap::new() });
    let mut nemesis = Nemesis { group, chance, nodes: &nodes };
    let faults = [
        Crash,
        PowerCut,
        LaterPowerCut,
        PowerCutOfAll,
        Partition,
        Replacement,
        EmptiedStore,
        RolledBackStore,
        DamagedStore,
    ];
    for round in 1..=ROUNDS {
        let fault = *faults.choose(&mut nemesis.chance).unwrap();
        println!("{fault:?}");
        tokio::join!(join_all(clients.iter_mut().map(|client| client.work(&nodes))), nemesis.inject(fault));
        // Only one store at a time may lose flushed blocks.
        if round == ROUNDS || matches!(fault, EmptiedStore | RolledBackStore | DamagedStore) {
            check(&mut nemesis.group, &clients).await;
        }
    }
    assert!(clients.iter().all(|client| client.known.values().any(|is_present| *is_present)));
}

async fn check(group: &mut Group, clients: &[Client]) {
    for id in group.listed.clone() {
        group.until_missing(id, 0).await;
        let before = group.store(id).blocks();
        for (number, is_present) in clients.iter().flat_map(|client| &client.known) {
            assert!(!is_present || before.contains_key(&cid(*number)), "the store of member {id} lacks {number}");
        }
        // Only a read finds a damaged block. This includes the blocks of puts with an unknown outcome.
        let reads =
            group[id].read(|blocks| Vec::from_iter(blocks.list(None).map(|cid| blocks.get(&cid)))).await.unwrap();
        soon(join_all(reads)).await.into_iter().for_each(|read| drop(read.unwrap()));
        let after = group.store(id).blocks();
        let compare = |blocks: &Cids| {
            for (number, is_present) in clients.iter().flat_map(|client| &client.known) {
                assert_eq!(blocks.has(&cid(*number)), *is_present, "block {number} on member {id}");
                assert!(!is_present || after[&cid(*number)] == data(*number), "block {number} on member {id}");
            }
        };
        group[id].read(compare).await.unwrap();
    }
}

/// Makes one request at a time, for blocks that no other client uses.
struct Client {
    chance: StdRng,
    next: u32,
    /// Whether each block is present. After an unknown outcome, a block is never used again.
    known: BTreeMap<u32, bool>,
}

impl Client {
    async fn work(&mut self, nodes: &Nodes) {
        for _ in 0..20 {
            pass(self.chance.random_range(0..100)).await;
            let node = nodes.borrow().choose(&mut self.chance).unwrap().clone();
            let old = self.known.keys().copied().choose(&mut self.chance).filter(|_| self.chance.random_bool(0.6));
            self.next += 1;
            let number = old.unwrap_or(self.next);
            let was_present = *self.known.entry(number).or_default();
            if old.is_some() && self.chance.random() {
                if let Ok(read) = node.read(|blocks| blocks.get(&cid(number))).await
                    && let Ok(bytes) = soon(read).await
                {
                    assert_eq!(bytes, was_present.then(|| data(number)), "block {number}");
                }
                continue;
            }
            let is_put = old.is_none() || self.chance.random();
            match soon(node.append_entry(if is_put { put(number) } else { delete(number) })).await {
                Ok(has_changed) => {
                    assert_eq!(has_changed, is_put != was_present, "block {number}");
                    self.known.insert(number, is_put);
                }
                Err(error) => self.known.retain(|other, _| *other != number || error.kind() != ErrorKind::Unknown),
            }
        }
    }
}

struct Nemesis<'a> {
    group: Group,
    chance: StdRng,
    nodes: &'a Nodes,
}

impl Nemesis<'_> {
    /// Afterwards three connected members run again.
    async fn inject(&mut self, fault: Fault) {
        let (all, id) = (self.group.listed.clone(), *self.group.listed.choose(&mut self.chance).unwrap());
        let store = self.group.store(id);
        let earlier = store.blocks();
        self.pause().await;
        match fault {
            Fault::Crash => self.group.crash(id).await,
            Fault::PowerCut => self.cut_power(id).await,
            Fault::LaterPowerCut => {
                self.group.storages[&id].cut_power_after(Some(self.chance.random_range(0..4)));
                for _ in 0..1_000 {
                    if self.group.storages[&id].awaits_power_cut() {
                        pass(1).await;
                    }
                }
                self.cut_power(id).await;
                self.group.storages[&id].cut_power_after(None);
            }
            Fault::PowerCutOfAll => {
                for id in &all {
                    self.cut_power(*id).await;
                }
            }
            Fault::Partition => {
                all.iter().for_each(|other| self.group.network.disconnect(NodeId(id), NodeId(*other)));
                self.pause().await;
                self.pause().await;
                all.iter().for_each(|other| self.group.network.reconnect(NodeId(id), NodeId(*other)));
            }
            Fault::Replacement => self.replace(id).await,
            Fault::EmptiedStore | Fault::RolledBackStore => {
                self.group.crash(id).await;
                store.replace(if matches!(fault, Fault::EmptiedStore) { BTreeMap::new() } else { earlier });
                if self.chance.random() {
                    // The power fails during the refill.
                    self.start_stopped().await;
                    pass(self.chance.random_range(0..200)).await;
                    self.cut_power(id).await;
                }
            }
            Fault::DamagedStore => {
                store.blocks().keys().filter(|_| self.chance.random()).for_each(|cid| store.damage(cid));
            }
        }
        self.pause().await;
        self.start_stopped().await;
    }

    async fn cut_power(&mut self, id: u64) {
        self.group.crash(id).await;
        self.group.store(id).cut_power(|| *[Fate::Kept, Fate::Lost, Fate::Torn].choose(&mut self.chance).unwrap());
    }

    async fn replace(&mut self, old: u64) {
        let new = self.group.listed[2] + 1;
        self.group.crash(old).await;
        self.group.listed.retain(|id| *id != old);
        let node = self.group[self.group.listed[0]].clone();
        until(async || node.remove_member(NodeId(old)).await.is_ok()).await;
        self.group.listed.push(new);
        self.start_stopped().await;
        until(async || node.add_member(NodeId(new), format!("host:{new}")).await.is_ok()).await;
    }

    async fn start_stopped(&mut self) {
        for id in self.group.listed.clone() {
            if !self.group.nodes.contains_key(&id) {
                self.group.start(id).await;
            }
        }
        self.nodes.replace(self.group.nodes.values().cloned().collect());
    }

    async fn pause(&mut self) {
        pass(self.chance.random_range(0..800)).await;
    }
}

const ROUNDS: u32 = 8;
