//! A cluster under random faults: loss, duplication, reordering, delays, partitions, pauses, slow disks and power cuts.
//!
//! Every seed draws a cluster and a mix of faults, and runs them under load, with all invariants of the harness checked
//! after every step. Then all faults are healed, and the cluster must make progress.

use std::collections::{BTreeMap, BTreeSet};
use std::vec::Vec;

use blockraft_types::{LogIndex, Membership, MembershipChange, Message, NodeId};

use super::cluster::{Cluster, Envelope, incarnation, voters};
use super::configurations::is_quorum;
use super::rng::TestRng;
use crate::ready::MembershipChangeOutcome;
use crate::{Config, Input, Options, Snapshot};

/// The faults of a run, in thousandths per tick, node or message.
#[derive(Clone, Copy, Debug)]
struct RunParameters {
    loss: u64,
    duplication: u64,
    delay_max: u64,
    /// The least number of ticks that a message takes.
    distance: u64,
    /// Very late messages.
    straggling: u64,
    /// Appends that a gate lets in piece by piece.
    splitting: u64,
    crash: u64,
    restart: u64,
    pause: u64,
    partition: u64,
    one_way: u64,
    persist: u64,
    propose: u64,
    read: u64,
    transfer: u64,
    change: u64,
    compact: u64,
    unreachable: u64,
    stall: u64,
    /// The share of crashes in which the node loses the end of its log.
    lost_tail: u64,
}

struct Simulation {
    cluster: Cluster,
    config: Config,
    rng: TestRng,
    parameters: RunParameters,
    now: u64,
    /// Messages on their way, and the time of arrival.
    network: Vec<(u64, Envelope)>,
    /// Snapshots on their way: the time of completion, the receiver, and the number of the receiver's start.
    transfers: Vec<(u64, NodeId, u64, Snapshot)>,
    cut: BTreeSet<(NodeId, NodeId)>,
    paused_until: BTreeMap<NodeId, u64>,
    demotions: u64,
}

/// Runs a cluster with a mix of faults, both drawn from `seed`, for `ticks`, and then heals the faults.
pub(super) fn run(seed: u64, ticks: u64) -> Outcome {
    let mut simulation = Simulation::new(seed);
    for _ in 0..ticks {
        simulation.inject_failure();
    }
    simulation.heal();
    let Cluster { snapshots_installed, snapshots_unneeded, .. } = simulation.cluster;
    Outcome {
        committed: simulation.cluster.committed(),
        snapshots_installed,
        snapshots_unneeded,
        demotions: simulation.demotions,
    }
}

