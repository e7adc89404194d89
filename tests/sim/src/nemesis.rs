//! The source of faults: partitions, power cuts, pauses and failing disks.

use std::collections::BTreeSet;

use blockraft_driver::high_water::HighWaterMark;
use blockraft_types::NodeId;

use crate::admin::Admin;
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::event_queue::EventKind;
use crate::fault::Fault;
use crate::high_water_model::RollbackKind;
use crate::member::Member;
use crate::node_index::{genesis, node_at};
use crate::parameters::Span;
use crate::real::running::{FailingDisk, Running};
use crate::rng::SeededRng;
use crate::shadow::is_quorum;

/// Draws and injects the faults of a run.
#[derive(Debug)]
pub(crate) struct Nemesis {
    rng: SeededRng,
    kinds: Vec<Fault>,
    /// Whether the faults have ended.
    is_over: bool,
    /// The nodes with rotting copies: fewer than half of the initial members.
    rotting: Vec<usize>,
    pub(crate) admin: Admin,
    /// How many more leaders the current hunt strikes.
    prey: u64,
}

impl Nemesis {
    pub(crate) fn new(env: &mut Environment, mut rng: SeededRng) -> Self {
        let kinds: Vec<Fault> = STROKES.into_iter().filter(|fault| env.parameters.faults.has(*fault)).collect();
        let mut node_indices: Vec<usize> = (0..env.parameters.nodes).collect();
        rng.shuffle(&mut node_indices);
        node_indices.truncate((env.parameters.nodes - 1) / 2);
        if !env.parameters.faults.has(Fault::Rot) {
            node_indices.clear();
        }
        let mut nemesis = Self { rng, kinds, is_over: false, rotting: node_indices, admin: Admin::new(), prey: 0 };
        nemesis.schedule(env);
        nemesis
    }

    /// Adds a kind of fault before the run begins.
    pub(crate) fn add(&mut self, env: &mut Environment, kind: Fault) {
        env.parameters.faults = env.parameters.faults.with(kind);
        self.kinds.push(kind);
    }

    /// The nodes with possibly rotted copies.
    pub(crate) fn rotting(&self) -> &[usize] {
        &self.rotting
    }

    /// The nodes that may have lost promised state.
    fn bad(&self, env: &Environment, members: &[Member]) -> BTreeSet<usize> {
        let lost = |node_index: &usize| members[*node_index].disks.are_lost() || env.shadows.is_recovering(*node_index);
        let accused = env.high_water_model.rolled_back().map(|rolled_back| rolled_back.node_index);
        (0..members.len()).filter(lost).chain(accused).chain(self.rotting.iter().copied()).collect()
    }

    fn schedule(&mut self, env: &mut Environment) {
        // A hunt is quick: a new leader is struck within the time of its first message and sync.
        let parameters = &env.parameters;
        let moments = Span { min: 100, max: parameters.latency.max + parameters.log_sync.max };
        let delay = if self.prey > 0 { moments } else { parameters.fault_counts }.draw(&mut self.rng);
        env.after(delay, 0, None, EventKind::Stroke);
    }

