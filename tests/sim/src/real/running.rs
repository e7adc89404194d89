//! The process of a real node, from its start to its exit or crash.

use core::time::Duration;
use std::sync::{Arc, OnceLock};

use blockraft_catalog::MemoryTable;
use blockraft_log::{FailingWrite, FaultyLog, LogFaults, MemoryLog, PersistedWritePart};
use blockraft_node::internal::simulation::{BlockingWork, SimulatedProcess, TaskId};
use blockraft_node::internal::start_inspected;
use blockraft_node::{Node, NodeConfig, Parts, StopReason};
use blockraft_node_core::payloads::message::BulkTransferHeader;
use blockraft_types::NodeId;
use blockraft_types::frames::{FrameKind, frame};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::block_disk::BlockDisk;
use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::environment::{End, Environment, Heard};
use crate::event_queue::{EventKind, Frame};
use crate::node_index::{node_at, peer};
use crate::real::blocks::CheckedStore;
use crate::real::coverage;
use crate::real::endpoint::Endpoint;
use crate::real::host::{Boot, Host};
use crate::real::log::CheckedLog;
use crate::real::observer::Observer;
use crate::real::requests::Request;
use crate::real::workloads;

#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) process: SimulatedProcess,
    pub(crate) observer: Arc<Observer>,
    pub(crate) endpoint: Arc<Endpoint>,
    /// Set when the node has started.
    pub(crate) host: Arc<OnceLock<Host>>,
    terminate: Arc<Notify>,
    /// Whether a graceful shutdown was requested.
    pub(crate) is_terminating: bool,
    log_faults: LogFaults,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailingDisk {
    Log,
    Store,
}

impl Running {
    pub(crate) fn start(
        env: &Environment,
        boot: Boot,
        config: NodeConfig,
        (log, blocks, table): (MemoryLog, BlockDisk, MemoryTable),
    ) -> Self {
        let (replica, state, host, terminate, log_faults) = Default::default();
        let round_trip = env.duration(2 * env.parameters.latency.min);
        let endpoint = Endpoint::new(boot.clone(), blocks.clone(), round_trip, Arc::downgrade(&host));
        let saved = |node_index| (node_at(node_index), config.witness.recall(peer(node_index, 0)));
        endpoint.learnt.lock().extend((0..env.parameters.node_slots()).map(saved));
        let running = Self {
            process: SimulatedProcess::new(config.seed),
            observer: Arc::new(Observer { boot: boot.clone(), blocks, replica, state }),
            endpoint: Arc::new(endpoint),
            host,
            terminate,
            is_terminating: false,
            log_faults,
        };
        running.process.set_label(boot.node_index);
        let observed = boot.clone();
        running.process.set_observer(move |event| {
            observed.env(|env| env.oracle.origins.observe(TaskId::current(), event));
        });
        if env.upkeep.as_ref().is_some_and(|upkeep| upkeep.clocks.is_some()) {
            running.process.set_keeper_wait_max(Duration::from_secs(10));
        }
        running.process.set_load_factor(env.load_factor);
        running.process.set_delays(move |work| {
            boot.delay(|parameters| match work {
                BlockingWork::Log => parameters.log_sync_at(boot.node_index),
                BlockingWork::Apply => parameters.apply,
                BlockingWork::Blocking => parameters.blocking,
            })
        });
        let log = CheckedLog { log, observer: Arc::clone(&running.observer) };
        let parts = Parts {
            log: Box::new(FaultyLog::new(log, running.log_faults.clone())),
            transport: Arc::clone(&running.endpoint) as _,
            blocks: Arc::new(CheckedStore(Arc::clone(&running.observer))),
            table: Arc::new(table),
        };
        running.supervise(env, config, parts);
        running
    }

