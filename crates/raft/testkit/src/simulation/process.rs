//! The simulated process of a member, which restarts after each fault that stops it.

use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::Poll;
use std::sync::{Arc, Weak};

use blockraft_raft::{Deduplicated, Error, ErrorKind, MemoryStorage, NodeId, RaftNode};
use blockraft_transport::internal::HookedTransport;
use blockraft_transport::{Binding, TransportOpener};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::addresses::member_list;
use crate::simulation::app_faults::delay;
use crate::simulation::checked_app::{CheckedApp, INJECTED_FAILURE, PersistedState};
use crate::simulation::failure::Invariant;
use crate::simulation::link::SimulatedLink;
use crate::simulation::run_state::{FAULT_TIME, ProcessFault, SimulationRunState};

pub(crate) struct SimulatedProcess {
    run_state: Arc<SimulationRunState>,
    id: NodeId,
    storage: MemoryStorage,
    persisted: Arc<Mutex<PersistedState>>,
    was_wiped: bool,
}

impl SimulatedProcess {
    /// Starts the member `id` on an empty storage, replacing any earlier process.
    pub(crate) fn spawn(run_state: &Arc<SimulationRunState>, id: NodeId) {
        let (sender, mut faults) = mpsc::channel(1);
        let was_wiped = run_state.processes.lock().insert(id, sender).is_some();
        let process = Self {
            run_state: Arc::clone(run_state),
            id,
            storage: MemoryStorage::new(),
            persisted: Arc::default(),
            was_wiped,
        };
        run_state.disks.storages.lock().insert(id, process.storage.clone());
        process.persisted.lock().is_database = run_state.one_in(4);
        if run_state.has_delays {
            let run_state = Arc::downgrade(run_state);
            process.storage.delay_work(move |work| delay(Weak::clone(&run_state), id, work));
        }
        run_state.tasks.spawn(async move {
            process.run_state.wait(1..100).await;
            while !faults.is_closed() && process.live(&mut faults).await.is_some() {
                process.run_state.outage().await;
            }
        });
    }

    /// Runs the process from one start until it exits. Returns `None` if it must not be restarted.
    async fn live(&self, faults: &mut mpsc::Receiver<ProcessFault>) -> Option<()> {
        let Self { run_state, id, storage, persisted, .. } = self;
        let checked_app =
            run_state.checker.check(|| CheckedApp::new(*id, Arc::clone(&run_state.checker), Arc::clone(persisted)))?;
        let life = Arc::new(Arc::clone(run_state));
        let member = pin!(self.run(checked_app, Arc::downgrade(&life)));
        let end = self.run_until_fault(member, faults).await;
        drop(life);
        run_state.running.lock().remove(id);
        storage.cut_power_after(None);
        storage.log_disk().repair();
        if run_state.one_in(2) {
            let PersistedState { committed, synced, .. } = &mut *persisted.lock();
            committed.clone_from(synced);
        }
        end
    }

