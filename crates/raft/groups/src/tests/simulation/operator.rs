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
use crate::tests::simulation::run_state::{HOSTS, Member, Sabotage, Stage, RunState};

pub(crate) struct Operator {
    world: Arc<RunState>,
    group: &'static str,
    ledger: Ledger,
    acknowledged: Mutex<BTreeSet<u64>>,
}

impl Operator {
    pub(crate) fn new(world: &Arc<RunState>, group: &'static str) -> Self {
        Self { world: Arc::clone(world), group, ledger: Ledger::default(), acknowledged: Mutex::default() }
    }

    pub(crate) async fn run(&self) {
        let world = &self.world;
        world.wait(0..3_000).await;
        let ids = Vec::from_iter((0..world.pick(&[1, 2, 3, 3, 3, 4])).map(|_| self.place_member()));
        for id in ids {
            world.start_member((self.group, id)).await;
        }
        self.repeat(async |node| self.write(node).await).await;
        world.count("created");
        let writes = async {
            while world.has_faults() {
                if let Some(node) = self.any_node() {
                    let _may_fail = self.write(node).await;
                }
                world.wait(1..200).await;
            }
        };
        tokio::join!(biased; writes, self.make_changes());
        if !world.wanted(self.group).is_empty()
            && let Err(failure) = self.check().await
        {
            world.fail(format!("the group {}: {failure}", self.group));
        }
    }

    async fn make_changes(&self) {
        let world = &self.world;
        while world.has_faults() {
            let members = world.wanted(self.group);
            if world.draw(0..8) == 0 {
                for (id, _) in &members {
                    world.change((self.group, *id), |member| member.stage = Stage::Leaving);
                }
                for (id, _) in members {
                    self.delete(id).await;
                }
                return world.count("deleted");
            }
            let new = self.place_member();
            let host = world.member((self.group, new)).host;
            world.start_member((self.group, new)).await;
            self.repeat(async |node| node.add_member(new, address(host)).await).await;
            let (old, _) = world.pick(&members);
            world.change((self.group, old), |member| member.stage = Stage::Leaving);
            self.repeat(async |node| node.remove_member(old).await).await;
            // A new member may not have heard of its group yet, and only its peers can tell it.
            self.repeat(async |node| self.write(node).await).await;
            self.delete(old).await;
            world.count("moved");
            world.wait(0..3_000).await;
        }
    }

    /// Chooses the next id, a priority, and a host without a member of the group.
    fn place_member(&self) -> NodeId {
        let world = &self.world;
        let taken = Vec::from_iter(world.wanted(self.group).into_iter().map(|(_, member)| member.host));
        let host: HostId = world.pick(&Vec::from_iter(HOSTS.into_iter().filter(|host| !taken.contains(host))));
        let member = Member {
            host,
            priority: world.pick(&[-1, 0, 0, 1, 2]),
            stage: Stage::Wanted,
            ledger: Arc::clone(&self.ledger),
            storage: MemoryStorage::new(),
            node: None,
            lost: Vec::new(),
            knows_its_removal: false,
        };
        let mut members = world.members.lock();
        let earlier = Vec::from_iter(members.iter().filter(|((group, _), _)| *group == self.group));
        if earlier.iter().any(|(_, member)| member.host == host) {
            world.count("returned");
        }
        let id = NodeId(earlier.len() as u64 + 1);
        members.insert((self.group, id), member);
        id
    }

    async fn delete(&self, id: NodeId) {
        let name = (self.group, id);
        loop {
            if let Some(node) = self.world.member(name).node {
                node.shutdown().await;
            }
            // The handle must be gone before the wait, or it would keep a crashed host's directory locked.
            let deleted = self.world.process(self.world.member(name).host).await.host.delete(self.group, id).await;
            match deleted {
                Ok(()) => break,
                Err(Error::InUse { .. }) => self.world.wait(1..50).await,
                Err(error) => return self.world.fail(format!("{name:?} can't be deleted: {error:?}")),
            }
        }
        self.world.change(name, |member| member.stage = Stage::Deleted);
        self.world.change(name, |member| member.storage = MemoryStorage::new());
    }

    /// Makes a request at one member after another, until it succeeds.
    async fn repeat<F: Future<Output = Result<(), RaftError>>>(&self, request: impl Fn(RaftNode<Replica>) -> F) {
        loop {
            if let Some(node) = self.any_node()
                && let Ok(Ok(())) = timeout(Duration::from_secs(3), request(node)).await
            {
                return;
            }
            self.world.wait(1..100).await;
        }
    }

    fn any_node(&self) -> Option<RaftNode<Replica>> {
        let nodes = Vec::from_iter(self.world.wanted(self.group).into_iter().filter_map(|(_, member)| member.node));
        (!nodes.is_empty()).then(|| self.world.pick(&nodes))
    }

    async fn write(&self, node: RaftNode<Replica>) -> Result<(), RaftError> {
        let number = self.world.draw(0..u64::MAX);
        let padding = "x".repeat(if self.world.draw(0..20) == 0 { 70_000 } else { 0 });
        if self.world.sabotage == Some(Sabotage::AcknowledgeEarly) {
            self.acknowledged.lock().insert(number);
        }
        node.append_entry((self.group.to_owned(), number, padding)).await?;
        self.acknowledged.lock().insert(number);
        self.world.count("acknowledged");
        Ok(())
    }

    async fn check(&self) -> Result<(), String> {
        self.world.until_faults_end().await;
        sleep(REST).await;
        let members = self.world.wanted(self.group);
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
            if PREFERENCE_TIME_MAX < began.elapsed() {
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
