//! Complete drivers with threads, over the in-process network and logs in memory with injected faults.

use core::fmt;
use core::future::Future;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_core::{Config, Options};
use blockraft_log::{Anchor, FaultyLog, LogFaults, LogStore, MemoryDisk};
use blockraft_transport::{Incoming, Network, Peer, Transport};
use blockraft_types::frames::raft;
use blockraft_types::{BootNonce, Entry, GroupId, LogIndex, Membership, NodeId, Role};
use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::config::DriverConfig;
use crate::driver::future::{ApplyMode, DriverFutureOptions};
use crate::driver::{Driver, DriverParts};
use crate::gate::OpenGate;
use crate::handle::DriverHandle;
use crate::log_thread::LogThread;
use crate::outbox::TransportOutbox;
use crate::state_machine::{ApplyError, BackgroundFlush, FlushError, StateMachine};
use crate::tests::cluster::{GROUP, anchor_of, birth, membership};

/// Responds to each entry with its body, fails on `POISON`, and panics on `PANIC`. All bodies but `SLOW` are quick.
pub(super) struct Echo {
    applied: Anchor,
    /// While locked, no entry is applied.
    applying: Arc<Mutex<()>>,
    /// The bodies that the thread `apply` has applied.
    on_thread: Arc<parking_lot::Mutex<Vec<Bytes>>>,
    next_flush: Arc<parking_lot::Mutex<Option<BackgroundFlush>>>,
}

impl Echo {
    pub(super) fn at(applied: Anchor) -> Self {
        Self { applied, applying: Arc::default(), on_thread: Arc::default(), next_flush: Arc::default() }
    }
}

impl fmt::Debug for Echo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Echo").finish_non_exhaustive()
    }
}

impl StateMachine for Echo {
    type Output = Bytes;

    fn applied(&self) -> Anchor {
        self.applied
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Bytes>, ApplyError> {
        let _applying = self.applying.try_lock().unwrap_or_else(|_| self.applying.blocking_lock());
        for entry in entries {
            assert!(entry.body != PANIC, "the test asks for a panic");
            if entry.body == POISON {
                return Err(ApplyError { index: entry.head.position.index, source: "it is poison".into() });
            }
            assert_eq!(entry.head.position.index, self.applied.position.index.next());
            if std::thread::current().name() == Some("apply") {
                self.on_thread.lock().push(entry.body.clone());
            }
            self.applied = anchor_of(entry);
        }
        Ok(entries.iter().map(|entry| entry.body.clone()).collect())
    }

    fn is_quick(&self, entries: &[Entry]) -> bool {
        entries.iter().all(|entry| entry.body != SLOW)
    }

    fn flush(&mut self) -> Result<Anchor, FlushError> {
        self.background_flush().map_or(Ok(self.applied), |flush| flush())
    }

    fn background_flush(&self) -> Option<BackgroundFlush> {
        self.next_flush.lock().take()
    }
}

pub(super) type Handle = DriverHandle<Echo, OpenGate>;

pub(super) struct Member {
    pub(super) handle: Handle,
    pub(super) faults: LogFaults,
    /// While locked, the log of a member in virtual time writes nothing.
    pub(super) writing: Arc<Mutex<()>>,
    pub(super) applying: Arc<Mutex<()>>,
    pub(super) on_thread: Arc<parking_lot::Mutex<Vec<Bytes>>>,
    /// Replaces the state machine's next flush.
    pub(super) next_flush: Arc<parking_lot::Mutex<Option<BackgroundFlush>>>,
    /// The loop of a member without threads.
    pub(super) task: Option<JoinHandle<()>>,
    pump: JoinHandle<()>,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.pump.abort();
    }
}

pub(super) struct Trio {
    pub(super) network: Network,
    pub(super) members: BTreeMap<NodeId, Member>,
    disks: BTreeMap<NodeId, MemoryDisk>,
    membership: Membership,
    config: DriverConfig,
    threads: Threads,
    boots: u64,
}

/// The threads of each member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Threads {
    /// The loop, the log and the state machine have a thread each.
    Own,
    /// The loop does the work of all three.
    Shared,
    /// The loop is a task on the test's runtime.
    None,
    /// The same, but the state machine has a thread.
    Apply,
    /// The loop and the log are tasks that follow the runtime's paused clock.
    Virtual,
}

impl Trio {
    pub(super) fn start(config: DriverConfig) -> Self {
        Self::start_on(Threads::Own, config)
    }

    pub(super) fn start_on(threads: Threads, config: DriverConfig) -> Self {
        let network = Network::new();
        let membership = membership(3);
        let disks = (1..=3).map(|id| (NodeId(id), new_disk(GROUP, &membership))).collect();
        let mut trio = Self { network, members: BTreeMap::new(), disks, membership, config, threads, boots: 0 };
        // Member 1 campaigns on its first tick, so the others must be there by then.
        (1..=3).rev().for_each(|id| trio.boot(NodeId(id)));
        trio
    }

