//! An operator who always does the verdict's next step gets a healthy cluster with every write of the kept history.
//!
//! The cluster's transport refuses nobody, so the test delivers a recovered node's reports, and stores the fences.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_node::internal::simulation::SimulatedProcess;
use blockraft_node::{BucketOperation, Consistency, Node};
use blockraft_protocol::health::{
    ClusterObservations, HealthState, HealthVerdict, MissingReportReason, NodeObservation, RecommendedAction,
};
use blockraft_tests::bucket::{Fault, block, put_all};
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, settle, virtual_time};
use blockraft_types::NodeId;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::bucket::cold;
use crate::bucket_guard::delete_named_objects;
use crate::bucket_space::checkpoint;

#[tokio::test(crate = "virtual_time")]
async fn the_advice_leads_out_of_each_bad_state() {
    use BadState::{
        BucketFails, DiskFull, DiskStalled, MajorityDown, MajorityLost, MajorityReturns, MemberDown, MemberLost,
        WrongClock,
    };
    let states = [
        MemberDown,
        MemberLost,
        MajorityDown,
        MajorityLost,
        MajorityReturns,
        DiskFull,
        DiskStalled,
        WrongClock,
        BucketFails,
    ];
    for state in states {
        // Only a member sees the others' clocks here, and only a client sees the removed nodes.
        let observer = if matches!(state, MajorityReturns) { Observer::Client } else { Observer::Member };
        let mut operator = Operator::new(cold(Cluster::start(3).await, 8).await, observer).await;
        operator.cause(state).await;
        assert_eq!(operator.follow_advice().await, Ok(()), "{state:?}");
    }
}

#[tokio::test(crate = "virtual_time")]
async fn the_advice_after_an_undone_recovery_keeps_the_old_history() {
    for observer in [Observer::Client, Observer::Member] {
        for size in [2, 3, 5] {
            for event in [AfterUndo::Nothing, AfterUndo::Reboot, AfterUndo::Outage, AfterUndo::LateFence] {
                // The only other member is fenced at once.
                if (size, event) == (2, AfterUndo::LateFence) {
                    continue;
                }
                let mut operator = Operator::new(Cluster::start(size).await, observer).await;
                operator.recover_by_mistake(event).await;
                assert_eq!(operator.follow_advice().await, Ok(()), "{observer:?}, {size} members, {event:?}");
            }
        }
    }
}

#[tokio::test(crate = "virtual_time")]
async fn the_advice_after_an_undone_recovery_cleans_the_bucket() {
    let mut operator = Operator::new(cold(Cluster::start(3).await, 8).await, Observer::Client).await;
    operator.recover_by_mistake(AfterUndo::Reboot).await;
    checkpoint(operator.cluster.node(FIRST)).await;
    assert_eq!(operator.follow_advice().await, Ok(()));
}

#[tokio::test(crate = "virtual_time")]
async fn a_lifted_fence_that_leaves_no_record_loses_a_write() {
    let mut operator = Operator::new(Cluster::start(3).await, Observer::Client).await;
    operator.records_undo = false;
    operator.recover_by_mistake(AfterUndo::Nothing).await;
    let failure = operator.follow_advice().await.unwrap_err();
    assert!(failure.starts_with("an acknowledged write is lost"), "{failure}");
}

#[derive(Clone, Copy, Debug)]
enum BadState {
    MemberDown,
    MemberLost,
    MajorityDown,
    MajorityLost,
    /// The members that an intended recovery has removed start again.
    MajorityReturns,
    DiskFull,
    DiskStalled,
    WrongClock,
    BucketFails,
}

/// What happens right after the operator has lifted the fences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AfterUndo {
    Nothing,
    /// The recovered node starts on its old disk.
    Reboot,
    /// The last member crashes.
    Outage,
    /// The recovered node starts, and so does the last member, which was down since before the recovery.
    LateFence,
}

/// Whose verdict the operator reads.
#[derive(Clone, Copy, Debug)]
enum Observer {
    /// As `blockraft status`, which also reaches the recovered node.
    Client,
    /// As the console of a member of the kept history.
    Member,
}

struct Operator {
    cluster: Cluster,
    observer: Observer,
    initial_members: Vec<NodeId>,
    /// Whether the first node reports the other initial members as removed.
    is_recovered: bool,
    /// Set until the operator has undone a mistaken recovery.
    after_undo: Option<AfterUndo>,
    /// The nodes whose history the operator gives up.
    given_up: BTreeSet<NodeId>,
    /// The nodes whose disks are gone.
    lost: BTreeSet<NodeId>,
    fenced: BTreeSet<NodeId>,
    undone: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// False in the negative control.
    records_undo: bool,
    acknowledged: Vec<u32>,
}