/// The result of a run.
pub(super) struct Outcome {
    committed: LogIndex,
    snapshots_installed: u64,
    snapshots_unneeded: u64,
    demotions: u64,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut rng = TestRng::new(seed);
        let membership = draw_membership(&mut rng);
        let options = draw_options(&mut rng);
        let parameters = draw_parameters(&mut rng);
        let config = Config::new(options).expect("drawn options fit together");
        let cluster = Cluster::new(membership, config, seed);
        Self {
            cluster,
            config,
            rng,
            parameters,
            now: 0,
            network: Vec::new(),
            transfers: Vec::new(),
            cut: BTreeSet::new(),
            paused_until: BTreeMap::new(),
            demotions: 0,
        }
    }

    fn inject_failure(&mut self) {
        self.draw_faults();
        self.draw_load();
        self.pass();
    }

    /// Advances the simulation by one tick.
    fn pass(&mut self) {
        self.now += 1;
        for id in self.cluster.ids() {
            if self.is_awake(id) {
                self.cluster.tick(id);
                self.post();
            }
        }
        for id in self.cluster.ids() {
            if self.is_awake(id) && self.cluster.has_writes(id) && self.rng.permille(self.parameters.persist) {
                let count = 1 + self.rng.below(3) as usize;
                self.cluster.persist(id, count);
                self.post();
            }
        }
        let due: Vec<Envelope> = {
            let now = self.now;
            let (due, later) = core::mem::take(&mut self.network).into_iter().partition(|(at, _)| *at <= now);
            self.network = later;
            let due: Vec<(u64, Envelope)> = due;
            due.into_iter().map(|(_, envelope)| envelope).collect()
        };
        for envelope in due {
            if self.is_awake(envelope.to) {
                self.cluster.deliver(envelope);
                self.post();
            } else if self.cluster.is_up(envelope.to) {
                self.network.push((self.now + 1, envelope));
            }
        }
        self.transfer();
    }

    /// Starts the transfer of offered snapshots, several to one member too, and completes those that are due.
    fn transfer(&mut self) {
        for id in self.cluster.ids() {
            if let Some(snapshot) = self.cluster.take_offered(id) {
                let late = if self.rng.permille(self.parameters.straggling) { self.rng.below(150) } else { 0 };
                let at = self.now + self.rng.below(4 * self.parameters.delay_max + 1) + late;
                self.transfers.push((at, id, self.cluster.node(id).boots, snapshot));
            }
        }
        let now = self.now;
        let (due, later) = core::mem::take(&mut self.transfers).into_iter().partition(|(at, ..)| *at <= now);
        self.transfers = later;
        let due: Vec<(u64, NodeId, u64, Snapshot)> = due;
        for (_, id, boots, snapshot) in due {
            if self.is_awake(id) && self.cluster.node(id).boots == boots {
                self.cluster.install(id, snapshot);
                self.post();
            }
        }
    }

    fn is_awake(&self, id: NodeId) -> bool {
        self.cluster.is_up(id) && self.paused_until.get(&id).is_none_or(|until| *until <= self.now)
    }

    /// Puts sent messages on the network, or loses them.
    fn post(&mut self) {
        for envelope in core::mem::take(&mut self.cluster.sent) {
            if self.cut.contains(&(envelope.from, envelope.to)) || self.rng.permille(self.parameters.loss) {
                if self.rng.permille(self.parameters.unreachable) {
                    self.cluster.step(envelope.from, Input::Unreachable { peer: envelope.to });
                }
                continue;
            }
            let copies = if self.rng.permille(self.parameters.duplication) { 2 } else { 1 };
            for _ in 0..copies {
                let late = if self.rng.permille(self.parameters.straggling) { self.rng.below(150) } else { 0 };
                let at = self.now + self.parameters.distance + self.rng.below(self.parameters.delay_max + 1) + late;
                let Some((first, rest)) = self.split(&envelope) else {
                    self.network.push((at, envelope.clone()));
                    continue;
                };
                self.network.push((at, first));
                self.network.push((at + self.rng.below(10), rest));
            }
        }
    }

    /// The two parts of an append that a gate lets in piece by piece; `None` if the append stays whole.
    fn split(&mut self, envelope: &Envelope) -> Option<(Envelope, Envelope)> {
        let Message::AppendEntries(append) = &envelope.message else { return None };
        if append.heads.len() < 2 || !self.rng.permille(self.parameters.splitting) {
            return None;
        }
        let mut first = append.clone();
        let mut rest = append.clone();
        rest.heads = first.heads.split_off(1 + self.rng.below(append.heads.len() as u64 - 1) as usize);
        let last = first.heads.last()?;
        rest.prev = last.position;
        rest.prev_chain = last.chain;
        let part = |append| Envelope { message: Message::AppendEntries(append), ..envelope.clone() };
        Some((part(first), part(rest)))
    }

    fn draw_faults(&mut self) {
        let parameters = self.parameters;
        for id in self.cluster.ids() {
            if !self.cluster.is_up(id) {
                if self.rng.permille(parameters.restart) {
                    self.cluster.restart(id);
                }
                continue;
            }
            let leads = self.cluster.leader() == Some(id);
            if self.rng.permille(parameters.crash * if leads { 3 } else { 1 }) {
                let survivors = self.rng.below(4) as usize;
                self.cluster.crash(id, survivors);
                if self.rng.permille(parameters.lost_tail) && self.can_do_without(id) {
                    let after = LogIndex(self.rng.below(self.cluster.node(id).disk.last().position.index.0 + 1));
                    self.cluster.lose_tail(id, after);
                }
            } else if self.rng.permille(parameters.pause) {
                self.paused_until.insert(id, self.now + 1 + self.rng.below(60));
            } else if self.rng.permille(parameters.compact) {
                self.cluster.flush_applied(id);
                self.cluster.compact(id);
            } else if self.rng.permille(parameters.stall) {
                self.cluster.step(id, Input::StorageStalled);
            }
            self.post();
        }
        if self.rng.permille(parameters.partition) {
            self.cut.clear();
            let ids = self.cluster.ids();
            let side: Vec<bool> = ids.iter().map(|_| self.rng.permille(500)).collect();
            for (&from, &from_side) in ids.iter().zip(&side) {
                for (&to, &to_side) in ids.iter().zip(&side) {
                    if from_side != to_side {
                        self.cut.insert((from, to));
                    }
                }
            }
        }
        if self.rng.permille(parameters.one_way) {
            let ids = self.cluster.ids();
            self.cut.insert((self.rng.pick(&ids), self.rng.pick(&ids)));
        }
        if self.rng.permille(parameters.partition + parameters.one_way) {
            self.cut.clear();
        }
    }

    fn draw_load(&mut self) {
        let ids = self.cluster.ids();
        let id = self.rng.pick(&ids);
        let parameters = self.parameters;
        if !self.is_awake(id) {
            return;
        }
        if self.rng.permille(parameters.propose) {
            let entries = 1 + self.rng.below(3);
            let sizes: Vec<u32> = (0..entries).map(|_| self.rng.below(2000) as u32).collect();
            self.cluster.propose(id, &sizes);
        }
        if self.rng.permille(parameters.read) {
            self.cluster.read(id);
        }
        if self.rng.permille(parameters.transfer) {
            let to = self.rng.pick(&ids);
            self.cluster.step(id, Input::TransferLeadership { to });
        }
        // Recovering members elect no leader: a change that counts on them can leave no electable member
        // (`recovery.rs`).
        let recovers = ids.iter().any(|id| self.cluster.is_recovering(*id));
        if self.rng.permille(parameters.change) && !recovers {
            let leader = self.cluster.leader().filter(|leader| self.is_awake(*leader)).unwrap_or(id);
            if self.rng.permille(300) {
                self.set_voters(leader);
            } else {
                let change = self.draw_change(leader);
                self.cluster.change(leader, change);
            }
        }
        self.post();
    }

    /// Asks `leader` for any set of voters, based on the configuration of some member, which may be outdated.
    fn set_voters(&mut self, leader: NodeId) {
        let caller = Some(self.rng.pick(&self.cluster.ids())).filter(|id| self.cluster.is_up(*id));
        let seen = self.cluster.raft(caller.unwrap_or(leader)).status();
        let voters = seen.membership.members().map(|(node, _)| node).filter(|_| self.rng.permille(650)).collect();
        let before = self.cluster.raft(leader).status();
        if let Some(Ok(MembershipChangeOutcome::Begun { .. })) =
            self.cluster.set_voters(leader, &voters, seen.membership_index)
        {
            assert_eq!(seen.membership_index, before.membership_index, "an outdated request changed the voters");
            let joint = self.cluster.raft(leader).membership();
            let stays = |(node, _)| joint.voters.contains_key(&node) || joint.learners.contains_key(&node);
            assert!(joint.voters.keys().eq(&voters) && before.membership.members().all(stays), "{joint:?}");
            self.demotions += u64::from(!before.membership.voters.keys().all(|node| voters.contains(node)));
        }
    }

    /// A request that an operator might send to `leader`, sensible or not.
    fn draw_change(&mut self, leader: NodeId) -> MembershipChange {
        let membership = self.cluster.raft(leader).status().membership;
        let pick = |rng: &mut TestRng, from: Vec<NodeId>, share| -> BTreeSet<NodeId> {
            from.into_iter().filter(|_| rng.permille(share)).collect()
        };
        let ids = |half: &BTreeMap<NodeId, _>| half.keys().copied().collect::<Vec<_>>();
        match self.rng.below(10) {
            0 => MembershipChange::Revert,
            1..=3 if membership.members().count() < 6 => {
                let node = match self.rng.below(8) {
                    0 => NodeId(1 + self.rng.below(membership.next_id().0)),
                    _ => membership.next_id(),
                };
                if !self.cluster.nodes.contains_key(&node) {
                    self.cluster.join(node, self.config);
                }
                MembershipChange::AddLearner { node, incarnation: incarnation(node), address: None }
            }
            4 | 5 => {
                let promote = pick(&mut self.rng, ids(&membership.learners), 700);
                MembershipChange::Reconfigure { promote, remove: BTreeSet::new() }
            }
            6 => {
                let remove = pick(&mut self.rng, membership.members().map(|(node, _)| node).collect(), 250);
                MembershipChange::Reconfigure { promote: BTreeSet::new(), remove }
            }
            _ => {
                let promote = pick(&mut self.rng, ids(&membership.learners), 800);
                let remove = pick(&mut self.rng, ids(&membership.voters), 250);
                MembershipChange::Reconfigure { promote, remove }
            }
        }
    }

    /// Heals a drawn quorum and stops the other nodes. Then a leader emerges, no change of members is left half done, a
    /// proposal reaches every running member, and a read is confirmed. Members may be farther apart, and disks slower,
    /// than the configured timeouts allow for.
    fn heal(&mut self) {
        let distance = self.rng.pick(&[0, 0, 2, 6, 15]);
        let persist = self.rng.pick(&[1000, 1000, 100, 40]);
        self.parameters = RunParameters { distance, persist, ..CALM };
        self.cut.clear();
        self.paused_until.clear();
        let configurations = self.configurations_that_matter();
        let mut down = BTreeSet::new();
        for id in self.cluster.ids() {
            down.insert(id);
            let votes = |id| !down.contains(&id) && !self.cluster.is_recovering(id);
            let quorum_left = configurations.iter().all(|membership| is_quorum(membership, votes));
            if !self.rng.permille(300) || !quorum_left {
                down.remove(&id);
            }
        }
        for id in self.cluster.ids() {
            match (self.cluster.is_up(id), down.contains(&id)) {
                (true, true) => self.cluster.crash(id, 0),
                (false, false) => self.cluster.restart(id),
                (true, false) | (false, true) => {}
            }
        }
        // A lagging member may get one entry at a time, over the longest line and the slowest disk.
        let lag = self.cluster.ids().into_iter().map(|id| self.cluster.node(id).disk.last().position.index.0).max();
        let timeout = 4000 + lag.unwrap_or(0) * (2 * distance + 3000 / persist);
        let deadline = self.now + timeout;
        let mut asked = None;
        while self.now < deadline {
            self.pass();
            let Some(leader) = self.cluster.leader() else { continue };
            let (ticket, read) =
                *asked.get_or_insert_with(|| (self.cluster.propose(leader, &[100]), self.cluster.read(leader)));
            self.post();
            let status = self.cluster.raft(leader).status();
            let settled = !status.membership.is_joint() && status.membership_index <= status.commit_index;
            let everywhere = self.cluster.accepted.get(&ticket).is_some_and(|&index| {
                let members = status.membership.members().map(|(node, _)| node);
                let mut up = members.filter(|id| self.cluster.is_up(*id));
                up.all(|id| index <= self.cluster.node(id).applied)
            });
            if settled && everywhere && self.cluster.confirmed_reads.contains(&read) {
                return;
            }
            if self.now.is_multiple_of(500) {
                asked = None;
            }
        }
        let up = self.cluster.ids().into_iter().filter(|id| self.cluster.is_up(*id));
        let states: Vec<_> = up.map(|id| self.cluster.raft(id).status()).collect();
        panic!("a healed cluster got on within {timeout} ticks: {states:#?}");
    }

    /// Whether the other members without losses are a quorum, whichever configuration is in force.
    fn can_do_without(&self, id: NodeId) -> bool {
        let votes = |other: NodeId| {
            other != id && self.cluster.nodes.contains_key(&other) && !self.cluster.is_recovering(other)
        };
        self.configurations_that_matter().iter().all(|membership| is_quorum(membership, votes))
    }

    /// Configurations that may be in force, now or after a restart, on a member that can still be elected.
    fn configurations_that_matter(&self) -> Vec<Membership> {
        let (index, committed) = self.cluster.configuration();
        let mut found = Vec::from([committed.clone()]);
        for id in self.cluster.ids() {
            let node = self.cluster.node(id);
            let on_disk = node.disk.membership_at(LogIndex(u64::MAX));
            let status = node.raft.as_ref().map(|raft| raft.status());
            let active_membership = status.as_ref().map(|status| (status.membership_index, &status.membership));
            let newer = [Some(on_disk), active_membership].into_iter().flatten().filter(|(at, _)| index < *at);
            found.extend(newer.map(|(_, membership)| membership.clone()));
        }
        found
    }
}

