//! The members of a scenario, and what an operator can do with them.

use core::cell::RefCell;
use core::time::Duration;
use std::rc::Rc;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_node::{Consistency, Identity, Node, NodeConfig};
use blockraft_protocol::health::{ClusterObservations, HealthState, HealthVerdict};
use blockraft_types::BootNonce;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::invariant::Invariant;
use crate::node_index::{CLUSTER, genesis, incarnation, node_at};
use crate::scenario::links::Links;
use crate::scenario::record::Record;
use crate::scenario::server::{Disks, Server};

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) record: Rc<RefCell<Record>>,
    pub(super) links: Arc<Mutex<Links>>,
    pub(super) disks: Vec<Disks>,
    /// The latest process of each member, unless it was stopped.
    pub(super) servers: Vec<Option<Rc<Server>>>,
    /// For the processes that start from now on.
    pub(super) import_lease: Option<Duration>,
    /// Likewise.
    pub(super) keeper_wait_max: Duration,
    log_entries_max: u64,
}

impl Cluster {
    /// A cluster whose members have yet to start.
    pub(super) fn new(nodes: usize, record: &Rc<RefCell<Record>>) -> Self {
        let cluster = Self {
            record: Rc::clone(record),
            links: Arc::default(),
            disks: (0..nodes).map(|_| Disks::default()).collect(),
            servers: vec![None; nodes],
            import_lease: None,
            keeper_wait_max: Duration::MAX,
            log_entries_max: record.borrow_mut().rng.between(8, 80),
        };
        cluster.links.lock().latency = cluster.millis(1, 20);
        cluster
    }

    pub(super) fn node_indices(&self) -> core::ops::Range<usize> {
        0..self.disks.len()
    }

    pub(super) fn any_node_index(&self) -> usize {
        self.record.borrow_mut().rng.below(self.disks.len() as u64) as usize
    }

    pub(super) fn permille(&self, parts: u64) -> bool {
        self.record.borrow_mut().rng.permille(parts)
    }

    pub(super) fn millis(&self, first: u64, last: u64) -> Duration {
        self.record.borrow_mut().millis(first, last)
    }

    /// Starts a process as the node at `node_index`.
    pub(super) fn launch(&self, node_index: usize, disks: &Disks) -> Rc<Server> {
        let boot = BootNonce(self.record.borrow_mut().rng.draw());
        let identity =
            Identity { cluster: CLUSTER, node: node_at(node_index), incarnation: incarnation(node_index), boot };
        let mut config = NodeConfig::new(identity, genesis(self.disks.len()));
        // A start checks the blocks that the log names in another way than the older ones.
        let compaction = &mut config.driver.replica.compaction;
        compaction.entries_max = self.log_entries_max;
        compaction.entries_kept = self.log_entries_max / 2;
        self.record.borrow_mut().say(format_args!("node {} starts", node_index + 1));
        config.limits.import_lease = self.import_lease.unwrap_or(config.limits.import_lease);
        let server = Server::start(config, disks, &self.links, &self.record);
        server.process.set_keeper_wait_max(self.keeper_wait_max);
        server
    }

    /// Starts a member, unless it runs.
    pub(super) fn start(&mut self, node_index: usize) {
        if self.servers[node_index].as_ref().is_none_or(|server| server.exit.get().is_some()) {
            self.servers[node_index] = Some(self.launch(node_index, &self.disks[node_index]));
        }
    }

    /// Cuts a member's power.
    pub(super) fn stop(&mut self, node_index: usize) {
        let Some(server) = self.servers[node_index].take() else { return };
        server.kill();
        let mut record = self.record.borrow_mut();
        let table = &self.disks[node_index].table;
        record.say(format_args!("node {} stops", node_index + 1));
        table.cut_power(record.rng.below(table.unflushed() as u64 + 1) as usize);
    }

    /// Runs `work` in the process of a member; `None` unless its node runs all the time.
    pub(super) async fn on<T: 'static>(
        &self,
        node_index: usize,
        work: impl AsyncFnOnce(&Server, &Node) -> T + 'static,
    ) -> Option<T> {
        let server = self.servers[node_index].as_ref()?;
        let shared = Rc::clone(server);
        let node = server.node.get()?.clone();
        server.process.spawn(async move { work(&shared, &node).await }).await.ok()
    }

    /// Polls `holds`, and reports a violation of `invariant` if it stays false. Returns `None` after any violation.
    pub(super) async fn expect(
        &self,
        invariant: Invariant,
        otherwise: &str,
        mut holds: impl AsyncFnMut() -> bool,
    ) -> Option<()> {
        let deadline = Instant::now() + TIMEOUT;
        while self.record.borrow().violation.is_none() {
            if holds().await {
                return Some(());
            }
            if Instant::now() >= deadline {
                self.record.borrow_mut().violate(invariant, otherwise.to_owned());
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// The reports that a member collects.
    pub(super) async fn observe(&self, node_index: usize) -> Option<ClusterObservations> {
        self.on(node_index, async |_, node| node.fresh_cluster_health().await.observations.clone()).await
    }

    /// Ends all faults, and waits for a healthy verdict.
    pub(super) async fn heal(&mut self) -> Option<()> {
        self.links.lock().heal();
        self.links.lock().bulk_time = Duration::ZERO;
        self.node_indices().for_each(|node_index| self.start(node_index));
        let is_healthy = async || {
            let verdict = self.observe(self.any_node_index()).await.as_ref().map(HealthVerdict::of);
            let summary = verdict.as_ref().map(HealthVerdict::detail);
            self.record.borrow_mut().say(format_args!("the verdict is {summary:?}"));
            verdict.is_some_and(|verdict| verdict.state == HealthState::Healthy)
        };
        self.expect(Invariant::Progress, "a cluster without faults doesn't become healthy", is_healthy).await
    }

    /// Whether any member acknowledges a write.
    pub(super) async fn is_writable(&self) -> bool {
        for node_index in self.node_indices() {
            if self.on(node_index, async |server, node| server.write(node).await).await == Some(true) {
                return true;
            }
        }
        false
    }

    /// Whether any member serves each of the blocks. Leaves the others in `names`.
    pub(super) async fn serves(&self, names: &mut Vec<Multihash>) -> bool {
        for node_index in self.node_indices() {
            let asked = names.clone();
            let read = async move |_: &Server, node: &Node| {
                let reads = asked.iter().map(|name| node.get(*name, Consistency::Linearizable));
                futures::future::join_all(reads).await
            };
            let mut found = self.on(node_index, read).await.unwrap_or_default().into_iter();
            names.retain(|_| !matches!(found.next(), Some(Ok(response)) if response.value.is_some()));
        }
        names.is_empty()
    }
}

/// Longer than a request's timeout on every member.
const TIMEOUT: Duration = Duration::from_secs(90);

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