impl Operator {
    async fn new(cluster: Cluster, observer: Observer) -> Self {
        put_all(cluster.node(FIRST), [100]).await;
        cluster.level().await;
        Self {
            initial_members: cluster.ids().collect(),
            cluster,
            observer,
            is_recovered: false,
            after_undo: None,
            given_up: BTreeSet::new(),
            lost: BTreeSet::new(),
            fenced: BTreeSet::new(),
            undone: BTreeMap::new(),
            records_undo: true,
            acknowledged: vec![100],
        }
    }

    async fn cause(&mut self, state: BadState) {
        let others = [NodeId(2), NodeId(3)];
        let last = self.last();
        match state {
            BadState::MemberDown => self.stop(&[last]).await,
            BadState::MemberLost => self.wipe(&[last]).await,
            BadState::MajorityDown => self.stop(&others).await,
            BadState::MajorityLost => self.wipe(&others).await,
            BadState::MajorityReturns => {
                self.stop(&others).await;
                self.given_up.extend(others);
                self.recover_first().await;
                self.start(&others).await;
            }
            BadState::DiskFull => self.cluster.member(last).store.set(StoreFault::Full),
            BadState::DiskStalled => self.cluster.member(last).store.set(StoreFault::Stalled),
            BadState::WrongClock => self.cluster.member(last).set_wall_clock(true_time() + Duration::from_hours(1)),
            BadState::BucketFails => self.cluster.bucket.set(self.cluster.ids(), Some(Fault::ExpiredKey)),
        }
    }

    async fn recover_by_mistake(&mut self, event: AfterUndo) {
        if event == AfterUndo::LateFence {
            self.stop(&[self.last()]).await;
        }
        self.after_undo = Some(event);
        self.given_up.insert(FIRST);
        self.recover_first().await;
    }

    /// A client writes before each step.
    async fn follow_advice(mut self) -> Result<(), String> {
        let mut followed = Vec::new();
        let mut polls = interval(STEP_PAUSE);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut result = Err("the advice leads nowhere");
        for number in 101..101 + STEPS_MAX {
            polls.tick().await;
            let writer = self.kept().next().cloned();
            if let Some(node) = writer
                && matches!(timeout(STEP_PAUSE, node.put(block(number))).await, Ok(Ok(_)))
            {
                self.acknowledged.push(number);
            }
            polls.tick().await;
            let verdict = self.verdict().await;
            let Some(step) = verdict.step().cloned() else {
                assert_eq!(verdict.state, HealthState::Healthy);
                result = if followed.is_empty() { Err("the fault went unnoticed") } else { self.check_writes().await };
                break;
            };
            followed.push(verdict.to_string());
            self.take(step).await;
        }
        self.cluster.stop().await;
        result.map_err(|failure| format!("{failure}: {}", followed.join(" | ")))
    }

