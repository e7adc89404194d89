//! The source of faults: partitions, power cuts, pauses and failing disks.

use std::collections::BTreeSet;

use blockraft_driver::high_water::HighWaterMark;
use blockraft_types::NodeId;

use crate::admin::Admin;
use crate::rng::SeededRng;
use crate::fault::Fault;
use crate::event_queue::EventKind;
use crate::coverage::CoveragePoint;
use crate::member::Member;
use crate::node_index::{genesis, node_at};
use crate::real::running::{FailingDisk, Running};
use crate::shadow::is_quorum;
use crate::environment::Environment;
use crate::high_water_model::RollbackKind;
use crate::parameters::Span;

/// Draws strokes among the faults of a world.
#[derive(Debug)]
pub(crate) struct Nemesis {
    chance: SeededRng,
    kinds: Vec<Fault>,
    /// Whether the faults have ended.
    is_over: bool,
    /// The nodes with rotting copies: fewer than half of the founders.
    rotting: Vec<usize>,
    pub(crate) admin: Admin,
    /// How many more leaders the current hunt strikes.
    prey: u64,
}

impl Nemesis {
    pub(crate) fn new(stage: &mut Environment, mut chance: SeededRng) -> Self {
        let kinds: Vec<Fault> = STROKES.into_iter().filter(|fault| stage.weather.faults.has(*fault)).collect();
        let mut places: Vec<usize> = (0..stage.weather.nodes).collect();
        chance.shuffle(&mut places);
        places.truncate((stage.weather.nodes - 1) / 2);
        if !stage.weather.faults.has(Fault::Rot) {
            places.clear();
        }
        let mut nemesis = Self { chance, kinds, is_over: false, rotting: places, admin: Admin::new(), prey: 0 };
        nemesis.schedule(stage);
        nemesis
    }

    /// Adds a kind of fault before the run begins.
    pub(crate) fn add(&mut self, stage: &mut Environment, kind: Fault) {
        stage.weather.faults = stage.weather.faults.with(kind);
        self.kinds.push(kind);
    }

    /// The nodes with possibly rotted copies.
    pub(crate) fn rotting(&self) -> &[usize] {
        &self.rotting
    }

    /// The nodes that may have lost promised state.
    fn bad(&self, stage: &Environment, members: &[Member]) -> BTreeSet<usize> {
        let lost = |place: &usize| members[*place].disks.are_lost() || stage.shadows.is_recovering(*place);
        let accused = stage.testimony.trial().map(|trial| trial.place);
        (0..members.len()).filter(lost).chain(accused).chain(self.rotting.iter().copied()).collect()
    }

    fn schedule(&mut self, stage: &mut Environment) {
        // A hunt is quick: a new leader is struck within the time of its first message and sync.
        let weather = &stage.weather;
        let moments = Span { min: 100, max: weather.latency.max + weather.log_sync.max };
        let delay = if 0 < self.prey { moments } else { weather.strokes }.draw(&mut self.chance);
        stage.after(delay, 0, None, EventKind::Stroke);
    }

    pub(crate) fn strike(&mut self, stage: &mut Environment, members: &mut [Member]) {
        if self.is_over {
            return;
        }
        let favourite = stage.weather.favourite.filter(|_| self.chance.permille(500));
        let Some(kind) = favourite.or_else(|| self.chance.pick(&self.kinds)) else { return };
        self.schedule(stage);
        if 0 < self.prey && !self.chance.permille(STROKES_AMID_HUNT_PERMILLE) {
            return self.hunt(stage, members);
        }
        // Leaders are struck more often: they have more to lose.
        let leader = stage.leading.iter().position(Option::is_some).filter(|_| self.chance.permille(400));
        let node = leader.unwrap_or_else(|| self.chance.below(members.len() as u64) as usize);
        let now = stage.now;
        stage.trace.say(now, format_args!("{kind} strikes at node {}", node + 1));
        stage.trace.take(&[50, kind as u64, node as u64]);
        match kind {
            Fault::Partition => self.partition(stage, members.len()),
            Fault::OneWay => self.one_way(stage, members.len()),
            Fault::Reconnect => self.reconnect(stage, members.len(), node),
            Fault::PowerCut => {
                if members[node].is_up() {
                    stage.strike(kind);
                    members[node].cut_power(stage);
                }
            }
            Fault::PowerCutAll => {
                if self.chance.permille(300) {
                    stage.strike(kind);
                    for member in members.iter_mut() {
                        member.cut_power(stage);
                    }
                }
            }
            Fault::Pause => {
                let micros = self.chance.between(1_000, 4 * stage.weather.election_max());
                if stage.weather.election_max() < micros {
                    stage.meet(CoveragePoint::PausedLong);
                }
                stage.strike(kind);
                members[node].pause(stage, now + micros);
            }
            Fault::LogStall | Fault::StoreStall => self.stall(stage, kind),
            Fault::LogFailure => members[node].failing = Some(FailingDisk::Log),
            Fault::StoreFailure => members[node].failing = Some(FailingDisk::Store),
            Fault::StoreFull => {
                let room = stage.weather.store_bytes;
                let bytes_max = self.chance.permille(400).then_some(room);
                members[node].blocks.set_bytes_max(bytes_max);
            }
            Fault::Rot => self.rot(stage, members),
            Fault::Transfer => {
                let to = NodeId(node as u64 + 1);
                let leader = (0..members.len()).find(|place| stage.leading[*place].is_some());
                if let Some(leader) = leader.filter(|leader| *leader != node) {
                    stage.strike(kind);
                    members[leader].transfer(to);
                }
            }
            Fault::Members => {
                let bad = self.bad(stage, members);
                if let Some(leader) = (0..members.len()).find(|place| stage.leading[*place].is_some()) {
                    self.admin.change(stage, members, (&mut self.chance, leader), &bad);
                }
            }
            Fault::Wipe => {
                let bad = self.bad(stage, members);
                if self.chance.permille(300) {
                    self.admin.wipe(stage, members, node, &bad);
                }
            }
            Fault::Hunt => self.prey = self.chance.between(4, 40),
            Fault::RollBack => match members[node].backed_up() {
                Some(own) if self.chance.permille(800) => {
                    self.relapse(stage, members, node, (RollbackKind::RolledBack, own));
                }
                _ => members[node].back_up(stage),
            },
            Fault::Return => {
                let is_alone = is_quorum(&genesis(stage.weather.nodes), |founder| founder == node_at(node));
                if !is_alone && self.chance.permille(300) {
                    self.relapse(stage, members, node, (RollbackKind::Emptied, HighWaterMark::default()));
                }
            }
            Fault::LostTail => self.lose_tail(stage, members, node),
            Fault::Copy => match members[node].backed_up() {
                Some(own) if self.chance.permille(800) => self.start_copy(stage, members, node, own),
                _ => members[node].back_up(stage),
            },
            Fault::ForcedRecovery => self.force_recovery(stage, members, node),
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
            stage.meet(CoveragePoint::AllDown);
        }
    }