    pub(crate) fn strike(&mut self, env: &mut Environment, members: &mut [Member]) {
        if self.is_over {
            return;
        }
        let favourite = env.parameters.favourite.filter(|_| self.rng.permille(500));
        let Some(kind) = favourite.or_else(|| self.rng.pick(&self.kinds)) else { return };
        self.schedule(env);
        if self.prey > 0 && !self.rng.permille(STROKES_AMID_HUNT_PERMILLE) {
            return self.hunt(env, members);
        }
        // Leaders are struck more often: they have more to lose.
        let leader = env.leading.iter().position(Option::is_some).filter(|_| self.rng.permille(400));
        let node = leader.unwrap_or_else(|| self.rng.below(members.len() as u64) as usize);
        let now = env.now;
        env.trace.say(now, format_args!("{kind} strikes at node {}", node + 1));
        env.trace.take(&[50, kind as u64, node as u64]);
        match kind {
            Fault::Partition => self.partition(env, members.len()),
            Fault::OneWay => self.one_way(env, members.len()),
            Fault::Reconnect => self.reconnect(env, members.len(), node),
            Fault::PowerCut => {
                if members[node].is_up() {
                    env.strike(kind);
                    members[node].cut_power(env);
                }
            }
            Fault::PowerCutAll => {
                if self.rng.permille(300) {
                    env.strike(kind);
                    for member in members.iter_mut() {
                        member.cut_power(env);
                    }
                }
            }
            Fault::Pause => {
                let micros = self.rng.between(1_000, 4 * env.parameters.election_max());
                if micros > env.parameters.election_max() {
                    env.meet(CoveragePoint::PausedLong);
                }
                env.strike(kind);
                members[node].pause(env, now + micros);
            }
            Fault::LogStall | Fault::StoreStall => self.stall(env, kind),
            Fault::LogFailure => members[node].failing = Some(FailingDisk::Log),
            Fault::StoreFailure => members[node].failing = Some(FailingDisk::Store),
            Fault::StoreFull => {
                let capacity = env.parameters.store_bytes;
                let bytes_max = self.rng.permille(400).then_some(capacity);
                members[node].blocks.set_bytes_max(bytes_max);
            }
            Fault::Rot => self.rot(env, members),
            Fault::Transfer => {
                let to = NodeId(node as u64 + 1);
                let leader = (0..members.len()).find(|node_index| env.leading[*node_index].is_some());
                if let Some(leader) = leader.filter(|leader| *leader != node) {
                    env.strike(kind);
                    members[leader].transfer(to);
                }
            }
            Fault::Members => {
                let bad = self.bad(env, members);
                if let Some(leader) = (0..members.len()).find(|node_index| env.leading[*node_index].is_some()) {
                    self.admin.change(env, members, (&mut self.rng, leader), &bad);
                }
            }
            Fault::Wipe => {
                let bad = self.bad(env, members);
                if self.rng.permille(300) {
                    self.admin.wipe(env, members, node, &bad);
                }
            }
            Fault::Hunt => self.prey = self.rng.between(4, 40),
            Fault::RollBack => match members[node].backed_up() {
                Some(own) if self.rng.permille(800) => {
                    self.relapse(env, members, node, (RollbackKind::RolledBack, own));
                }
                _ => members[node].back_up(env),
            },
            Fault::Return => {
                let is_alone =
                    is_quorum(&genesis(env.parameters.nodes), |initial_member| initial_member == node_at(node));
                if !is_alone && self.rng.permille(300) {
                    self.relapse(env, members, node, (RollbackKind::Emptied, HighWaterMark::default()));
                }
            }
            Fault::LostTail => self.lose_tail(env, members, node),
            Fault::Copy => match members[node].backed_up() {
                Some(own) if self.rng.permille(800) => self.start_copy(env, members, node, own),
                _ => members[node].back_up(env),
            },
            Fault::ForcedRecovery => self.force_recovery(env, members, node),
            Fault::Shutdown => members[node].running.iter_mut().for_each(Running::terminate),
            Fault::Loss
            | Fault::Garbling
            | Fault::Duplication
            | Fault::Straggling
            | Fault::BulkLoss
            | Fault::Drift
            | Fault::SlowApply
            | Fault::LateNotice
            | Fault::Lingering
            | Fault::LostBlocks
            | Fault::Clone
            | Fault::OldMajority
            | Fault::InterruptedUploads
            | Fault::LateBirth => {}
        }
        if members.iter().all(|member| !member.is_up()) {
            env.meet(CoveragePoint::AllDown);
        }
    }

    /// Cuts the power of a new leader while its first entries are on one or two members.
    ///
    /// The next leader fails likewise, and the first comes back. In this way entries of older terms reach a majority
    /// (Raft paper, figure 8).
    fn hunt(&mut self, env: &mut Environment, members: &mut [Member]) {
        let Some(leader) = env.leading.iter().position(Option::is_some) else { return };
        if self.rng.permille(500) {
            env.strike(Fault::Hunt);
            self.prey -= 1;
            members[leader].cut_power(env);
        }
    }

