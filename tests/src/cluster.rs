//! The cluster: members, their disks, and the network between them.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::memory::MemoryStore;
use blockraft_catalog::MemoryTable;
use blockraft_log::memory::MemoryDisk;
use blockraft_node::forced_recovery::StoppedMember;
use blockraft_node::internal::simulation::{BlockingWork, SimulatedProcess};
use blockraft_node::{Identity, NewMember, Node, NodeConfig, Origin, Parts, StartError};
use blockraft_table::memory::FailingTableOperation;
use blockraft_transport::internal::HookedTransport;
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, GroupId, Incarnation, Membership, NodeId, Term};
use futures::future::join_all;
use tokio::time::{Instant, sleep_until};

use crate::aged_transport::{AgedTransport, Versions};
use crate::bucket::TestBucket;
use crate::controlled_store::{ControlledStore, StoreFault};
use crate::distant_transport::{Delays, DistantTransport};
use crate::settle::eventually;
use crate::tuning::{calm, settle_timeout};
use crate::virtual_time::runtime::delay;

/// A cluster of nodes with ids from 1.
#[derive(Debug)]
pub struct Cluster {
    network: Network,
    genesis: Membership,
    tune: fn(&mut NodeConfig),
    delays: Delays,
    members: Vec<Member>,
    /// The members that no start connects to any other.
    apart: BTreeSet<NodeId>,
    /// The releases that nodes find at each other, for tests of upgrades.
    pub versions: Versions,
    /// The bucket that all nodes open, once one is attached.
    pub bucket: TestBucket,
}

/// A member, with the parts that outlive its crashes.
#[derive(Debug)]
pub struct Member {
    id: NodeId,
    incarnation: Incarnation,
    origin: Origin,
    boots: u64,
    /// `None` on real threads.
    process: Option<SimulatedProcess>,
    /// The disk of the log.
    pub disk: MemoryDisk,
    /// The blocks, for access behind the back of the node.
    pub blocks: Arc<MemoryStore>,
    /// The node's view of the blocks, for tests to fill, stall and repair.
    pub store: Arc<ControlledStore>,
    /// The table of the catalog.
    pub table: Arc<MemoryTable>,
    node: Option<Node>,
}

impl Cluster {
    /// Starts `size` members with [`calm`] settings, and waits for a leader.
    ///
    /// # Panics
    /// If no leader is elected in time.
    pub async fn start(size: u64) -> Self {
        Self::start_tuned(size, calm).await
    }

    /// Starts `size` members with settings changed by `tune`, and waits for a leader.
    ///
    /// # Panics
    /// If no leader is elected in time.
    pub async fn start_tuned(size: u64, tune: fn(&mut NodeConfig)) -> Self {
        Self::start_apart(size, Duration::ZERO, tune).await
    }

    /// Like [`start_tuned`](Self::start_tuned), with members so far apart that a message takes `one_way`.
    ///
    /// # Panics
    /// If no leader is elected in time.
    pub async fn start_apart(size: u64, one_way: Duration, tune: fn(&mut NodeConfig)) -> Self {
        Self::start_with(size, Delays { one_way, ..Delays::default() }, tune).await
    }

    /// Like [`start_tuned`](Self::start_tuned), with members that receive control frames at `mbit` Mbit/s.
    ///
    /// # Panics
    /// If no leader is elected in time.
    pub async fn start_slow(size: u64, mbit: u32, tune: fn(&mut NodeConfig)) -> Self {
        let delays = Delays { per_byte: Duration::from_micros(8) / mbit, ..Delays::default() };
        Self::start_with(size, delays, tune).await
    }

