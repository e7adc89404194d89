//! The process of a member, which starts again after each fault.

use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::Poll;
use std::sync::{Arc, Weak};

use blockraft_raft::{Deduplicated, Error, ErrorKind, MemoryStorage, NodeId, RaftNode};
use blockraft_transport::internal::Hooked;
use blockraft_transport::{Binding, TransportOpener};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::addresses::member_list;
use crate::simulation::failure::Invariant;
use crate::simulation::link::SimulatedLink;
use crate::simulation::app_faults::delay;
use crate::simulation::checked_app::{INJECTED_FAILURE, PersistedState, CheckedApp};
use crate::simulation::run_state::{FAULT_TIME, ProcessFault, RunState};

pub(crate) struct Process {
    world: Arc<RunState>,
    id: NodeId,
    storage: MemoryStorage,
    remains: Arc<Mutex<PersistedState>>,
    was_wiped: bool,
}

impl Process {
    /// Starts the member `id` on an empty storage, in the place of an earlier process.
    pub(crate) fn spawn(world: &Arc<RunState>, id: NodeId) {
        let (sender, mut faults) = mpsc::channel(1);
        let was_wiped = world.processes.lock().insert(id, sender).is_some();
        let process =
            Self { world: Arc::clone(world), id, storage: MemoryStorage::new(), remains: Arc::default(), was_wiped };
        world.disks.storages.lock().insert(id, process.storage.clone());
        process.remains.lock().is_database = world.one_in(4);
        if world.has_delays {
            let world = Arc::downgrade(world);
            process.storage.delay_work(move |work| delay(Weak::clone(&world), id, work));
        }
        world.tasks.spawn(async move {
            process.world.wait(1..100).await;
            while !faults.is_closed() && process.live(&mut faults).await.is_some() {
                process.world.outage().await;
            }
        });
    }

    /// One start and its end. `None` if no other start follows.
    async fn live(&self, faults: &mut mpsc::Receiver<ProcessFault>) -> Option<()> {
        let Self { world, id, storage, remains, .. } = self;
        let watcher = world.judge.check(|| CheckedApp::new(*id, Arc::clone(&world.judge), Arc::clone(remains)))?;
        let life = Arc::new(Arc::clone(world));
        let member = pin!(self.run(watcher, Arc::downgrade(&life)));
        let end = self.suffer(member, faults).await;
        drop(life);
        world.running.lock().remove(id);
        storage.cut_power_after(None);
        storage.log_disk().repair();
        if world.one_in(2) {
            let PersistedState { committed, synced, .. } = &mut *remains.lock();
            committed.clone_from(synced);
        }
        end
    }

    /// Polls the member until a fault or a stop ends it.
    async fn suffer(
        &self,
        mut member: Pin<&mut impl Future<Output = Error>>,
        faults: &mut mpsc::Receiver<ProcessFault>,
    ) -> Option<()> {
        let Self { world, id, storage, .. } = self;
        let (mut is_armed, mut is_stopping, mut polls) = (false, false, (Instant::now(), 0));
        loop {
            let until_power_cut = poll_fn(|context| {
                let now = Instant::now();
                polls = (now, if polls.0 == now { polls.1 + 1 } else { 0 });
                assert!(polls.1 < POLLS_MAX, "member {id} is in a loop that never waits");
                // `RaftNode::snapshot` writes in its caller's task, so the power may also fail between polls.
                if is_armed && !storage.awaits_power_cut() {
                    return Poll::Ready(None);
                }
                if is_armed && !world.has_faults() {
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
                        None => world.report().power_cuts += 1,
                        Some(reason) if is_stopping && reason.kind() == ErrorKind::Stopped => world.report().shutdowns += 1,
                        Some(reason) if reason.to_string().contains(INJECTED_FAILURE) => world.report().failed_applications += 1,
                        Some(reason) => {
                            self.judge_stop(&reason);
                            return None;
                        }
                    }
                    return Some(());
                }
            };
            match fault {
                ProcessFault::Restart => return Some(()),
                _ if !world.has_faults() || is_armed && !storage.awaits_power_cut() => {}
                ProcessFault::Crash => {
                    world.report().crashes += 1;
                    return Some(());
                }
                ProcessFault::PowerCut { after_changes } => {
                    is_armed = true;
                    storage.cut_power_after(Some(after_changes));
                }
                ProcessFault::Shutdown => {
                    let Some(node) = world.node(*id) else { continue };
                    is_stopping = true;
                    world.tasks.spawn(async move { node.shutdown().await });
                }
                ProcessFault::ApplicationFailure => self.remains.lock().fails_before = Some(world.began + FAULT_TIME),
                ProcessFault::Pause => {
                    world.report().pauses += 1;
                    let mut pause = pin!(world.outage());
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

    /// Runs the member, and returns the reason of its stop.
    async fn run(&self, watcher: CheckedApp, life: Weak<Arc<RunState>>) -> Error {
        let (world, id, remains) = (Arc::clone(&self.world), self.id, Arc::clone(&self.remains));
        let list = member_list(world.members.lock().iter().copied().filter(|other| *other != id).chain([id]));
        let builder = RaftNode::builder(id, Deduplicated::new(watcher))
            .members(list)
            .config(world.config)
            .leader_priority(if world.judge.model.omits_priorities { 0 } else { world.priorities.of(id) })
            .in_memory(&self.storage);
        let builder = builder.transport(move |binding: Binding| async move {
            remains.lock().is_loaded = true;
            let endpoint = world.network.clone().open(binding).await?;
            Ok(Arc::new(Hooked(SimulatedLink::new(&world, life, id, endpoint))))
        });
        let (spawn, spawned) = oneshot::channel();
        let owner = async {
            let node = builder.start_with(self.world.fork(), |task| drop(spawn.send(task))).await?;
            self.world.running.lock().insert(id, node.clone());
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

    fn judge_stop(&self, reason: &Error) {
        let is_expected = match reason.kind() {
            ErrorKind::Removed => !self.world.members.lock().contains(&self.id),
            ErrorKind::Invalid if self.world.removed_learners.lock().contains(&self.id) => true,
            ErrorKind::DataLost | ErrorKind::Invalid => self.was_wiped,
            _ => false,
        };
        if !is_expected {
            self.world.judge.fail(Invariant::Runs.broken(format_args!("member {} stopped: {reason:?}", self.id)));
        }
    }
}

/// Polls of a member while the virtual time stands still.
const POLLS_MAX: u32 = 100_000;