    /// Rolls back or empties a node's disks, if a peer remembers the lost state and the other nodes are a quorum.
    fn relapse(
        &mut self,
        env: &mut Environment,
        members: &mut [Member],
        node: usize,
        (disks, own): (RollbackKind, HighWaterMark),
    ) {
        let bad = self.bad(env, members);
        let is_left = |node_index: usize| node_index != node && !bad.contains(&node_index);
        let is_whole = members[node].is_living() && !env.shadows.is_recovering(node);
        let may_strike = is_whole && env.high_water_model.rolled_back().is_none() && env.forked().is_none();
        if !may_strike || !self.admin.is_quorum(env, members, is_left) {
            return;
        }
        let restarts_all = self.rng.permille(300);
        let remembers = |node_index: usize| {
            let forgets = env.shadows.configuration(node_index).is_removed(node_at(node));
            let is_there = node_index != node && members[node_index].is_living() && !forgets;
            is_there && own.lacks(env.high_water_model.past(node_index, node))
        };
        if !(0..members.len()).any(remembers) {
            return;
        }
        let kind = if disks == RollbackKind::RolledBack { Fault::RollBack } else { Fault::Return };
        env.strike(kind);
        if restarts_all {
            env.meet(CoveragePoint::RememberedOverRestart);
            members.iter_mut().for_each(|member| member.cut_power(env));
        }
        members[node].relapse(env, disks);
    }

    /// Starts a process from the copy of a running node's disks, if the copy reaches members that remember more than it
    /// holds.
    fn start_copy(&mut self, env: &mut Environment, members: &[Member], node: usize, own: HighWaterMark) {
        let is_whole = !env.high_water_model.is_rolled_back(node) && !env.shadows.is_recovering(node);
        let remembers = |other: usize| {
            let forgets = env.shadows.configuration(other).is_removed(node_at(node));
            let is_near = !env.network.is_cut(node, other) && !env.network.is_cut(other, node);
            is_near && !forgets && own.lacks(env.high_water_model.past(other, node))
        };
        let observers: Vec<usize> =
            (0..members.len()).filter(|other| *other != node && members[*other].is_up() && remembers(*other)).collect();
        if !members[node].is_up() || !members[node].is_living() || !is_whole || observers.is_empty() {
            return;
        }
        env.strike(Fault::Copy);
        let recall = |other: &usize| Some((node_at(*other), members[*other].remembers(node_at(node))?));
        let remembered: Vec<(NodeId, HighWaterMark)> = observers.iter().filter_map(recall).collect();
        members[node].start_copy(env, &remembered);
        // A member keeps only the newest connection with an id, so the original node has to reconnect.
        observers.iter().for_each(|other| env.network.disconnect(node, *other));
        env.review_sessions(node, &mut self.rng);
    }

    /// Lets a node continue alone by a forced recovery, if the other nodes are a quorum.
    fn force_recovery(&mut self, env: &mut Environment, members: &mut [Member], node: usize) {
        let bad = self.bad(env, members);
        let is_left = |node_index: usize| node_index != node && !bad.contains(&node_index);
        let is_whole = members[node].is_living() && !env.shadows.is_recovering(node);
        let may_strike = is_whole && env.high_water_model.rolled_back().is_none() && env.forked().is_none();
        // A run has only one recovery, which should meet packs if the run has a bucket.
        let is_due = env.bucket.as_ref().is_none_or(|it| it.model.tier.as_ref().is_some_and(|tier| tier.packs > 0));
        if may_strike && is_due && self.rng.permille(300) && self.admin.is_quorum(env, members, is_left) {
            members[node].force_recovery_alone(env);
        }
    }

    /// Ends all faults except for existing damage: links are open, disks are fast and have free space, and no node is
    /// paused.
    pub(crate) fn end(&mut self, env: &mut Environment, members: &mut [Member]) {
        self.is_over = true;
        env.parameters.calm();
        for member in members {
            member.pause(env, env.now);
            member.failing = None;
            member.blocks.set_bytes_max(None);
        }
        heal(env, &mut self.rng);
    }

    /// Draws a side of a partition for every node, or heals all links.
    fn partition(&mut self, env: &mut Environment, nodes: usize) {
        if self.rng.permille(450) {
            return heal(env, &mut self.rng);
        }
        env.strike(Fault::Partition);
        let sides: Vec<u64> = (0..nodes).map(|_| self.rng.below(2)).collect();
        for from in 0..nodes {
            for to in (0..nodes).filter(|to| *to != from) {
                env.network.set_cut(from, to, sides[from] != sides[to]);
            }
            env.review_sessions(from, &mut self.rng);
        }
    }