    async fn start_with(size: u64, delays: Delays, tune: fn(&mut NodeConfig)) -> Self {
        let versions = Versions::default();
        let genesis = Membership::of_voters((1..=size).map(|id| (NodeId(id), incarnation(NodeId(id)))));
        let members = (1..=size).map(|id| Member::formatted(NodeId(id), Origin::InitialMember)).collect();
        let network = Network::new();
        let apart = BTreeSet::new();
        let bucket = TestBucket::default();
        let mut cluster = Self { network, genesis, tune, delays, members, apart, versions, bucket };
        // All at once, since each node asks the others about its own past.
        let prepared: Vec<_> = (1..=size).map(|id| (NodeId(id), cluster.prepare(NodeId(id)))).collect();
        let starting = prepared.into_iter().map(|(id, (config, parts))| cluster.member(id).start(config, parts));
        let started = join_all(starting).await;
        for (id, node) in cluster.ids().zip(started) {
            cluster.run(id, node.expect("a member starts"));
        }
        cluster.leader().await;
        cluster
    }

    /// Starts a new node under the lowest free id.
    ///
    /// The node isn't a member yet; see [`newcomer`](Self::newcomer).
    pub async fn join(&mut self) -> NodeId {
        let id = NodeId(self.members.len() as u64 + 1);
        self.members.push(Member::formatted(id, Origin::Joiner));
        self.restart(id).await;
        id
    }

    /// The description of a joining node for the members.
    ///
    /// # Panics
    /// If the node doesn't exist.
    #[must_use]
    pub fn newcomer(&self, id: NodeId) -> NewMember {
        NewMember { node: id, incarnation: self.member(id).incarnation, address: self.network.address() }
    }

    /// A member.
    ///
    /// # Panics
    /// If the member doesn't exist.
    #[must_use]
    pub fn member(&self, id: NodeId) -> &Member {
        self.members.iter().find(|member| member.id == id).expect("ids of members are 1 to the cluster's size")
    }

    /// A running node.
    ///
    /// # Panics
    /// If the node isn't running.
    #[must_use]
    pub fn node(&self, id: NodeId) -> &Node {
        self.member(id).node.as_ref().expect("the member runs")
    }