    async fn check_writes(&self) -> Result<(), &'static str> {
        let mut result = Err("no node runs");
        for node in self.cluster.running() {
            for block in self.acknowledged.iter().copied().map(block) {
                let read = node.get(*block.multihash(), Consistency::Linearizable).await;
                if read.map_err(|_| "a read fails")?.value != Some(block) {
                    return Err("an acknowledged write is lost");
                }
            }
            result = Ok(());
        }
        result
    }

    async fn verdict(&self) -> HealthVerdict {
        if let (Observer::Member, Some(node)) = (self.observer, self.kept().next()) {
            return node.fresh_cluster_health().await.verdict.clone();
        }
        let mut seen = ClusterObservations::default();
        for id in self.cluster.ids() {
            let report = match self.running(id) {
                Some(node) => Ok(node.report().await),
                None => Err(MissingReportReason::Unreachable(None)),
            };
            seen.members.push(NodeObservation::new(id, report));
        }
        HealthVerdict::of(&seen)
    }

    /// Knows which disks are lost and whether the recovery was a mistake, but not the bad state.
    async fn take(&mut self, step: RecommendedAction) {
        match step {
            RecommendedAction::Start { node, .. } if self.lost.contains(&node) => self.replace(node).await,
            RecommendedAction::Start { node, .. } => self.start(&[node]).await,
            RecommendedAction::StartVoters(nodes) if nodes.iter().all(|node| self.lost.contains(node)) => {
                self.recover_first().await;
            }
            RecommendedAction::StartVoters(nodes) => self.start(&nodes).await,
            RecommendedAction::StartCluster => self.start(&self.initial_members.clone()).await,
            RecommendedAction::StopRemoved { nodes, by } => match (by, self.after_undo.take()) {
                (Some(by), Some(event)) => self.undo(&nodes, by, event).await,
                _ => self.stop(&nodes).await,
            },
            RecommendedAction::LiftFences { nodes, by } => {
                self.wipe(&[by]).await;
                self.lift_fences(&nodes, by).await;
            }
            RecommendedAction::ReplaceDisk { node, .. } => {
                self.wipe(&[node]).await;
                self.replace(node).await;
            }
            RecommendedAction::RecoverWithout(nodes) => {
                let initial_members = self.initial_members.clone();
                let survivor = *initial_members.iter().find(|node| !nodes.contains(node)).expect("a voter is left");
                self.stop(&initial_members).await;
                self.cluster.recover_alone(survivor).await;
                self.start(&[survivor]).await;
            }
            RecommendedAction::FreeSpace(node) | RecommendedAction::CheckDisk(node) => {
                self.cluster.member(node).store.set(StoreFault::None);
            }
            RecommendedAction::SetClock(node) => self.cluster.member(node).set_wall_clock(true_time()),
            RecommendedAction::FixBucket => {
                self.cluster.bucket.set(self.cluster.ids(), None);
                delete_named_objects(&self.cluster, self.kept().next().expect("a member runs")).await;
            }
            RecommendedAction::AdoptBucket => {
                let node = self.kept().next().expect("a member runs");
                node.bucket(BucketOperation::Adopt).await.expect("the old members are stopped");
            }
            // Waiting is the step, or the advice leads nowhere.
            _ => {}
        }
    }

    /// The operator leaves the recovered node's disk as it is.
    async fn undo(&mut self, nodes: &[NodeId], by: NodeId, event: AfterUndo) {
        self.stop(&[by]).await;
        self.lift_fences(nodes, by).await;
        match event {
            AfterUndo::Nothing => {}
            AfterUndo::Reboot => self.start(&[by]).await,
            AfterUndo::Outage => self.stop(&[self.last()]).await,
            AfterUndo::LateFence => self.start(&[by, self.last()]).await,
        }
    }

    async fn lift_fences(&mut self, nodes: &[NodeId], by: NodeId) {
        self.stop(nodes).await;
        for node in nodes {
            if self.fenced.remove(node) && self.records_undo {
                self.undone.entry(*node).or_default().insert(by);
            }
        }
        self.start(nodes).await;
    }

    async fn recover_first(&mut self) {
        self.stop(&[FIRST]).await;
        self.cluster.keep_apart(FIRST);
        self.cluster.recover_alone(FIRST).await;
        self.is_recovered = true;
        self.start(&[FIRST]).await;
    }

    /// Does nothing without a leader.
    async fn replace(&mut self, old: NodeId) {
        let leader = self.kept().find(|node| node.is_leader()).cloned();
        let Some(leader) = leader else { return };
        leader.remove_member(old).await.expect("a majority is up");
        let new = self.cluster.join().await;
        let newcomer = self.cluster.newcomer(new);
        settle("the addition", TEST_TIMEOUT, async || leader.add_member(newcomer.clone()).await.ok()).await;
        settle("the promotion", TEST_TIMEOUT, async || leader.promote_member(new).await.ok()).await;
    }

    async fn start(&mut self, nodes: &[NodeId]) {
        for &id in nodes {
            if self.running(id).is_none() && !self.lost.contains(&id) {
                self.cluster.restart(id).await;
                let fence = self.cluster.node(id).removal_fence();
                fence.restore(self.fenced.contains(&id).then_some(FIRST), |_| Ok(()));
                fence.restore_undone(self.undone.get(&id).cloned().unwrap_or_default(), |_| Ok(()));
            }
        }
        if !self.is_recovered || self.running(FIRST).is_none() {
            return;
        }
        for &id in self.initial_members.iter().filter(|id| **id != FIRST) {
            let Some(node) = self.running(id) else { continue };
            node.removal_fence().report(FIRST);
            if node.superseded_by().is_some() {
                self.fenced.insert(id);
            }
        }
    }

    async fn stop(&mut self, nodes: &[NodeId]) {
        for node in nodes {
            self.cluster.crash(*node).await;
        }
    }

    async fn wipe(&mut self, nodes: &[NodeId]) {
        self.stop(nodes).await;
        self.lost.extend(nodes);
    }

    fn running(&self, id: NodeId) -> Option<&Node> {
        self.cluster.running().find(|node| node.status().node() == id)
    }

    /// The running nodes of the history that the operator keeps.
    fn kept(&self) -> impl Iterator<Item = &Node> + use<'_> {
        let nodes = self.cluster.running().filter(|node| !self.given_up.contains(&node.status().node()));
        nodes.collect::<Vec<_>>().into_iter()
    }

    fn last(&self) -> NodeId {
        *self.initial_members.last().expect("a cluster has members")
    }
}

fn true_time() -> Duration {
    SimulatedProcess::current().expect("time is virtual").wall_clock()
}

/// The node that is recovered.
const FIRST: NodeId = NodeId(1);

const STEP_PAUSE: Duration = Duration::from_secs(4);
const STEPS_MAX: u32 = 12;
