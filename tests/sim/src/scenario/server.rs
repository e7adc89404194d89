//! A process that runs a node behind the production identity checks, as `blockraft-server` does, with one client.

use core::cell::{Cell, OnceCell, RefCell};
use core::future::pending;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use blockraft_blocks::{Block, HashCode, MemoryStore};
use blockraft_catalog::{MemoryTable, SessionLimits};
use blockraft_log::MemoryDisk;
use blockraft_node::internal::simulation::{self, SimulatedProcess};
use blockraft_node::internal::start_inspected;
use blockraft_node::{Node, NodeConfig, Parts, WIRE_VERSIONS};
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_peers::guarded::AdmittedPeersTransport;
use blockraft_peers::known_members::{ExitReason, KnownMembers};
use blockraft_peers::{RemovalFence, fence_file};
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer, Transport};
use blockraft_types::{Incarnation, NodeId};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::coverage::CoveragePoint;
use crate::invariant::Invariant;
use crate::rng::SeededRng;
use crate::scenario::links::{Links, Socket};
use crate::scenario::record::Record;

/// Clones are handles of the same disks.
#[derive(Clone, Debug, Default)]
pub(super) struct Disks {
    pub(super) log: MemoryDisk,
    pub(super) table: MemoryTable,
    pub(super) blocks: Arc<MemoryStore>,
    pub(super) fence: Arc<FenceFile>,
}

/// The stored fence of a node, and what the checker knows about it.
#[derive(Debug, Default)]
pub(super) struct FenceFile {
    contents: Mutex<Option<Vec<u8>>>,
    /// Whether a peer has refused any process on these disks as removed.
    has_heard: AtomicBool,
}

impl FenceFile {
    fn restore(self: &Arc<Self>, fence: &RemovalFence) {
        let contents = self.contents.lock().clone().ok_or_else(|| io::ErrorKind::NotFound.into());
        let file = Arc::clone(self);
        fence.restore(fence_file::decode(contents).expect("nothing damages the file"), move |bytes| {
            *file.contents.lock() = Some(bytes.to_vec());
            Ok(())
        });
    }
}

#[derive(Debug)]
pub(super) struct Server {
    pub(super) process: SimulatedProcess,
    /// Set when the node has started.
    pub(super) node: OnceCell<Node>,
    /// Set when the node has opened its catalog.
    pub(super) rows: OnceLock<KeeperCatalog>,
    /// Set when the process has exited.
    pub(super) exit: OnceCell<ExitReason>,
    is_shutting_down: Cell<bool>,
    peer: Peer,
    policy: Arc<WatchedPolicy>,
    links: Arc<Mutex<Links>>,
    record: Rc<RefCell<Record>>,
}

impl Server {
    pub(super) fn start(
        config: NodeConfig,
        disks: &Disks,
        links: &Arc<Mutex<Links>>,
        record: &Rc<RefCell<Record>>,
    ) -> Rc<Self> {
        let identity = config.identity;
        let peer = Peer { node: identity.node, incarnation: identity.incarnation, boot: identity.boot };
        let policy =
            WatchedPolicy { members: KnownMembers::new(config.genesis.clone()), fence: Arc::clone(&disks.fence) };
        let server = Rc::new(Self {
            process: SimulatedProcess::new(config.seed),
            node: OnceCell::new(),
            rows: OnceLock::new(),
            exit: OnceCell::new(),
            is_shutting_down: Cell::new(false),
            peer,
            policy: Arc::new(policy),
            links: Arc::clone(links),
            record: Rc::clone(record),
        });
        let mut delays = SeededRng::new(config.seed, 0);
        server.process.set_delays(move |_| Duration::from_millis(delays.below(4)));

        let socket = Arc::new(Socket::new(Arc::clone(links), peer));
        let transport =
            AdmittedPeersTransport::new(Arc::clone(&socket) as _, Arc::clone(&server.policy) as _, WIRE_VERSIONS);
        for (other, _) in config.genesis.members().filter(|(other, _)| *other != peer.node) {
            transport.set_peer(other, format!("node-{other}:1").parse().ok());
        }
        let record = Rc::clone(record);
        server.process.spawn(async move {
            loop {
                socket.dial();
                let pause = record.borrow_mut().millis(20, 400);
                sleep(pause).await;
            }
        });
        let parts = Parts {
            log: Box::new(disks.log.open()),
            transport: Arc::new(transport),
            blocks: Arc::clone(&disks.blocks) as _,
            table: Arc::new(disks.table.clone()),
        };
        server.process.spawn(Rc::clone(&server).supervise(config, parts));
        server
    }

    /// Ends the process at once.
    pub(super) fn kill(&self) {
        self.links.lock().remove(self.peer);
        self.process.crash();
    }