    /// Starts a member from its disk; the state machine begins anew and applies the log again.
    pub(super) fn boot(&mut self, node: NodeId) {
        self.boots += 1;
        let incarnation = self.membership.incarnation(node).unwrap();
        let peer = Peer { node, incarnation, boot: BootNonce(self.boots) };
        let transport: Arc<dyn Transport> = Arc::new(self.network.endpoint(peer));
        for (other, _) in self.membership.members().filter(|(other, _)| *other != node) {
            transport.set_peer(other, Some(self.network.address()));
        }
        let faults = LogFaults::none();
        let store = FaultyLog::new(self.disks[&node].open(), faults.clone());
        let writing = Arc::<Mutex<()>>::default();
        let log = match self.threads {
            Threads::Own => LogThread::start(Box::new(store)).unwrap(),
            Threads::Shared | Threads::None | Threads::Apply => LogThread::start_in_loop(Box::new(store)).unwrap(),
            Threads::Virtual => {
                let writing = Arc::clone(&writing);
                let delay = move || {
                    let writing = Arc::clone(&writing);
                    async move { drop(writing.lock().await) }
                };
                let (log, writer) = LogThread::start_as_future(Box::new(store), delay).unwrap();
                tokio::spawn(writer);
                log
            }
        };
        let state_machine = Echo::at(birth(&self.membership));
        let applying = Arc::clone(&state_machine.applying);
        let on_thread = Arc::clone(&state_machine.on_thread);
        let next_flush = Arc::clone(&state_machine.next_flush);
        let parts = DriverParts {
            node,
            group: GROUP,
            membership: self.membership.clone(),
            membership_index: LogIndex::ZERO,
            log_sizes: Vec::new(),
            seed: self.boots,
            log,
            outbox: Arc::new(TransportOutbox::new(Arc::clone(&transport))),
            state_machine,
            gate: OpenGate,
        };
        let config = if node == NodeId(1) { without_jitter(self.config) } else { self.config };
        let timer = |at: std::time::Instant| sleep_until(at.into());
        let (handle, task) = match self.threads {
            Threads::Own => (Driver::start(config, parts).unwrap(), None),
            Threads::Shared => (Driver::start_in_loop(config, parts).unwrap(), None),
            Threads::None => {
                let (handle, future) = Driver::start_as_future(config, parts, timer).unwrap();
                (handle, Some(tokio::spawn(future)))
            }
            Threads::Apply => {
                let (handle, future) =
                    Driver::start_as_future_with(config, parts, DriverFutureOptions::new(ApplyMode::Thread), timer)
                        .unwrap();
                (handle, Some(tokio::spawn(future)))
            }
            Threads::Virtual => {
                let options = DriverFutureOptions::new(ApplyMode::InLoop).with_clock(|| Instant::now().into_std());
                let (handle, future) = Driver::start_as_future_with(config, parts, options, timer).unwrap();
                (handle, Some(tokio::spawn(future)))
            }
        };
        let pump = tokio::spawn(pump(transport, handle.clone()));
        self.members.insert(node, Member { handle, faults, writing, applying, on_thread, next_flush, task, pump });
    }

    pub(super) fn handle(&self, node: NodeId) -> Handle {
        self.members[&node].handle.clone()
    }

    /// Waits until one of `nodes` leads.
    pub(super) async fn leader_among(&self, nodes: impl IntoIterator<Item = NodeId>) -> NodeId {
        let mut waiting = tokio::task::JoinSet::new();
        for node in nodes {
            let mut roles = self.members[&node].handle.roles();
            waiting.spawn(async move {
                // A member that stops never leads, and drops its sender.
                let led = roles.wait_for(|status| status.role == Role::Leader).await.is_ok();
                led.then_some(node)
            });
        }
        within(async {
            loop {
                if let Some(node) = waiting.join_next().await.expect("somebody leads").unwrap() {
                    return node;
                }
            }
        })
        .await
    }

    pub(super) async fn leader(&self) -> NodeId {
        self.leader_among(self.members.keys().copied()).await
    }

    pub(super) fn others(&self, node: NodeId) -> Vec<NodeId> {
        self.members.keys().copied().filter(|other| *other != node).collect()
    }

    /// Takes `node` off the network.
    pub(super) fn isolate(&self, node: NodeId) {
        self.others(node).into_iter().for_each(|other| self.network.disconnect(node, other));
    }

    pub(super) fn rejoin(&self, node: NodeId) {
        self.others(node).into_iter().for_each(|other| self.network.reconnect(node, other));
    }
}

impl fmt::Debug for Trio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trio").finish_non_exhaustive()
    }
}

/// A member that has just started waits only for the jitter of its election timeout. Without any, it campaigns on its
/// first tick, however long the timeout is.
pub(super) fn without_jitter(mut config: DriverConfig) -> DriverConfig {
    let options = *config.replica.core.options();
    config.replica.core = Config::new(Options { election_ticks_min: options.election_ticks_max, ..options }).unwrap();
    config
}

pub(super) fn new_disk(group: GroupId, membership: &Membership) -> MemoryDisk {
    let disk = MemoryDisk::new();
    disk.open().create_group(group, birth(membership)).unwrap();
    disk
}

async fn pump(transport: Arc<dyn Transport>, handle: Handle) {
    while let Some(incoming) = transport.receive().await {
        match incoming {
            Incoming::Message { from, frame } => {
                for message in raft::decode(frame).unwrap() {
                    handle.receive_from(from, message.message, message.bodies);
                }
            }
            Incoming::Connected(peer) => drop(handle.peer_connected(peer.node)),
            Incoming::Disconnected(node) => drop(handle.peer_disconnected(node)),
        }
    }
}

/// Turns a hang into a failure.
pub(super) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT, future).await.expect("the wait ends")
}

const TEST_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) const POISON: &[u8] = b"poison";

pub(super) const PANIC: &[u8] = b"panic";
pub(super) const SLOW: &[u8] = b"slow";
