//! The state that the tasks of one simulation run share.

use core::ops::Range;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_raft::internal::ScopedTasks;
use blockraft_raft::{Network, NodeId, RaftConfig};
use blockraft_transport::TransportFaultRates;
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, sleep};

use crate::simulation::checked_app::{InvariantChecker, SimulatedNode};
use crate::simulation::disks::SimulatedDisks;
use crate::simulation::priorities::LeaderPriorities;
use crate::simulation::report::Report;

pub(crate) struct SimulationRunState {
    pub(crate) checker: Arc<InvariantChecker>,
    pub(crate) tasks: ScopedTasks,
    pub(crate) network: Network,
    pub(crate) config: RaftConfig,
    pub(crate) faults: TransportFaultRates,
    pub(crate) priorities: LeaderPriorities,
    pub(crate) disks: SimulatedDisks,
    /// The range from which each frame's network delay is drawn, in milliseconds.
    pub(crate) delay: Range<u64>,
    pub(crate) began: Instant,
    /// Whether the applications' work takes simulated time, as if it ran on separate threads. Otherwise it runs
    /// instantly within each member's driver loop.
    pub(crate) has_delays: bool,
    /// The members that the simulated operator intends the group to have. Only other members may stop on their own.
    pub(crate) members: Mutex<BTreeSet<NodeId>>,
    /// The learners that were removed. Such a learner may never have heard that it was added, and then stops because
    /// its id is already used.
    pub(crate) removed_learners: Mutex<BTreeSet<NodeId>>,
    pub(crate) running: Mutex<BTreeMap<NodeId, SimulatedNode>>,
    /// The channel for injecting faults into each member's process. Removing a sender ends that process permanently.
    pub(crate) processes: Mutex<BTreeMap<NodeId, mpsc::Sender<ProcessFault>>>,
    rng: Mutex<StdRng>,
}

/// A fault that is injected into a member's process. The process recovers from it on its own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ProcessFault {
    Crash,
    /// Kills and restarts the process like `Crash`, but isn't ignored once the run's fault injection phase has ended.
    Restart,
    PowerCut {
        after_changes: u32,
    },
    Shutdown,
    Pause,
    /// The next call of `apply_batch` or `restore` fails.
    ApplicationFailure,
}

impl SimulationRunState {
    pub(crate) fn new(checker: Arc<InvariantChecker>, tasks: ScopedTasks, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let config = RaftConfig::default()
            .with_max_log_entries(rng.random_range(2..40))
            .with_max_log_bytes(64 << 10)
            .with_max_entries_per_append(rng.random_range(2..20))
            .with_request_timeout(Duration::from_millis(rng.random_range(1_200..3_000)));
        let mut rate = |limit| if rng.random() { rng.random_range(0..limit) } else { 0 };
        let faults = TransportFaultRates {
            frames_dropped_per_mille: rate(40),
            frames_duplicated_per_mille: rate(60),
            frames_delayed_per_mille: rate(60),
            bulks_refused_per_mille: rate(100),
            bulks_lost_per_mille: rate(100),
        };
        let delay = 0..rng.random_range(2..20);
        let began = Instant::now();
        let (network, members, removed_learners, running, processes) = Default::default();
        Self {
            checker,
            tasks,
            network,
            config,
            faults,
            priorities: LeaderPriorities::new(seed),
            disks: SimulatedDisks::new(seed),
            delay,
            began,
            has_delays: rng.random(),
            members,
            removed_learners,
            running,
            processes,
            rng: Mutex::new(rng),
        }
    }

    pub(crate) fn has_faults(&self) -> bool {
        self.began.elapsed() < FAULT_TIME
    }

    pub(crate) fn report(&self) -> MutexGuard<'_, Report> {
        self.checker.report.lock()
    }

    pub(crate) fn draw(&self, range: Range<u64>) -> u64 {
        self.rng.lock().random_range(range)
    }

    pub(crate) fn one_in(&self, cases: u64) -> bool {
        self.draw(0..cases) == 0
    }

    pub(crate) fn fork(&self) -> StdRng {
        StdRng::from_rng(&mut *self.rng.lock())
    }

    pub(crate) fn wait(&self, milliseconds: Range<u64>) -> Sleep {
        sleep(Duration::from_millis(self.draw(milliseconds)))
    }

    /// Sleeps for the random duration of one fault, but not beyond the end of the fault phase.
    pub(crate) fn outage(&self) -> Sleep {
        let length = Duration::from_millis(self.draw(if self.one_in(2) { 1..200 } else { 200..2_000 }));
        sleep(length.min(FAULT_TIME.saturating_sub(self.began.elapsed())))
    }

    pub(crate) fn pick<T>(&self, mut all: impl ExactSizeIterator<Item = T>) -> Option<T> {
        all.nth(self.draw(0..all.len().max(1) as u64) as usize)
    }

    pub(crate) fn node(&self, id: NodeId) -> Option<SimulatedNode> {
        self.running.lock().get(&id).cloned()
    }

    pub(crate) fn any_node_but(&self, excluded: Option<NodeId>) -> Option<(NodeId, SimulatedNode)> {
        let ids = Vec::from_iter(self.running.lock().keys().copied().filter(|id| Some(*id) != excluded));
        self.pick(ids.into_iter()).and_then(|id| Some((id, self.node(id)?)))
    }

    pub(crate) fn leads(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.is_leader())
    }

    /// Picks a member for a fault, with a preference for the leader.
    pub(crate) fn victim(&self) -> NodeId {
        let members = self.members.lock();
        let leader = members.iter().find(|id| self.leads(**id) && self.one_in(3));
        *leader.or_else(|| self.pick(members.iter())).expect("the last member is never removed")
    }

    pub(crate) fn strike(&self, id: NodeId, fault: ProcessFault) {
        if let Some(process) = self.processes.lock().get(&id) {
            let _one_fault_waits_already = process.try_send(fault);
        }
    }
}

pub(crate) const FAULT_TIME: Duration = Duration::from_secs(6);