    /// Every running node.
    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.members.iter().filter_map(|member| member.node.as_ref())
    }

    /// The ids of all members.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.members.iter().map(|member| member.id).collect::<Vec<_>>().into_iter()
    }

    /// Wipes a member that is down, and gives its id to a new directory.
    ///
    /// # Panics
    /// If the member doesn't exist, or runs.
    pub fn wipe(&mut self, id: NodeId) {
        let member = self.members.iter_mut().find(|member| member.id == id).expect("the member exists");
        assert!(member.node.is_none(), "member {id} runs");
        let incarnation = Incarnation::from_bytes([0xff; 16]);
        *member = Member { incarnation, boots: member.boots, ..Member::formatted(id, member.origin) };
    }

    /// Waits until a majority of all nodes agrees on a running leader, and returns the leader.
    ///
    /// # Panics
    /// If the wait takes too long.
    pub async fn leader(&self) -> NodeId {
        eventually("a leader stands", settle_timeout(), || {
            let leaders = self.running().filter(|node| node.is_leader());
            let newest = leaders.max_by_key(|node| node.current_term())?;
            let leader = newest.status().node();
            let followed = self.running().filter(|node| node.current_leader() == Some(leader)).count();
            (self.members.len() / 2 < followed).then_some(leader)
        })
        .await
    }

    /// The first running member that doesn't lead.
    ///
    /// # Panics
    /// If no leader is elected in time, or no other member runs.
    pub async fn follower(&self) -> NodeId {
        let leader = self.leader().await;
        let mut others = self.members.iter().filter(|member| member.node.is_some() && member.id != leader);
        others.next().expect("a cluster with a leader has a follower that runs").id
    }

    /// Waits until every running node has applied as much as the leader.
    ///
    /// # Panics
    /// If the wait takes too long.
    pub async fn level(&self) {
        let leader = self.leader().await;
        let index = self.node(leader).status().last_applied().index;
        let behind = |node: &Node| node.status().last_applied().index < index;
        eventually("every node has applied what the leader has", settle_timeout(), || {
            (!self.running().any(behind)).then_some(())
        })
        .await;
    }

    /// The terms of all running nodes, by id.
    ///
    /// A campaign changes them.
    #[must_use]
    pub fn terms(&self) -> Vec<(NodeId, Term)> {
        self.running().map(|node| (node.status().node(), node.current_term())).collect()
    }

    /// Crashes a member: isolates and stops the node, and cuts the power of its disks.
    pub async fn crash(&mut self, id: NodeId) {
        self.isolate(id);
        let member = self.members.iter_mut().find(|member| member.id == id).expect("the member exists");
        let Some(node) = member.node.take() else {
            return;
        };
        // Late messages of the node reach no other node, and late writes are lost with the power.
        member.disk.cut_power();
        member.table.inject(FailingTableOperation::Flush);
        // Unlike a node that stops, a crashed node doesn't store its pending inlined blocks.
        member.store.set(StoreFault::Broken);
        node.shutdown().await;
        member.table.cut_power(0);
        // Uses up the fault, in case the node didn't flush.
        let _ = blockraft_table::table::Table::flush(member.table.as_ref());
    }

    /// Starts a member from the state of its disks, connected to the others.
    ///
    /// # Panics
    /// If the member runs already, or doesn't start.
    pub async fn restart(&mut self, id: NodeId) {
        self.try_restart(id).await.expect("a member starts from what it kept");
    }

    /// Like [`restart`](Self::restart), for a member that may be refused.
    ///
    /// # Errors
    /// The node's error.
    ///
    /// # Panics
    /// If the member runs already.
    pub async fn try_restart(&mut self, id: NodeId) -> Result<(), StartError> {
        let (config, parts) = self.prepare(id);
        let node = self.member(id).start(config, parts).await?;
        self.run(id, node);
        Ok(())
    }

    fn run(&mut self, id: NodeId, node: Node) {
        self.bucket.equip(&node);
        self.member_mut(id).node = Some(node);
    }

    /// Lets a crashed member continue alone at its next start. The other members keep their own history.
    ///
    /// # Panics
    /// If the recovery is refused.
    pub async fn recover_alone(&self, id: NodeId) {
        let Member { incarnation, disk, blocks, table, .. } = self.member(id);
        let cluster = cluster_id();
        let incarnation = *incarnation;
        let table = Arc::clone(table) as _;
        let stopped =
            StoppedMember { cluster, node: id, incarnation, group: GroupId(0), genesis: &self.genesis, table };
        let lost = self.ids().filter(|other| *other != id).collect();
        stopped.recover(&mut disk.open(), blocks.as_ref(), &lost).await.expect("the member has run");
    }

    /// The configuration and parts to start a member with, connected to the others.
    fn prepare(&mut self, id: NodeId) -> (NodeConfig, Parts) {
        let network = self.network.clone();
        let genesis = self.genesis.clone();
        let tune = self.tune;
        let versions = self.versions.clone();
        let delays = self.delays;
        let others: Vec<NodeId> = self.ids().filter(|other| *other != id).collect();
        let apart = self.apart.clone();
        let member = self.member_mut(id);
        assert!(member.node.is_none(), "member {id} runs already");
        member.boots += 1;
        member.blocks.reopen();
        member.store.set(StoreFault::None);
        let boot = BootNonce(id.0 << 32 | member.boots);
        let incarnation = member.incarnation;
        let identity = Identity { cluster: cluster_id(), node: id, incarnation, boot };
        let inner = network.endpoint(Peer { node: id, incarnation, boot });
        let transport: Arc<dyn Transport> = if delays == Delays::default() {
            Arc::new(HookedTransport(AgedTransport { node: id, versions, inner }))
        } else {
            Arc::new(HookedTransport(AgedTransport {
                node: id,
                versions,
                inner: HookedTransport(DistantTransport::new(inner, delays)),
            }))
        };
        for other in others {
            if apart.contains(&id) || apart.contains(&other) {
                network.disconnect(id, other);
            } else {
                network.reconnect(id, other);
            }
            transport.set_peer(other, Some(network.address()));
        }
        let mut config = NodeConfig { origin: member.origin, ..NodeConfig::new(identity, genesis) };
        tune(&mut config);
        let parts = Parts {
            log: Box::new(member.disk.open()),
            transport,
            blocks: Arc::clone(&member.store) as _,
            table: Arc::clone(&member.table) as _,
        };
        (config, parts)
    }

    fn member_mut(&mut self, id: NodeId) -> &mut Member {
        self.members.iter_mut().find(|member| member.id == id).expect("the member exists")
    }

    /// Ends all connections of a member, visibly for both sides.
    pub fn isolate(&self, id: NodeId) {
        self.ids().filter(|other| *other != id).for_each(|other| self.network.disconnect(id, other));
    }

    /// Isolates a member for all later starts too, as its refusals do after a forced recovery.
    pub fn keep_apart(&mut self, id: NodeId) {
        self.apart.insert(id);
        self.isolate(id);
    }

    /// Undoes [`isolate`](Self::isolate).
    pub fn rejoin(&self, id: NodeId) {
        self.ids().filter(|other| *other != id).for_each(|other| self.network.reconnect(id, other));
    }

    /// The network, for cuts in one direction.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Stops every member.
    pub async fn stop(mut self) {
        for member in &mut self.members {
            if let Some(node) = member.node.take() {
                node.shutdown().await;
            }
        }
    }
}