    /// Starts the node, and reports its exit.
    fn supervise(&self, env: &Environment, config: NodeConfig, parts: Parts) {
        let observer = Arc::clone(&self.observer);
        let started = Arc::clone(&self.host);
        let terminate = Arc::clone(&self.terminate);
        let process = self.process.clone();
        let sessions = env.parameters.sessions;
        let limit = config.limits.request_timeout;
        self.process.spawn(async move {
            let boot = &observer.boot;
            let serve = async {
                let node =
                    start_inspected(config, parts, sessions, &|assembly| observer.attach(assembly), &|_| {}).await?;
                let rows = observer.replica.get().expect("a start inspects its assembly").rows.clone();
                process.spawn(Arc::clone(&observer).follow(node.clone()));
                workloads::start(started.get_or_init(|| Host {
                    boot: boot.clone(),
                    node: node.clone(),
                    process,
                    rows,
                }));
                Ok(tokio::select! {
                    biased;
                    reason = node.stopped() => reason,
                    () = terminate.notified() => shut_down(&node, limit).await,
                })
            };
            let exit = Box::new(serve.await);
            boot.env(|env| env.after(0, boot.node_index, Some(boot.number), EventKind::Exit(exit)));
        });
    }

    /// Asks for a graceful shutdown, which may take several request timeouts.
    pub(crate) fn terminate(&mut self) {
        self.is_terminating = true;
        self.terminate.notify_one();
    }

    /// Begins a client's request; `false` if the node hasn't started yet.
    pub(crate) fn ask(&self, env: &mut Environment, id: u64, client: usize, wanted: ClientOperation) -> bool {
        let Some(host) = self.host.get().cloned() else { return false };
        let observer = Arc::clone(&self.observer);
        observer.state.lock().requests.insert(id, client);
        let began = env.oracle.requested(&wanted);
        let mut request = Request { host, wanted, began, min_index: env.oracle.min_index(), page: None };
        self.process.spawn(async move {
            let end = request.perform().await.unwrap_or(End::NothingHappened);
            observer.state.lock().requests.remove(&id);
            observer.boot.env(|env| {
                env.ended(id, &request.wanted, end);
                env.heard.push(Heard { client, end, page: request.page });
            });
        });
        true
    }

    pub(crate) fn deliver(&self, env: &mut Environment, from: NodeId, frame: Frame) {
        coverage::of_frame(&frame, self.observer.boot.number).into_iter().for_each(|mark| env.meet(mark));
        let mut state = self.observer.state.lock();
        if let (Frame::Transfer(bulk), true, Some(replica)) = (&frame, state.was_full, self.observer.replica.get())
            && let Ok((BulkTransferHeader::Chunk { .. }, _)) = frame::decode(FrameKind::Exchange, bulk.header.clone())
        {
            state.lacked = replica.lacked(env);
        }
        self.endpoint.deliver(from, frame);
    }

    /// Lets the next write to a disk fail, or none.
    pub(crate) fn set_failing(&self, failing: Option<FailingDisk>, reached: PersistedWritePart) {
        let nth = if failing == Some(FailingDisk::Log) { self.log_faults.writes() + 1 } else { 0 };
        self.log_faults.fail(FailingWrite { nth, reached });
        let mut state = self.observer.state.lock();
        state.store_fails = failing == Some(FailingDisk::Store);
        state.failure = failing.map(|_| reached).or(state.failure);
    }

    /// Drops all tasks, with the writes that they wait for.
    pub(crate) fn crash(self, env: &mut Environment) {
        if let Some(Host { node, .. }) = self.host.get() {
            let driver = node.status().driver;
            let coverage = [
                (CoveragePoint::LeaderLostTail, node.is_leader() && driver.commit_index() < driver.last().index),
                (CoveragePoint::CutBeforeSync, driver.persists_inflight > 0),
                (CoveragePoint::CutWhileStoring, self.observer.state.lock().store_writes > 0),
            ];
            coverage.into_iter().filter(|(_, is_met)| *is_met).for_each(|(mark, _)| env.meet(mark));
        }
        self.process.crash();
        if let Some(replica) = self.observer.replica.get() {
            replica.audit_pins(env, Some(CoveragePoint::CutAmidPin));
        }
        let clients = core::mem::take(&mut self.observer.state.lock().requests).into_values();
        env.heard.extend(clients.map(|client| Heard { client, end: End::Unknown, page: None }));
    }
}

/// The steps of `blockraft-server` at SIGTERM. A shutdown that hangs is reported as cancelled.
async fn shut_down(node: &Node, limit: Duration) -> StopReason {
    node.save_to_bucket(limit).await;
    node.finish(limit).await;
    timeout(10 * limit, node.shutdown()).await.unwrap_or(StopReason::Cancelled)
}
