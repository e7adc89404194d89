//! The task that runs a member, from bootstrap until it stops.

use core::future::pending;
use core::ops::RangeInclusive;
use core::pin::Pin;
use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use blockraft_driver::internal::ApplyQueue;
use blockraft_driver::rollback_check::RolledBack;
use blockraft_driver::{
    ApplyMode, Driver, DriverConfig, DriverFutureOptions, DriverHandle, DriverParts, LogThread, MembershipStatus,
    StartError, StopReason,
};
use blockraft_peers::guarded::AdmittedPeersTransport;
use blockraft_peers::high_water_file::keep_marks;
use blockraft_peers::known_members::{ExitReason, KnownMembers};
use blockraft_peers::{
    PeerRequests, RollbackGuard, RollbackGuardedOutbox, confirm_rounds, keep_addresses, report_condition_with,
    set_addresses,
};
use blockraft_transport::{IdentityRefusal, Peer, PeerAddress, Transport};
use blockraft_types::{Membership, NodeId};
use parking_lot::Mutex;
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::warn;

use crate::app::App;
use crate::bootstrap::{BootstrapTask, closed};
use crate::candidacy::declines_leadership;
use crate::error::{Error, ErrorKind, failed, lost, removed, unrestorable};
use crate::external::lookup::snapshot_for;
use crate::external::peers::{Peers, PendingResponses};
use crate::external::responder::PeerResponder;
use crate::external::store::SnapshotPurpose;
use crate::flusher::StateFlusher;
use crate::health::PeerHealthTracker;
use crate::inbox::Inbox;
use crate::lag::LeaderApplyLagLimit;
use crate::log_limit::LogSizeLimit;
use crate::machine::AppStateMachine;
use crate::member_commands::keep_member_types;
use crate::monitor::monitor;
use crate::observing::report_statuses;
use crate::opened_storage::{OpenedStorage, StorageWithGroup};
use crate::outbox::CommitNoticeFilter;
use crate::policy::{MembershipPolicy, REDIAL_TIME};
use crate::proposer::spawn_proposers;
use crate::running_member::{RETRY_PAUSE, RunningMember};
use crate::shared::{MemberPhase, SharedMemberState};
use crate::state::{AppReplica, AppState};
use crate::storage::delays::{SimulatedWorkCounter, StorageWorkKind};
use crate::storage::files::{FENCED, FileStore, HIGH_WATER_FILE, ROLLED_BACK, UNDONE, with_files};
use crate::storage::identity::GROUP;
use crate::tasks::ScopedTasks;
use crate::transfer::gate::{SnapshotTransferGate, SnapshotTransferState};
use crate::transfer::import::SnapshotImport;
use crate::versions::Version;
use crate::{bulk_lane, committed};

pub(crate) struct MemberContext<A: App> {
    pub(crate) own: Peer,
    pub(crate) listed: BTreeMap<NodeId, PeerAddress>,
    /// Whether the options would let this member bootstrap a group if its storage were empty.
    pub(crate) may_bootstrap: bool,
    pub(crate) config: DriverConfig,
    pub(crate) priority: i32,
    pub(crate) protocol: u32,
    pub(crate) shared: Arc<SharedMemberState<A>>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) transport: Arc<AdmittedPeersTransport>,
    pub(crate) known: Arc<KnownMembers>,
    pub(crate) policy: Arc<MembershipPolicy>,
    pub(crate) tasks: ScopedTasks,
}

type StartedDriver<A> =
    (DriverHandle<AppStateMachine<A>, SnapshotTransferGate>, Pin<Box<dyn Future<Output = ()> + Send>>);