    /// Cuts or opens single directions of links, so that rings, bridges and stars form.
    fn one_way(&mut self, env: &mut Environment, nodes: usize) {
        env.strike(Fault::OneWay);
        for _ in 0..self.rng.between(1, 3) {
            let from = self.rng.below(nodes as u64) as usize;
            let to = self.rng.below(nodes as u64) as usize;
            if from != to {
                let cut = self.rng.permille(500);
                env.network.set_cut(from, to, cut);
                env.review_sessions(from, &mut self.rng);
            }
        }
    }

    fn reconnect(&mut self, env: &mut Environment, nodes: usize, node: usize) {
        let other = self.rng.below(nodes as u64) as usize;
        if other != node && env.network.session(node, other).is_some() {
            env.strike(Fault::Reconnect);
            env.network.disconnect(node, other);
            env.review_sessions(node, &mut self.rng);
        }
    }

    /// Remembers a node's log, or returns a log to its remembered state if the other nodes are a quorum without losses.
    fn lose_tail(&self, env: &mut Environment, members: &mut [Member], node: usize) {
        let Some(node) = env.shadows.remembered() else {
            if members[node].is_up() && members[node].is_living() {
                members[node].remember(env);
            }
            return;
        };
        let bad = self.bad(env, members);
        let is_left = |node_index: usize| node_index != node && !bad.contains(&node_index);
        let may_strike = members[node].is_up() && !env.high_water_model.is_rolled_back(node);
        if may_strike && self.admin.is_quorum(env, members, is_left) {
            env.strike(Fault::LostTail);
            members[node].lose_tail(env);
        } else {
            env.shadows.forget_remembered(node);
        }
    }

    /// Changes the longest disk delay of all nodes; the drawn delays decide which node is slow.
    fn stall(&mut self, env: &mut Environment, kind: Fault) {
        let max =
            if self.rng.permille(600) { self.rng.between(10_000, 3 * env.parameters.election_max()) } else { 4_000 };
        if max >= 10_000 {
            env.strike(kind);
        }
        match kind {
            Fault::LogStall => env.parameters.log_sync.max = max,
            _ => env.parameters.store_write.max = max,
        }
    }

    /// Rots a copy of a block with a whole copy on another node.
    fn rot(&mut self, env: &mut Environment, members: &[Member]) {
        let Some(node) = self.rng.pick(&self.rotting) else { return };
        let names = members[node].blocks.names();
        let Some(name) = self.rng.pick(&names) else { return };
        let elsewhere = (0..members.len())
            .filter(|node_index| !self.rotting.contains(node_index) && members[*node_index].is_living());
        if elsewhere.into_iter().any(|node_index| members[node_index].blocks.has_whole(&name)) {
            env.strike(Fault::Rot);
            members[node].blocks.rot(&name);
        }
    }
}

/// Opens all links.
pub(crate) fn heal(env: &mut Environment, rng: &mut SeededRng) {
    let nodes = env.parameters.node_slots();
    for from in 0..nodes {
        for to in (0..nodes).filter(|to| *to != from) {
            env.network.set_cut(from, to, false);
        }
    }
    for node in 0..nodes {
        env.review_sessions(node, rng);
    }
}

/// The kinds that strike at a moment; all others are continuous.
const STROKES: [Fault; 21] = [
    Fault::Partition,
    Fault::OneWay,
    Fault::Reconnect,
    Fault::PowerCut,
    Fault::PowerCutAll,
    Fault::Pause,
    Fault::LogStall,
    Fault::LogFailure,
    Fault::StoreStall,
    Fault::StoreFull,
    Fault::StoreFailure,
    Fault::Rot,
    Fault::Transfer,
    Fault::Members,
    Fault::Wipe,
    Fault::Hunt,
    Fault::RollBack,
    Fault::Return,
    Fault::LostTail,
    Fault::Copy,
    Fault::ForcedRecovery,
];

/// How often another fault strikes during a hunt.
const STROKES_AMID_HUNT_PERMILLE: u64 = 20;