    /// Cuts the power of a new leader while its first entries are on one or two members.
    ///
    /// The next leader fails likewise, and the first comes back. In this way entries of older terms reach a majority
    /// (Raft paper, figure 8).
    fn hunt(&mut self, stage: &mut Environment, members: &mut [Member]) {
        let Some(leader) = stage.leading.iter().position(Option::is_some) else { return };
        if self.chance.permille(500) {
            stage.strike(Fault::Hunt);
            self.prey -= 1;
            members[leader].cut_power(stage);
        }
    }

    /// Rolls back or empties a node's disks, if a peer remembers the lost state and the other nodes are a quorum.
    fn relapse(
        &mut self,
        stage: &mut Environment,
        members: &mut [Member],
        node: usize,
        (disks, own): (RollbackKind, HighWaterMark),
    ) {
        let bad = self.bad(stage, members);
        let is_left = |place: usize| place != node && !bad.contains(&place);
        let is_whole = members[node].is_living() && !stage.shadows.is_recovering(node);
        let may_strike = is_whole && stage.testimony.trial().is_none() && stage.forked().is_none();
        if !may_strike || !self.admin.is_quorum(stage, members, is_left) {
            return;
        }
        let restarts_all = self.chance.permille(300);
        let remembers = |place: usize| {
            let forgets = stage.shadows.configuration(place).is_removed(node_at(node));
            let is_there = place != node && members[place].is_living() && !forgets;
            is_there && own.lacks(stage.testimony.past(place, node))
        };
        if !(0..members.len()).any(remembers) {
            return;
        }
        let kind = if disks == RollbackKind::RolledBack { Fault::RollBack } else { Fault::Return };
        stage.strike(kind);
        if restarts_all {
            stage.meet(CoveragePoint::RememberedOverRestart);
            members.iter_mut().for_each(|member| member.cut_power(stage));
        }
        members[node].relapse(stage, disks);
    }

    /// Starts a process from the copy of a running node's disks, if the copy reaches members that remember more than it
    /// holds.
    fn start_copy(&mut self, stage: &mut Environment, members: &[Member], node: usize, own: HighWaterMark) {
        let is_whole = !stage.testimony.is_on_trial(node) && !stage.shadows.is_recovering(node);
        let remembers = |other: usize| {
            let forgets = stage.shadows.configuration(other).is_removed(node_at(node));
            let is_near = !stage.network.is_cut(node, other) && !stage.network.is_cut(other, node);
            is_near && !forgets && own.lacks(stage.testimony.past(other, node))
        };
        let observers: Vec<usize> =
            (0..members.len()).filter(|other| *other != node && members[*other].is_up() && remembers(*other)).collect();
        if !members[node].is_up() || !members[node].is_living() || !is_whole || observers.is_empty() {
            return;
        }
        stage.strike(Fault::Copy);
        let recall = |other: &usize| Some((node_at(*other), members[*other].remembers(node_at(node))?));
        let remembered: Vec<(NodeId, HighWaterMark)> = observers.iter().filter_map(recall).collect();
        members[node].start_copy(stage, &remembered);
        // A member keeps only the newest connection with an id, so the original node has to reconnect.
        observers.iter().for_each(|other| stage.network.disconnect(node, *other));
        stage.review_sessions(node, &mut self.chance);
    }