impl Member {
    /// Sets the member's wall clock to a time since 1970.
    ///
    /// # Panics
    /// On real threads.
    pub fn set_wall_clock(&self, time: Duration) {
        self.process.as_ref().expect("time is virtual").set_wall_clock(time);
    }

    /// Runs `task` in the member's process, so that calls of its node see its wall clock.
    ///
    /// # Panics
    /// On real threads, or if the member crashes meanwhile.
    pub async fn run<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> T {
        self.process.as_ref().expect("time is virtual").spawn(task).await.expect("the process runs")
    }

    /// Holds log writes for `time`. The returned future waits for the rest of that time.
    ///
    /// # Panics
    /// On real threads. The future panics if the stall has ended before it is awaited.
    pub fn stall_log(&self, time: Duration) -> impl Future<Output = ()> + use<> {
        let process = self.process.as_ref().expect("time is virtual");
        let end = Instant::now() + time;
        process.set_delays(move |work| match work {
            BlockingWork::Log => delay(work) + end.saturating_duration_since(Instant::now()),
            BlockingWork::Apply | BlockingWork::Blocking => delay(work),
        });
        async move {
            assert!(Instant::now() < end, "the stall ended too early");
            sleep_until(end).await;
        }
    }

    /// On real threads, the consensus loop is a task for even ids and a thread for odd ids, so a cluster has both forms.
    async fn start(&self, config: NodeConfig, parts: Parts) -> Result<Node, StartError> {
        match &self.process {
            Some(process) => process.spawn(blockraft_node::start(config, parts)).await.expect("the process runs"),
            None if self.id.0.is_multiple_of(2) => blockraft_node::start_with_loop_task(config, parts).await,
            None => blockraft_node::start(config, parts).await,
        }
    }

    fn formatted(id: NodeId, origin: Origin) -> Self {
        let blocks = Arc::new(MemoryStore::new());
        // Some members rely on the hashes of other members, and some hash for themselves.
        let store = Arc::new(ControlledStore::new(Arc::clone(&blocks), !id.0.is_multiple_of(3)));
        let disk = MemoryDisk::new();
        let table = Arc::new(MemoryTable::new());
        let process = SimulatedProcess::current()
            .map(|_| SimulatedProcess::new(id.0))
            .inspect(|process| process.set_delays(delay));
        Self { id, incarnation: incarnation(id), origin, boots: 0, process, disk, blocks, store, table, node: None }
    }
}

fn cluster_id() -> ClusterId {
    ClusterId::from_bytes([0xc1; 16])
}

fn incarnation(id: NodeId) -> Incarnation {
    Incarnation::from_bytes([id.0 as u8; 16])
}