const CALM: RunParameters = RunParameters {
    loss: 0,
    duplication: 0,
    delay_max: 1,
    distance: 0,
    straggling: 0,
    splitting: 0,
    crash: 0,
    restart: 0,
    pause: 0,
    partition: 0,
    one_way: 0,
    persist: 900,
    propose: 0,
    read: 0,
    transfer: 0,
    change: 0,
    compact: 0,
    unreachable: 0,
    stall: 0,
    lost_tail: 0,
};

fn draw_membership(rng: &mut TestRng) -> Membership {
    let size = rng.pick(&[1, 3, 3, 3, 5, 5, 2, 4]);
    let mut membership = voters(1..=size);
    if rng.permille(150) {
        membership.outgoing = voters(size.saturating_sub(1).max(1)..=size + 1).voters;
    }
    if rng.permille(200) {
        for id in [8, 9] {
            membership.learners.insert(NodeId(id), incarnation(NodeId(id)));
        }
    }
    membership
}

fn draw_options(rng: &mut TestRng) -> Options {
    Options {
        heartbeat_ticks: 3,
        election_ticks_min: 10,
        election_ticks_max: 20,
        commit_stall_ticks: 100,
        append_entries_max: rng.pick(&[1, 1, 2, 5, 100]),
        append_bytes_max: rng.pick(&[1, 1500, 1 << 20]),
        inflight_messages_max: rng.pick(&[1, 2, 4, 64]),
        inflight_bytes_max: rng.pick(&[2000, 8 << 20]),
        uncommitted_bytes_max: rng.pick(&[3000, 64 << 20]),
        uncommitted_entries_max: rng.pick(&[8, 65536]),
        reads_pending_max: rng.pick(&[2, 1000]),
        persists_inflight_max: rng.pick(&[1, 2, 64, 64]),
    }
}

