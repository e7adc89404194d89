//! Creates, writes to, moves and deletes one group, and checks it at the end. The runtime has `start_paused`.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_raft::{Error as RaftError, MemoryStorage, RaftNode};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::error::Error;
use crate::host::HostId;
use crate::tests::line::address;
use crate::tests::simulation::ledger::{Ledger, Replica};
use crate::tests::simulation::run_state::{HOSTS, Member, RunState, Sabotage, Stage};

pub(crate) struct Operator {
    simulation: Arc<RunState>,
    group: &'static str,
    ledger: Ledger,
    acknowledged: Mutex<BTreeSet<u64>>,
}

impl Operator {
    pub(crate) fn new(simulation: &Arc<RunState>, group: &'static str) -> Self {
        Self { simulation: Arc::clone(simulation), group, ledger: Ledger::default(), acknowledged: Mutex::default() }
    }

    pub(crate) async fn run(&self) {
        let simulation = &self.simulation;
        simulation.wait(0..3_000).await;
        let ids = Vec::from_iter((0..simulation.pick(&[1, 2, 3, 3, 3, 4])).map(|_| self.plan_member()));
        for id in ids {
            simulation.start_member((self.group, id)).await;
        }
        self.repeat(async |node| self.write(node).await).await;
        simulation.count("created");
        let writes = async {
            while simulation.has_faults() {
                if let Some(node) = self.any_node() {
                    let _may_fail = self.write(node).await;
                }
                simulation.wait(1..200).await;
            }
        };
        tokio::join!(biased; writes, self.make_changes());
        if !simulation.wanted(self.group).is_empty()
            && let Err(failure) = self.check().await
        {
            simulation.fail(format!("the group {}: {failure}", self.group));
        }
    }

    async fn make_changes(&self) {
        let simulation = &self.simulation;
        while simulation.has_faults() {
            let members = simulation.wanted(self.group);
            if simulation.draw(0..8) == 0 {
                for (id, _) in &members {
                    simulation.change((self.group, *id), |member| member.stage = Stage::Leaving);
                }
                for (id, _) in members {
                    self.delete(id).await;
                }
                return simulation.count("deleted");
            }
            let new = self.plan_member();
            let host = simulation.member((self.group, new)).host;
            simulation.start_member((self.group, new)).await;
            self.repeat(async |node| node.add_member(new, address(host)).await).await;
            let (old, _) = simulation.pick(&members);
            simulation.change((self.group, old), |member| member.stage = Stage::Leaving);
            self.repeat(async |node| node.remove_member(old).await).await;
            // A new member may not have heard of its group yet, and only its peers can tell it.
            self.repeat(async |node| self.write(node).await).await;
            self.delete(old).await;
            simulation.count("moved");
            simulation.wait(0..3_000).await;
        }
    }

    /// Chooses the next id, a priority, and a host without a member of the group.
    fn plan_member(&self) -> NodeId {
        let simulation = &self.simulation;
        let taken = Vec::from_iter(simulation.wanted(self.group).into_iter().map(|(_, member)| member.host));
        let host: HostId = simulation.pick(&Vec::from_iter(HOSTS.into_iter().filter(|host| !taken.contains(host))));
        let member = Member {
            host,
            priority: simulation.pick(&[-1, 0, 0, 1, 2]),
            stage: Stage::Wanted,
            ledger: Arc::clone(&self.ledger),
            storage: MemoryStorage::new(),
            node: None,
            lost: Vec::new(),
            knows_its_removal: false,
        };
        let mut members = simulation.members.lock();
        let earlier = Vec::from_iter(members.iter().filter(|((group, _), _)| *group == self.group));
        if earlier.iter().any(|(_, member)| member.host == host) {
            simulation.count("returned");
        }
        let id = NodeId(earlier.len() as u64 + 1);
        members.insert((self.group, id), member);
        id
    }

    async fn delete(&self, id: NodeId) {
        let name = (self.group, id);
        loop {
            if let Some(node) = self.simulation.member(name).node {
                node.shutdown().await;
            }
            // The handle must be gone before the wait, or it would keep a crashed host's directory locked.
            let deleted =
                self.simulation.process(self.simulation.member(name).host).await.host.delete(self.group, id).await;
            match deleted {
                Ok(()) => break,
                Err(Error::InUse { .. }) => self.simulation.wait(1..50).await,
                Err(error) => return self.simulation.fail(format!("{name:?} can't be deleted: {error:?}")),
            }
        }
        self.simulation.change(name, |member| member.stage = Stage::Deleted);
        self.simulation.change(name, |member| member.storage = MemoryStorage::new());
    }

    /// Makes a request at one member after another, until it succeeds.
    async fn repeat<F: Future<Output = Result<(), RaftError>>>(&self, request: impl Fn(RaftNode<Replica>) -> F) {
        loop {
            if let Some(node) = self.any_node()
                && let Ok(Ok(())) = timeout(Duration::from_secs(3), request(node)).await
            {
                return;
            }
            self.simulation.wait(1..100).await;
        }
    }

    fn any_node(&self) -> Option<RaftNode<Replica>> {
        let nodes =
            Vec::from_iter(self.simulation.wanted(self.group).into_iter().filter_map(|(_, member)| member.node));
        (!nodes.is_empty()).then(|| self.simulation.pick(&nodes))
    }

    async fn write(&self, node: RaftNode<Replica>) -> Result<(), RaftError> {
        let number = self.simulation.draw(0..u64::MAX);
        let padding = "x".repeat(if self.simulation.draw(0..20) == 0 { 70_000 } else { 0 });
        if self.simulation.sabotage == Some(Sabotage::AcknowledgeEarly) {
            self.acknowledged.lock().insert(number);
        }
        node.append_entry((self.group.to_owned(), number, padding)).await?;
        self.acknowledged.lock().insert(number);
        self.simulation.count("acknowledged");
        Ok(())
    }

    async fn check(&self) -> Result<(), String> {
        self.simulation.until_faults_end().await;
        sleep(REST).await;
        let members = self.simulation.wanted(self.group);
        let mut nodes = Vec::new();
        for (id, member) in &members {
            let node = member.node.clone().ok_or(format!("member {id} doesn't run"))?;
            let failed = |error| format!("member {id} fails after the faults: {error:?}");
            self.write(node.clone()).await.map_err(failed)?;
            let applied = node.read(|replica| BTreeSet::from_iter(replica.applied.clone())).await.map_err(failed)?;
            if let Some(lost) = self.acknowledged.lock().difference(&applied).next() {
                return Err(format!("member {id} has lost the command {lost}"));
            }
            nodes.push((member.priority, node));
        }
        let best = nodes.iter().map(|(priority, _)| *priority).max();
        let began = Instant::now();
        let leader = loop {
            if let Some((_, node)) = nodes.iter().find(|(priority, node)| Some(*priority) == best && node.is_leader()) {
                break node;
            }
            if began.elapsed() > PREFERENCE_TIME_MAX {
                return Err("no preferred leader takes over".to_owned());
            }
            sleep(Duration::from_millis(100)).await;
        };
        let term = leader.current_term();
        sleep(STABLE_TIME).await;
        (leader.is_leader() && leader.current_term() == term).then_some(()).ok_or("its leader doesn't stay".to_owned())
    }
}

/// The last fault lasts two seconds at most. Afterwards, the members have as long again to recover.
const REST: Duration = Duration::from_secs(4);

/// Longer than the longest probation of a preferred leader.
const PREFERENCE_TIME_MAX: Duration = Duration::from_secs(400);
const STABLE_TIME: Duration = Duration::from_secs(6);
