//! Runs the `keeper` module of `blockraft-node-core` on this node.

use core::time::Duration;
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use blockraft_catalog::ClusterVersion;
use blockraft_catalog::{DagCommand, DagLinks, DagNodeId, DagOutcome, PinId};
use blockraft_node_core::keeper::{
    KeeperCatalog, PinExpiryHost, PinKeeperError, PinKeeperHost, PinKeeperReplica, PinStepsOutcome, expire_pins, lead,
    report_clock,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{Membership, NodeId, Role};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::node::{Node, NodeState};
use crate::pins::dag::PinError;
use crate::pins::gradual_pins::PinProgress;
use crate::pins::linking::links_of;
use crate::pins::wall_clock::milliseconds;
use crate::read::reader::BlockReader;
use crate::request_record::{RequestLog, RequestRecord};
use crate::runtime;
use crate::swarm::fetch_cleanup::FetchCleaner;

/// Runs the keeper until the node stops: reports this node's clock for pin expiry, and runs the keeper's background
/// tasks whenever the node is the leader.
pub(crate) async fn keep_pins(shared: Weak<NodeState>) {
    let parts = shared.upgrade().map(|shared| (shared.driver.roles(), shared.reader.clone(), shared.writer.clone()));
    let Some((roles, reader, writer)) = parts else { return };
    // Wait for the cluster version upgrade first. The keeper's tasks read the catalog, which an earlier release may
    // have left without a pin index, and with usage records in the old format.
    if reader.await_version(ClusterVersion::NEWEST).await.is_err() {
        return;
    }
    let Some(clock) = shared.upgrade().map(|shared| Arc::new(NodePinKeeperHost::of(&shared))) else { return };
    let mut roles = runtime::task_roles(roles);
    let terms = async {
        while roles.wait_for(|status| status.role == Role::Leader).await.is_ok() {
            let Some(host) = shared.upgrade().map(|shared| NodePinKeeperHost::of(&shared)) else { return };
            tokio::select! {
                biased;
                _ = roles.wait_for(|status| status.role != Role::Leader) => {}
                () = expire_pins(Arc::<NodePinKeeperHost>::clone(&clock)) => {}
                () = lead(Arc::new(host)) => {}
            }
        }
    };
    tokio::select! {
        biased;
        () = writer.closed() => {}
        () = report_clock(Arc::<NodePinKeeperHost>::clone(&clock)) => {}
        () = terms => {}
    }
}

pub(crate) struct NodePinKeeperHost {
    /// A weak reference, so that the keeper doesn't prevent the node from stopping when its last handle is dropped.
    shared: Weak<NodeState>,
    id: NodeId,
    reader: BlockReader,
    fetch_cleaner: Mutex<FetchCleaner>,
}

impl NodePinKeeperHost {
    pub(crate) fn of(shared: &Arc<NodeState>) -> Self {
        let id = shared.identity.node;
        let reader = shared.reader.clone();
        Self { shared: Arc::downgrade(shared), id, reader, fetch_cleaner: Mutex::new(FetchCleaner::new()) }
    }

    fn node(&self) -> Result<Node, PinKeeperError> {
        self.shared.upgrade().map(|shared| Node { shared }).ok_or_else(|| PinKeeperError::new(WriteError::Stopping))
    }
}

#[async_trait]
impl PinKeeperHost for NodePinKeeperHost {
    async fn sleep(&self, time: Duration) {
        sleep(runtime::keeper_wait(time)).await;
    }

    async fn commit(&self, command: DagCommand) -> Result<DagOutcome, PinKeeperError> {
        Ok(self.node()?.dag_command(command).await.map_err(PinKeeperError::new)?.0)
    }

    async fn fill(&self, pin: PinId) -> Result<PinStepsOutcome, PinKeeperError> {
        match self.node()?.advance_pin(pin, WORK_SLICE).await {
            Ok(PinProgress::Complete { .. }) => Ok(PinStepsOutcome::Complete),
            Ok(PinProgress::GoesOn { .. }) => Ok(PinStepsOutcome::Partial),
            Err(PinError::Incomplete { .. } | PinError::OverQuota) => Ok(PinStepsOutcome::Lacks),
            Err(PinError::Gone { .. }) => Ok(PinStepsOutcome::Gone),
            Err(error) if error.is_unfit() => Ok(PinStepsOutcome::Unfit),
            Err(error) => Err(PinKeeperError::new(error)),
        }
    }

    async fn tidy_fetches(&self) -> bool {
        let Ok(node) = self.node() else { return false };
        self.fetch_cleaner.lock().await.clean_up(&node).await
    }
}

#[async_trait]
impl PinExpiryHost for NodePinKeeperHost {
    fn id(&self) -> NodeId {
        self.id
    }

    fn membership(&self) -> Membership {
        self.node().map(|node| Membership::clone(&node.memberships().borrow().membership)).unwrap_or_default()
    }

    fn wall_clock(&self) -> u64 {
        milliseconds(runtime::wall_clock())
    }

    fn clock_jump_delay(&self) -> Duration {
        runtime::keeper_wait(CLOCK_JUMP_HOLD)
    }

    async fn expire(&self, id: PinId, command: DagCommand) -> Result<DagOutcome, PinKeeperError> {
        let pin = self.node()?.gradual_pin(id, Consistency::Local).await.map_err(PinKeeperError::new)?.value;
        let Some(pin) = pin else { return Ok(DagOutcome::PinAbsent) };
        let record = RequestRecord::begin(RequestLog::Audit, None, || "pin/expire".to_owned());
        let owner = pin.owner.as_ref().map(|owner| format!("owner:{owner}"));
        record.by(|| "cluster".to_owned());
        record.about(|| [pin.root_with_cid_version().cid().to_string(), pin.name.to_string()].into_iter().chain(owner));
        let outcome = self.commit(command).await?;
        match outcome {
            DagOutcome::PinReleasing => record.end(|| "done".to_owned()),
            _ => record.discard(),
        }
        Ok(outcome)
    }
}

#[async_trait]
impl PinKeeperReplica for NodePinKeeperHost {
    fn rows(&self) -> &KeeperCatalog {
        &self.reader.rows
    }

    fn now(&self) -> Duration {
        PinKeeperReplica::now(&self.reader)
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        self.reader.run_offloaded(work).await;
    }

    async fn read_links(&self, dag_node: DagNodeId) -> Result<DagLinks, PinKeeperError> {
        self.reader.read_links(dag_node).await
    }
}

#[async_trait]
impl PinKeeperReplica for BlockReader {
    fn rows(&self) -> &KeeperCatalog {
        &self.rows
    }

    fn now(&self) -> Duration {
        self.gc.begun.elapsed()
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        let done = self.read_aside(move |_| {
            work();
            Ok(())
        });
        let _caller_notices = done.await;
    }

    async fn read_links(&self, dag_node: DagNodeId) -> Result<DagLinks, PinKeeperError> {
        match self.links_in_block(dag_node).await {
            Err(error) if error.is_unfit() => Ok(DagLinks::default()),
            links => links.map_err(PinKeeperError::new),
        }
    }
}

impl BlockReader {
    /// Reads a block from this replica, and decodes its links. Returns no links if the block is absent.
    pub(crate) async fn links_in_block(&self, dag_node: DagNodeId) -> Result<DagLinks, PinError> {
        let Some(block) = self.get(dag_node.multihash, Consistency::Local).await?.value else {
            return Ok(DagLinks::default());
        };
        runtime::spawn_blocking(move || links_of(dag_node, block.bytes())).await.map_err(|_| WriteError::Stopping)?
    }
}

/// How long the node delays reporting its wall clock for pin expiry after the clock has jumped ahead.
const CLOCK_JUMP_HOLD: Duration = Duration::from_secs(3_600);

/// Roughly how long the keeper works on one pin at a time.
const WORK_SLICE: Duration = Duration::from_secs(1);