    /// Shuts the node down. Its clients keep running until the process is killed.
    pub(super) async fn shut_down(&self, node: &Node) {
        self.is_shutting_down.set(true);
        node.shutdown().await;
    }

    /// Whether a peer has refused this process, or an earlier one on its disks, as removed.
    pub(super) fn has_heard_of_removal(&self) -> bool {
        self.policy.fence.has_heard.load(Ordering::Relaxed)
    }

    async fn supervise(self: Rc<Self>, config: NodeConfig, parts: Parts) {
        let id = self.peer.node;
        match Rc::clone(&self).serve(config, parts).await {
            Ok(why) => {
                self.record.borrow_mut().say(format_args!("node {id} exits: {why}"));
                self.exit.get_or_init(|| why);
            }
            Err((invariant, what)) => self.record.borrow_mut().violate(invariant, format!("node {id} {what}")),
        }
        self.kill();
    }

    async fn serve(self: Rc<Self>, config: NodeConfig, parts: Parts) -> Result<ExitReason, (Invariant, String)> {
        let policy = &self.policy.members;
        let file = &self.policy.fence;
        let rows = &self.rows;
        let starting = async move {
            let restore_fence = |fence: &Arc<RemovalFence>| {
                file.restore(fence);
                policy.report_removals_to(fence);
            };
            let sessions = SessionLimits::FORMAT;
            start_inspected(config, parts, sessions, &|it| _ = rows.get_or_init(|| it.rows.clone()), &restore_fence)
                .await
        };
        let node = tokio::select! {
            biased;
            by = policy.refused_as(IdentityRefusal::Superseded) => return Ok(ExitReason::Superseded { by }),
            started = Box::pin(starting) => started,
        };
        let node = node.map_err(|error| (Invariant::Starts, format!("doesn't start: {error:?}")))?;
        policy.set_clone_detector(node.heard_starts());
        self.node.get_or_init(|| node.clone());
        simulation::spawn(Rc::clone(&self).keep_writing(node.clone()));
        let mut memberships = node.memberships();
        let watched = Arc::clone(&self.policy);
        memberships.mark_changed();
        simulation::spawn(async move {
            while memberships.changed().await.is_ok() {
                watched.members.learn(&memberships.borrow_and_update());
            }
        });
        tokio::select! {
            biased;
            why = policy.exit_reason(node.roles()) => Ok(why),
            reason = node.stopped() => {
                if self.is_shutting_down.get() {
                    pending::<()>().await;
                }
                Err((Invariant::NoPanic, format!("stopped: {reason:?}")))
            }
        }
    }

    async fn keep_writing(self: Rc<Self>, node: Node) {
        loop {
            let pause = self.record.borrow_mut().millis(10, 1_000);
            sleep(pause).await;
            self.write(&node).await;
        }
    }

    /// Tries a new write of a random kind, and returns whether the node acknowledged it.
    pub(super) async fn write(&self, node: &Node) -> bool {
        let number = self.record.borrow_mut().rng.draw();
        // Half of the blocks are too long for a log entry.
        let block = Block::hash(HashCode::Sha2_256, number.to_le_bytes().repeat(1 + (number % 1_024) as usize));
        let name = *block.multihash();
        let has_heard = self.has_heard_of_removal();
        let kind = (number >> 32) % 6;
        let written = match kind {
            0 => node.delete(name).await.ok(),
            1 => node.put_many(vec![block]).await.pop().and_then(Result::ok),
            _ => node.put(block).await.ok(),
        };
        let mut record = self.record.borrow_mut();
        let id = self.peer.node;
        let Some(written) = written else {
            record.coverage.extend(has_heard.then_some(CoveragePoint::RefusedAsRemoved));
            return false;
        };
        record.say(format_args!("node {id} acknowledges a write at {}", written.position));
        if has_heard {
            let what = format!("node {id} has heard of its removal, and acknowledges a new write");
            record.violate(Invariant::RemovedAcknowledgesNothing, what);
        }
        record.acknowledged.extend((kind != 0).then_some((name, written.position.index)));
        true
    }
}

/// The production policy, which also tells the checker of this node's removal.
#[derive(Debug)]
struct WatchedPolicy {
    members: KnownMembers,
    fence: Arc<FenceFile>,
}

impl IdentityPolicy for WatchedPolicy {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        self.members.admit(peer)
    }

    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        self.members.admit_beside(newcomer, running)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        if reason == IdentityRefusal::Removed {
            self.fence.has_heard.store(true, Ordering::Relaxed);
        }
        self.members.refused_by(node, reason);
    }

    fn heeds_removal_by(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.members.heeds_removal_by(node, incarnation)
    }
}