    /// Polls the member until a fault or a stop ends it.
    async fn run_until_fault(
        &self,
        mut member: Pin<&mut impl Future<Output = Error>>,
        faults: &mut mpsc::Receiver<ProcessFault>,
    ) -> Option<()> {
        let Self { run_state, id, storage, .. } = self;
        let mut is_armed = false;
        let mut is_stopping = false;
        let mut polls = (Instant::now(), 0);
        loop {
            let until_power_cut = poll_fn(|context| {
                let now = Instant::now();
                polls = (now, if polls.0 == now { polls.1 + 1 } else { 0 });
                assert!(polls.1 < POLLS_MAX, "member {id} is in a loop that never waits");
                // Check for the power cut before polling too: `RaftNode::snapshot` writes in its caller's task, so the
                // cut may have happened between polls.
                if is_armed && !storage.awaits_power_cut() {
                    return Poll::Ready(None);
                }
                if is_armed && !run_state.has_faults() {
                    is_armed = false;
                    storage.cut_power_after(None);
                }
                let polled = member.as_mut().poll(context);
                if is_armed && !storage.awaits_power_cut() { Poll::Ready(None) } else { polled.map(Some) }
            });
            let fault = tokio::select! {
                biased;
                fault = faults.recv() => fault?,
                stop = until_power_cut => {
                    match stop {
                        None => run_state.report().power_cuts += 1,
                        Some(reason) if is_stopping && reason.kind() == ErrorKind::Stopped => run_state.report().shutdowns += 1,
                        Some(reason) if reason.to_string().contains(INJECTED_FAILURE) => run_state.report().failed_applications += 1,
                        Some(reason) => {
                            self.check_stop(&reason);
                            return None;
                        }
                    }
                    return Some(());
                }
            };
            match fault {
                ProcessFault::Restart => return Some(()),
                _ if !run_state.has_faults() || is_armed && !storage.awaits_power_cut() => {}
                ProcessFault::Crash => {
                    run_state.report().crashes += 1;
                    return Some(());
                }
                ProcessFault::PowerCut { after_changes } => {
                    is_armed = true;
                    storage.cut_power_after(Some(after_changes));
                }
                ProcessFault::Shutdown => {
                    let Some(node) = run_state.node(*id) else { continue };
                    is_stopping = true;
                    run_state.tasks.spawn(async move { node.shutdown().await });
                }
                ProcessFault::ApplicationFailure => {
                    self.persisted.lock().fails_before = Some(run_state.began + FAULT_TIME);
                }
                ProcessFault::Pause => {
                    run_state.report().pauses += 1;
                    let mut pause = pin!(run_state.outage());
                    loop {
                        tokio::select! {
                            biased;
                            () = &mut pause => break,
                            fault = faults.recv() => fault.map(drop)?,
                        }
                    }
                }
            }
        }
    }

    /// Runs the member, and returns why it stopped.
    async fn run(&self, checked_app: CheckedApp, life: Weak<Arc<SimulationRunState>>) -> Error {
        let run_state = Arc::clone(&self.run_state);
        let id = self.id;
        let persisted = Arc::clone(&self.persisted);
        let list = member_list(run_state.members.lock().iter().copied().filter(|other| *other != id).chain([id]));
        let builder = RaftNode::builder(id, Deduplicated::new(checked_app))
            .members(list)
            .config(run_state.config)
            .leader_priority(if run_state.checker.model.omits_priorities { 0 } else { run_state.priorities.of(id) })
            .in_memory(&self.storage);
        let builder = builder.transport(move |binding: Binding| async move {
            persisted.lock().is_loaded = true;
            let endpoint = run_state.network.clone().open(binding).await?;
            Ok(Arc::new(HookedTransport(SimulatedLink::new(&run_state, life, id, endpoint))))
        });
        let (spawn, spawned) = oneshot::channel();
        let owner = async {
            let node = builder.start_with(self.run_state.fork(), |task| drop(spawn.send(task))).await?;
            self.run_state.running.lock().insert(id, node.clone());
            Ok(node.stopped().await)
        };
        let task = async {
            if let Ok(task) = spawned.await {
                task.await;
            }
        };
        let (Ok(reason) | Err(reason), ()) = tokio::join!(owner, task);
        reason
    }

    fn check_stop(&self, reason: &Error) {
        let is_expected = match reason.kind() {
            ErrorKind::Removed => !self.run_state.members.lock().contains(&self.id),
            ErrorKind::Invalid if self.run_state.removed_learners.lock().contains(&self.id) => true,
            ErrorKind::DataLost | ErrorKind::Invalid => self.was_wiped,
            _ => false,
        };
        if !is_expected {
            self.run_state.checker.fail(Invariant::Runs.broken(format_args!("member {} stopped: {reason:?}", self.id)));
        }
    }
}

/// The maximum number of polls of a member while virtual time doesn't advance.
const POLLS_MAX: u32 = 100_000;