fn draw_parameters(rng: &mut TestRng) -> RunParameters {
    let mut sometimes = |values: &[u64]| if rng.permille(600) { rng.pick(values) } else { 0 };
    let mut parameters = RunParameters {
        loss: sometimes(&[10, 50, 200]),
        duplication: sometimes(&[10, 100, 300]),
        delay_max: sometimes(&[1, 3, 8]),
        distance: sometimes(&[0, 2, 15]),
        straggling: sometimes(&[10, 50]),
        splitting: sometimes(&[100, 500]),
        crash: sometimes(&[1, 4, 10]),
        restart: 0,
        pause: sometimes(&[1, 5]),
        partition: sometimes(&[5, 20]),
        one_way: sometimes(&[5, 20]),
        persist: 0,
        propose: 0,
        read: sometimes(&[50, 300]),
        transfer: sometimes(&[5, 20]),
        change: sometimes(&[10, 50]),
        compact: sometimes(&[2, 20]),
        unreachable: sometimes(&[500, 1000]),
        stall: sometimes(&[1, 3]),
        lost_tail: sometimes(&[200, 700]),
    };
    parameters.restart = rng.pick(&[20, 50, 200]);
    parameters.persist = rng.pick(&[100, 300, 700, 1000]);
    parameters.propose = rng.pick(&[50, 300, 800]);
    parameters
}