impl<A: App> MemberContext<A> {
    /// Runs the member. Returns why it stopped, once transport, log and application are closed.
    pub(crate) async fn run(self, opened: OpenedStorage<A>) -> Error {
        let writes = Arc::clone(&self.shared.writes);
        self.tasks.spawn(async move {
            loop {
                sleep(EXPIRY_INTERVAL).await;
                writes.expire(Instant::now());
            }
        });
        for (node, address) in &self.listed {
            if *node != self.own.node && !opened.membership.is_removed(*node) {
                self.transport.set_peer(*node, Some(address.clone()));
            }
        }
        let (Ok(reason) | Err(reason)) = self.join_and_take_part(opened).await;
        self.transport.close().await;
        reason
    }

    async fn join_and_take_part(&self, opened: OpenedStorage<A>) -> Result<Error, Error> {
        let (genesis, version) = match opened.identity.genesis.clone() {
            Some(genesis) => (genesis, Version::FIRST),
            None => self.find_group(opened.bootstrap_veto.as_deref(), opened.app.app_version()).await?,
        };
        let first = genesis.clone();
        let observer = Arc::clone(&self.shared.observer);
        let fenced_by = opened.fenced_by;
        let store = opened.store.clone();
        let undone = opened.undone.clone();
        let StorageWithGroup { replica, log, log_state, active_membership, marks } =
            self.blocking(move || opened.join(first, version, observer)).await??;
        if self.may_bootstrap && self.listed.len() == 1 && active_membership.members().count() > 1 {
            warn!(node = self.own.node.0, "list_names_no_other_member");
        }
        set_addresses(self.own.node, &active_membership, self.transport.as_ref(), &self.listed_ids());
        let guard = RollbackGuard::new(self.own, GROUP, self.transport(), &log_state, &active_membership, marks);
        let guard = Arc::new(guard.with_omitted_bodies());
        self.known.set_clone_detector(guard.starts());
        // Use a weak reference to the files: the removal fence outlives this task, and must not keep the directory
        // locked.
        let writer = |name: &'static str| {
            let files = Arc::downgrade(&self.files);
            move |bytes: &[u8]| {
                files.upgrade().ok_or_else(|| io::Error::other("the member has stopped"))?.replace(name, bytes)
            }
        };
        guard.removal_fence().restore(fenced_by, writer(FENCED));
        guard.removal_fence().restore_undone(undone, writer(UNDONE));
        self.known.report_removals_to(guard.removal_fence());
        let state = Arc::new(AppState::new(self.files.blocks(), store));
        let reason = self.take_part(replica, &state, log.clone(), guard, genesis).await;
        self.blocking(move || (log.join(), state.set(None))).await?;
        reason
    }

    async fn find_group(&self, veto: Option<&str>, app_version: u32) -> Result<(Membership, Version), Error> {
        let bootstrap = BootstrapTask {
            own: self.own,
            listed: &self.listed,
            veto,
            transport: self.transport.as_ref(),
            version: Version { app: app_version, protocol: self.protocol },
            schema: &self.shared.schema,
        };
        // Delay the bootstrap of a single node on disk: it may have lost its directory after its group grew, and its
        // former peers need time to reconnect and refuse it.
        let delay = if self.listed.len() == 1 && self.files.blocks() { REDIAL_TIME } else { Duration::ZERO };
        tokio::select! {
            biased;
            () = self.shared.shutdown.notified() => Err(shut_down()),
            by = self.known.refused_as_other_incarnation() => Err(self.wiped(by, self.listed.len() == 1).await),
            by = self.known.refused_as(IdentityRefusal::Removed) => Err(of_exit_reason(ExitReason::Removed { by })),
            by = self.known.refused_as(IdentityRefusal::Superseded) => Err(of_exit_reason(ExitReason::Superseded { by })),
            genesis = bootstrap.genesis(delay) => genesis,
        }
    }

    async fn take_part(
        &self,
        mut replica: AppReplica<A>,
        state: &Arc<AppState<A>>,
        log: LogThread,
        guard: Arc<RollbackGuard>,
        genesis: Membership,
    ) -> Result<Error, Error> {
        let health =
            PeerHealthTracker::open(Version { app: replica.app.app_version(), protocol: self.protocol }, &self.files)
                .await?;
        let election = self.config.tick * self.config.replica.core.options().election_ticks_max;
        let asked = tokio::select! {
            biased;
            // Stop if any peer reports that another process has superseded this one as this member. Two processes of
            // one member must not both take part in consensus, so one peer's refusal is enough.
            by = self.known.refused_as(IdentityRefusal::Superseded) => return Err(of_exit_reason(ExitReason::Superseded { by })),
            asked = guard.ask_all(election) => asked,
        };
        if let Err(found) = asked {
            return Err(self.rolled_back(&found).await);
        }
        let log_limit = Arc::new(LogSizeLimit::new(self.config.replica.compaction.bytes_max.saturating_mul(2)));
        let transfers = Arc::new(SnapshotTransferState::new(Arc::clone(&log_limit)));
        let outbox = Arc::new(CommitNoticeFilter::new(RollbackGuardedOutbox::new(Arc::clone(&guard))));
        let accepts_lists = snapshot_for(&replica.app, SnapshotPurpose::CatchUp).is_some();
        let files = Arc::clone(&self.files);
        let observer = Arc::clone(&self.shared.observer);
        let flusher = StateFlusher::new(
            &mut replica,
            Arc::clone(state),
            files,
            observer,
            log_limit,
            Arc::clone(&self.shared.schema),
        );
        let writes = Arc::clone(&self.shared.writes);
        let schema = Arc::clone(&self.shared.schema);
        let reader = log.reader();
        let lag_rule = LeaderApplyLagLimit::new(
            Arc::clone(&state.waits_for_reader),
            self.shared.request_timeout,
            self.config.tick,
        );
        let parts = DriverParts {
            node: self.own.node,
            group: GROUP,
            membership: replica.applied.membership.clone(),
            membership_index: replica.applied.membership_index,
            log_sizes: Vec::new(),
            seed: self.own.boot.0,
            log,
            outbox: Arc::<CommitNoticeFilter>::clone(&outbox),
            state_machine: AppStateMachine::new(replica, flusher, writes, schema, reader),
            gate: SnapshotTransferGate(Arc::clone(&transfers), self.own.node, lag_rule),
        };
        let machine = parts.state_machine.handle();
        let driver = self.start_driver(parts, Arc::clone(state)).await?;
        let request_timeout = self.shared.request_timeout;
        let (read_indexes, requesters) = mpsc::channel(READ_REQUESTERS_MAX);
        let running = Arc::new(RunningMember {
            roles: driver.roles(),
            requests: PeerRequests::new(driver.clone(), Arc::clone(&guard), request_timeout),
            driver,
            machine,
            health,
            transport: self.transport(),
            state: Arc::clone(state),
            outbox,
            transfers,
            read_indexes,
            newcomers: broadcast::Sender::new(NEWCOMERS_MAX),
            request_timeout,
            boot: self.own.boot,
            store: state.store.clone(),
            accepts_lists,
        });
        self.tasks.spawn(confirm_rounds(requesters, running.requests.clone()));
        let (receiving, peers) = self.spawn_tasks(&running, genesis.clone());
        let write_witness = self.persist_high_water_marks(guard);
        // Run the block store's background task, which repairs blocks. It must be dropped before the driver shuts down:
        // that shutdown waits for snapshots, which may be waiting for a repair.
        let repair =
            state.store.as_ref().map_or_else(|| Box::pin(pending()) as _, |store| store.run(Arc::clone(&peers)));
        self.shared.phase.send_replace(MemberPhase::Running(Arc::clone(&running)));
        let reason = tokio::select! {
            biased;
            reason = running.driver.stopped() => self.of_driver(&reason).await,
            () = self.shared.shutdown.notified() => {
                self.drain(4 * election).await;
                shut_down()
            }
            () = self.until_removed(&running, election) => removed(),
            exit_reason = self.known.exit_reason(running.roles.clone()) => of_exit_reason(exit_reason),
            by = self.bootstrapped_by_mistake(&running, &genesis) => self.wiped(by, true).await,
            _ = receiving => closed(),
            outdated = running.monitor() => outdated,
            error = repair => failed("maintaining the block store")(error),
        };
        if let Some(store) = &state.store {
            store.stop();
            if reason.kind() == ErrorKind::Stopped {
                let _the_next_start_continues = timeout(request_timeout, store.finish(peers)).await;
            }
        }
        state.is_stopping.store(true, Ordering::Relaxed);
        running.driver.shutdown().await;
        if let Err(error) = with_files(&self.files, write_witness).await {
            warn!(%error, "witness_not_kept");
        }
        if reason.kind() == ErrorKind::Stopped {
            let state = Arc::clone(state);
            let _only_a_hint = with_files(&self.files, move |files| committed::record(&state, files)).await;
        }
        Ok(reason)
    }

    async fn start_driver(
        &self,
        mut parts: DriverParts<AppStateMachine<A>, SnapshotTransferGate>,
        state: Arc<AppState<A>>,
    ) -> Result<DriverHandle<AppStateMachine<A>, SnapshotTransferGate>, Error> {
        let files = Arc::clone(&self.files);
        let replay = move || {
            parts.gate.0.log_limit.measure(&*files, 0);
            committed::replay(&mut parts.state_machine, &*parts.log.reader(), &*files).map(|()| parts)
        };
        let parts = self.blocking(replay).await??;
        let mut config = self.config;
        let blocks = self.files.blocks();
        let delays = self.files.delays();
        config.replica.recent_bytes_max = RECENT_BYTES_MAX;
        config.replica.apply_bytes_max = APPLY_BYTES_MAX;
        let start = move || -> Result<StartedDriver<A>, StartError> {
            if blocks {
                let timer = |at: std::time::Instant| sleep(at.saturating_duration_since(std::time::Instant::now()));
                let options = DriverFutureOptions::new(ApplyMode::Thread);
                let (driver, driver_loop) = Driver::start_as_future_with(config, parts, options, timer)?;
                return Ok((driver, Box::pin(driver_loop)));
            }
            let now = || Instant::now().into_std();
            let timer = |at: std::time::Instant| sleep_until(at.into());
            let Some(delays) = delays else {
                let options = DriverFutureOptions::new(ApplyMode::InLoop).with_clock(now);
                let (driver, driver_loop) = Driver::start_as_future_with(config, parts, options, timer)?;
                return Ok((driver, Box::pin(driver_loop)));
            };
            let queue = Arc::<ApplyQueue>::default();
            let options = DriverFutureOptions::new(ApplyMode::Queue(Arc::clone(&queue))).with_clock(now);
            let (driver, driver_loop) = Driver::start_as_future_with(config, parts, options, timer)?;
            let mut counter = SimulatedWorkCounter::default();
            let applies = queue.run(move |job| {
                let work = counter.work_of(job);
                if work != StorageWorkKind::Flush {
                    state.mark_busy();
                }
                delays.wait(work)
            });
            Ok((driver, Box::pin(async { ((), ()) = tokio::join!(biased; driver_loop, applies) })))
        };
        let (driver, driver_loop) = self.blocking(start).await?.map_err(|error| match &error {
            StartError::Restore { source } => unrestorable(&self.files, source),
            _ => failed(&self.files)(error),
        })?;
        self.tasks.spawn(driver_loop);
        Ok(driver)
    }

    /// Spawns the member's background tasks. The returned receiver resolves when the transport has closed.
    fn spawn_tasks(&self, running: &Arc<RunningMember<A>>, genesis: Membership) -> (oneshot::Receiver<()>, Arc<Peers>) {
        let tasks = &self.tasks;
        let files = || Arc::clone(&self.files);
        let (chunk_sender, chunks) = mpsc::channel(bulk_lane::QUEUED_MAX);
        let repairs = Arc::<PendingResponses>::default();
        let inbox = Inbox {
            running: Arc::clone(running),
            writes: Arc::clone(&self.shared.writes),
            files: files(),
            genesis,
            schema: Arc::clone(&self.shared.schema),
            tasks: tasks.clone(),
            exports: BTreeMap::new(),
            responder: PeerResponder::new(running.store.clone(), self.transport()),
            repairs: Arc::clone(&repairs),
        };
        let (is_receiving, receiving) = oneshot::channel();
        let inbox = inbox.run(Arc::clone(&self.transport));
        tasks.spawn(async move {
            inbox.await;
            drop(is_receiving);
        });
        spawn_proposers(tasks, running, &self.shared.writes);
        let schema = Arc::clone(&self.shared.schema);
        tasks.spawn(
            SnapshotImport { running: Arc::clone(running), files: files(), schema, chunks }.run(self.own.boot.0),
        );
        tasks.spawn(keep_addresses(self.own.node, running.driver.memberships(), self.transport(), self.listed_ids()));
        let fence = Arc::clone(running.requests.removal_fence());
        let memberships = running.driver.memberships();
        tasks.spawn(async move { fence.maintain(memberships).await });
        let candidate = Arc::clone(running);
        let writes = Arc::clone(&self.shared.writes);
        running.driver.set_leader_priority(self.priority);
        tasks.spawn(report_condition_with(running.requests.clone(), move || declines_leadership(&candidate, &writes)));
        tasks.spawn(Arc::clone(&running.transfers.log_limit).maintain(files(), running.driver.watch_status()));
        tasks.spawn(keep_member_types(Arc::clone(running), Arc::clone(&self.shared.schema), files()));
        tasks.spawn(monitor(Arc::clone(running), Arc::clone(&self.shared)));
        tasks.spawn(report_statuses(Arc::clone(running), Arc::clone(&self.shared)));
        tasks.spawn(bulk_lane::dispatch(self.transport(), chunk_sender, Arc::clone(&repairs)));
        (receiving, Arc::new(Peers::new(Arc::<RunningMember<A>>::clone(running), files(), self.own.boot.0, repairs)))
    }

    /// Spawns a task that saves the peers' high-water marks, which detect a rolled-back disk, whenever they change.
    /// Returns a function that saves them a last time at shutdown.
    fn persist_high_water_marks(
        &self,
        guard: Arc<RollbackGuard>,
    ) -> impl Fn(&dyn FileStore) -> io::Result<()> + Send + use<A> {
        let one_at_a_time = Arc::new(Mutex::new(Arc::clone(&guard)));
        let write = move |files: &dyn FileStore| {
            let guard = one_at_a_time.lock();
            files.replace(HIGH_WATER_FILE, &guard.marks().encode())
        };
        let files = Arc::clone(&self.files);
        let last = write.clone();
        self.tasks.spawn(async move { keep_marks(|| guard.marks(), |_| with_files(&files, write.clone())).await });
        last
    }

    /// Passes each new membership to the identity policy, and returns after this member's removal has committed. It
    /// waits two election timeouts first, so that the member can transfer leadership and reply to its callers.
    async fn until_removed(&self, running: &RunningMember<A>, election: Duration) {
        let mut memberships = running.driver.memberships();
        loop {
            let active_membership = memberships.borrow_and_update().clone();
            self.known.learn(&active_membership);
            if active_membership.membership_status == MembershipStatus::Committed
                && active_membership.membership.is_removed(self.own.node)
            {
                return sleep(2 * election).await;
            }
            let _never_closed = memberships.changed().await;
        }
    }

    /// Refuses new commands, and waits up to `timeout` for the replies to those already sent.
    async fn drain(&self, timeout: Duration) {
        self.shared.writes.refuse(&shut_down());
        let deadline = Instant::now() + timeout;
        while self.shared.writes.has_awaited_batch() && Instant::now() < deadline {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits until peers show that this member has bootstrapped a second group by mistake, and returns one of them.
    /// That happens if a wiped member lists only itself while its former peers are down. On their return, they object
    /// by refusing its new incarnation.
    ///
    /// The second group objects to the real members in the same way. So once a group has grown, only the member that
    /// bootstrapped it stops, only while it lists nobody else, and only if two peers object: fewer can't form a quorum
    /// without it.
    async fn bootstrapped_by_mistake(&self, running: &RunningMember<A>, genesis: &Membership) -> NodeId {
        let began_alone = genesis.voters.keys().eq([&self.own.node]);
        let has_grown = || running.membership().next_id() != genesis.next_id();
        self.policy.objection(|peers| began_alone && (!has_grown() || self.listed.len() == 1 && peers >= 2)).await
    }

    /// Builds the error for a member whose directory was wiped, according to member `by`. The loss is recorded on disk
    /// only if `can_run_alone`: any other member asks its peers again at every start.
    async fn wiped(&self, by: NodeId, can_run_alone: bool) -> Error {
        let report = format!("member {by} has recorded a different data directory for member {}", self.own.node);
        if !can_run_alone {
            return lost(&self.files, report);
        }
        self.record_loss(format!("{report} (if it belongs to another group, stop it, and delete `{ROLLED_BACK}` here)"))
            .await
    }

    async fn of_driver(&self, reason: &StopReason) -> Error {
        if let StopReason::MemberUnfit { source } = reason
            && let Some(found) = source.downcast_ref()
        {
            return self.rolled_back(found).await;
        }
        ErrorKind::Failed.because("this member has stopped", reason)
    }

    async fn rolled_back(&self, found: &RolledBack) -> Error {
        self.record_loss(found.to_string()).await
    }

    async fn record_loss(&self, report: String) -> Error {
        let reason = lost(&self.files, &report);
        self.shared.writes.refuse(&reason);
        if let Err(error) = with_files(&self.files, move |files| files.replace(ROLLED_BACK, report.as_bytes())).await {
            warn!(%error, "rollback_not_written_down");
        }
        reason
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
        with_files(&self.files, |_| Ok(work())).await.map_err(failed(&self.files))
    }

    fn transport(&self) -> Arc<dyn Transport> {
        Arc::<AdmittedPeersTransport>::clone(&self.transport)
    }

    fn listed_ids(&self) -> BTreeSet<NodeId> {
        self.listed.keys().copied().collect()
    }
}

fn shut_down() -> Error {
    ErrorKind::Stopped.saying("this member was shut down")
}

fn of_exit_reason(exit_reason: ExitReason) -> Error {
    match exit_reason {
        ExitReason::Removed { .. } | ExitReason::PerhapsRemoved { .. } => ErrorKind::Removed.saying(exit_reason),
        ExitReason::Superseded { .. } => ErrorKind::DataLost.saying(exit_reason),
    }
}

/// The supported versions of the wire protocol between members. Release 0.7.0 has version 5, and older members are
/// refused.
pub(crate) const WIRE_VERSIONS: RangeInclusive<u16> = 5..=5;

/// How often the deadlines of commands are checked. A timer for each command would cost more than the command.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum size of the durable entries kept in memory; `APPLY_BYTES_MAX` limits the unapplied ones. Both are below
/// the driver's defaults, because glibc's allocator retains this much for every thread on which the member has run.
const RECENT_BYTES_MAX: u64 = 4 << 20;
const APPLY_BYTES_MAX: u64 = 8 << 20;

/// The capacity of the queue for read index requests. Further reads wait.
const READ_REQUESTERS_MAX: usize = 4_096;

/// The capacity of the queue for inquiries from nodes without a group. Further inquiries are dropped, and repeated by
/// their senders.
const NEWCOMERS_MAX: usize = 16;