    /// Lets a node go on alone by a forced recovery, if the other nodes are a quorum.
    fn force_recovery(&mut self, stage: &mut Environment, members: &mut [Member], node: usize) {
        let bad = self.bad(stage, members);
        let is_left = |place: usize| place != node && !bad.contains(&place);
        let is_whole = members[node].is_living() && !stage.shadows.is_recovering(node);
        let may_strike = is_whole && stage.testimony.trial().is_none() && stage.forked().is_none();
        // A world has only one recovery, which should meet packs if the world has a bucket.
        let is_due = stage.bucket.as_ref().is_none_or(|it| it.truth.tier.as_ref().is_some_and(|tier| 0 < tier.packs));
        if may_strike && is_due && self.chance.permille(300) && self.admin.is_quorum(stage, members, is_left) {
            members[node].go_on_alone(stage);
        }
    }

    /// Ends all faults except for existing damage: links are open, disks are fast and have room, and no node is paused.
    pub(crate) fn end(&mut self, stage: &mut Environment, members: &mut [Member]) {
        self.is_over = true;
        stage.weather.calm();
        for member in members {
            member.pause(stage, stage.now);
            member.failing = None;
            member.blocks.set_bytes_max(None);
        }
        heal(stage, &mut self.chance);
    }

    /// Draws a side of a partition for every node, or heals all links.
    fn partition(&mut self, stage: &mut Environment, nodes: usize) {
        if self.chance.permille(450) {
            return heal(stage, &mut self.chance);
        }
        stage.strike(Fault::Partition);
        let sides: Vec<u64> = (0..nodes).map(|_| self.chance.below(2)).collect();
        for from in 0..nodes {
            for to in (0..nodes).filter(|to| *to != from) {
                stage.network.set_cut(from, to, sides[from] != sides[to]);
            }
            stage.review_sessions(from, &mut self.chance);
        }
    }

    /// Cuts or opens single directions of links, so that rings, bridges and stars form.
    fn one_way(&mut self, stage: &mut Environment, nodes: usize) {
        stage.strike(Fault::OneWay);
        for _ in 0..self.chance.between(1, 3) {
            let (from, to) = (self.chance.below(nodes as u64) as usize, self.chance.below(nodes as u64) as usize);
            if from != to {
                let cut = self.chance.permille(500);
                stage.network.set_cut(from, to, cut);
                stage.review_sessions(from, &mut self.chance);
            }
        }
    }

    fn reconnect(&mut self, stage: &mut Environment, nodes: usize, node: usize) {
        let other = self.chance.below(nodes as u64) as usize;
        if other != node && stage.network.session(node, other).is_some() {
            stage.strike(Fault::Reconnect);
            stage.network.disconnect(node, other);
            stage.review_sessions(node, &mut self.chance);
        }
    }

    /// Remembers a node's log, or returns a log to its remembered state if the other nodes are a quorum without losses.
    fn lose_tail(&self, stage: &mut Environment, members: &mut [Member], node: usize) {
        let Some(node) = stage.shadows.remembered() else {
            if members[node].is_up() && members[node].is_living() {
                members[node].remember(stage);
            }
            return;
        };
        let bad = self.bad(stage, members);
        let is_left = |place: usize| place != node && !bad.contains(&place);
        let may_strike = members[node].is_up() && !stage.testimony.is_on_trial(node);
        if may_strike && self.admin.is_quorum(stage, members, is_left) {
            stage.strike(Fault::LostTail);
            members[node].lose_tail(stage);
        } else {
            stage.shadows.forget_remembered(node);
        }
    }

    /// Changes the longest disk delay of all nodes; the drawn delays decide which node is slow.
    fn stall(&mut self, stage: &mut Environment, kind: Fault) {
        let max = if self.chance.permille(600) {
            self.chance.between(10_000, 3 * stage.weather.election_max())
        } else {
            4_000
        };
        if 10_000 <= max {
            stage.strike(kind);
        }
        match kind {
            Fault::LogStall => stage.weather.log_sync.max = max,
            _ => stage.weather.store_write.max = max,
        }
    }

    /// Rots a copy of a block with a whole copy on another node.
    fn rot(&mut self, stage: &mut Environment, members: &[Member]) {
        let Some(node) = self.chance.pick(&self.rotting) else { return };
        let names = members[node].blocks.names();
        let Some(name) = self.chance.pick(&names) else { return };
        let elsewhere = (0..members.len()).filter(|place| !self.rotting.contains(place) && members[*place].is_living());
        if elsewhere.into_iter().any(|place| members[place].blocks.has_whole(&name)) {
            stage.strike(Fault::Rot);
            members[node].blocks.rot(&name);
        }
    }
}

/// Opens all links.
pub(crate) fn heal(stage: &mut Environment, chance: &mut SeededRng) {
    let nodes = stage.weather.places();
    for from in 0..nodes {
        for to in (0..nodes).filter(|to| *to != from) {
            stage.network.set_cut(from, to, false);
        }
    }
    for node in 0..nodes {
        stage.review_sessions(node, chance);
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