#[cfg(not(mutations))]
#[test]
fn the_same_seed_tells_the_same_story() {
    let story = |seed| {
        let mut simulation = Simulation::new(seed);
        simulation.cluster.story = Some(Vec::new());
        (0..400).for_each(|_| simulation.inject_failure());
        simulation.cluster.story.take()
    };
    for seed in 1..20 {
        let told = story(seed);
        assert!(told.as_ref().is_some_and(|story| story.len() > 10));
        assert_eq!(told, story(seed), "seed {seed}");
    }
}

#[cfg(not(mutations))]
#[test]
fn a_cluster_under_random_faults_keeps_every_invariant_and_recovers() {
    let mut committed = 0;
    let mut installed = 0;
    let mut unneeded = 0;
    let mut demotions = 0;
    let seeds = blockraft_test_inputs::rounds(15, 300);
    for seed in 1..=seeds {
        std::println!("seed {seed}");
        let outcome = run(seed, 1200);
        committed += outcome.committed.0;
        installed += outcome.snapshots_installed;
        unneeded += outcome.snapshots_unneeded;
        demotions += outcome.demotions;
    }
    std::println!("{committed} entries were committed, {installed} snapshots installed, {unneeded} too late");
    std::println!("{demotions} demotions were begun");
    assert!(seeds <= committed, "the faults left room for work");
    let few = seeds < 100;
    assert!(few || (installed > 0 && unneeded > 0), "snapshots are installed, and come too late");
    assert!(few || demotions > 0, "voters are demoted");
}
