//! Assembles a node: the only place where the traits are connected to their implementations.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use blockraft_blocks::{BlockStore, VouchedBlock};
use blockraft_catalog::{CatalogReader, SessionLimits, SnapshotImporter, Table};
use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::internal::TimedLog;
use blockraft_driver::{DriverConfig, DriverParts};
use blockraft_log::LogStore;
use blockraft_node_core::member::applied_feed::AppliedEntrySender;
use blockraft_node_core::member::components::{MemberComponents, MemberResources};
use blockraft_node_core::member::config::{Identity, NodeConfig, NodeLimits, Origin};
use blockraft_node_core::member::decoded::DecodedEntryCache;
use blockraft_node_core::member::freshness::ReadFreshness;
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use blockraft_node_core::member::replay::ReferencedBlock;
use blockraft_node_core::member::start_error::StartError;
use blockraft_node_core::member::write_batch;
use blockraft_node_core::payloads::{ExchangeInput, ExchangeStatus};
use blockraft_node_core::tiering::TieringCatalog;
use blockraft_peers::guarded::AdmittedPeersTransport;
use blockraft_peers::{
    PeerRequests, ReadIndexRequester, RemovalFence, RollbackGuard, RollbackGuardedOutbox, confirm_rounds,
    keep_addresses, log_outages, report_condition, set_addresses,
};
use blockraft_transport::{Peer, Transport};
use blockraft_types::{GroupId, Membership};
use tokio::sync::{OnceCell, Semaphore, mpsc, watch};

use crate::audit::task::audit;
use crate::consensus_loop::{ConsensusLoopPlacement, start_log};
use crate::data_plane::deferred_stores::DeferredBlockWrites;
use crate::data_plane::effect_queue::EffectReceiver;
use crate::data_plane::effects::EffectExecutor;
use crate::data_plane::exchange_frame::WIRE_VERSIONS;
use crate::data_plane::group_gate::{BatchedInputGate, InputBatch};
use crate::data_plane::log_holds::LogCompactionHolds;
use crate::data_plane::log_repair::LogRepair;
use crate::data_plane::snapshot_tasks::{OpenSnapshotExports, import_all};
use crate::driver::NodeDriver;
use crate::dump::open::OpenDumps;
use crate::gc::continuous::GarbageCollector;
use crate::gc::import_watch::{ImportLeases, watch_imports};
use crate::gc::policy::GcState;
use crate::gc::renewals::{RENEWALS_MAX, renew_blocks};
use crate::node::health::serve_reports;
use crate::node::{Node, NodeState};
use crate::parts::Parts;
use crate::peers::cluster_clock::ClusterClock;
use crate::peers::commit_notices::CommitNotices;
use crate::peers::inbox::PeerInbox;
use crate::peers::proposer::BatchProposer;
use crate::peers::replication_lag::watch_lag;
use crate::peers::reports::HealthReportRouter;
use crate::pins::keeper::keep_pins;
use crate::pins::linking::LINK_READS_MAX;
use crate::read::disk_stall::DiskStallDetector;
use crate::read::reader::{BlockReader, BlockRenewalRequest, CHECKS_MAX, SCANS_MAX};
use crate::read::uptime::Uptime;
use crate::runtime;
use crate::scrub::background::scrub;
use crate::scrub::copies::BlockCopyChecker;
use crate::scrub::state::ScrubState;
use crate::swarm::attachment::SwarmAttachment;
use crate::tasks::NodeTasks;
use crate::tiering::bucket::Bucket;
use crate::tiering::fence::{BucketFence, starts_with_bucket};
use crate::tiering::host::NodeTieringHost;
use crate::tiering::stop_notice::record_return;
use crate::waiters::PayloadWaiters;
use crate::work_tracker::DiskWorkGuard;
use crate::write::put_timer::{PutTimer, trace_times};
use crate::write::round_trip::PeerRoundTrip;
use crate::write::session_register::OwnSession;
use crate::write::verifier::HashVerifier;
use crate::write::writer::{CommandWriter, batch_commands};

/// Starts a node from its parts, on the current tokio runtime.
///
/// Reads the whole log, so that no payload that the log refers to is reclaimed, and checks that the parts belong to
/// each other and to this node's identity. If neither the log nor the catalog has the Raft group, the node creates it
/// with the genesis membership. Empty stores therefore look like a new node: format a data directory only once, and
/// don't call this function if it is missing.
///
/// # Errors
/// See [`StartError`]. The node doesn't run then, and the parts are dropped.
///
/// # Panics
/// Outside of a tokio runtime with time enabled.
pub async fn start(config: NodeConfig, parts: Parts) -> Result<Node, StartError> {
    start_with(config, parts, ConsensusLoopPlacement::Thread, SessionLimits::FORMAT, &|_| {}, &|_| {}).await
}

/// As [`start`], but the consensus loop is a task instead of a thread.
///
/// This suits a single-threaded runtime: every heartbeat passes through that thread anyway, and a put needs fewer
/// wake-ups. The runtime must keep running until the node has [shut down](Node::shutdown).
///
/// # Errors
/// As [`start`].
///
/// # Panics
/// As [`start`].
pub async fn start_with_loop_task(config: NodeConfig, parts: Parts) -> Result<Node, StartError> {
    start_with(config, parts, ConsensusLoopPlacement::Task, SessionLimits::FORMAT, &|_| {}, &|_| {}).await
}

/// As [`start`], for the server: calls `restore_fence` with the removal fence, so that its saved state can be restored
/// before the node takes part in the cluster.
#[doc(hidden)]
pub fn start_with_fence(
    config: NodeConfig,
    parts: Parts,
    consensus: ConsensusLoopPlacement,
    restore_fence: &(dyn Fn(&Arc<RemovalFence>) + Sync),
) -> futures::future::BoxFuture<'_, Result<Node, StartError>> {
    Box::pin(start_with(config, parts, consensus, SessionLimits::FORMAT, &|_| {}, restore_fence))
}

/// As [`start_with_fence`], for the simulator: `inspect` sees the state that the node has read from its disks.
#[doc(hidden)]
pub fn start_inspected<'a>(
    config: NodeConfig,
    parts: Parts,
    sessions: SessionLimits,
    inspect: &'a (dyn Fn(&mut NodeAssembly) + Sync),
    restore_fence: &'a (dyn Fn(&Arc<RemovalFence>) + Sync),
) -> futures::future::BoxFuture<'a, Result<Node, StartError>> {
    Box::pin(start_with(config, parts, ConsensusLoopPlacement::Task, sessions, inspect, restore_fence))
}

async fn start_with(
    config: NodeConfig,
    parts: Parts,
    consensus: ConsensusLoopPlacement,
    sessions: SessionLimits,
    inspect: &(dyn Fn(&mut NodeAssembly) + Sync),
    restore_fence: &(dyn Fn(&Arc<RemovalFence>) + Sync),
) -> Result<Node, StartError> {
    check_identity(&config)?;
    let Parts { mut log, transport, blocks, table } = parts;
    let transport = AdmittedPeersTransport::versions_only(transport, WIRE_VERSIONS);
    let exchange = exchange_config(&config);
    let stall_time = config.driver.tick.saturating_mul(u32::try_from(exchange.stall_ticks).unwrap_or(u32::MAX));
    let mut assembly = assemble(&config, exchange, log.as_mut(), blocks.as_ref(), table, sessions).await?;
    inspect(&mut assembly);
    let NodeConfig { identity, group, genesis, seed, driver: driver_config, limits, witness, .. } = config;
    let rollback_guard = Arc::new(guard_against_rollback((identity, group), &assembly, &transport, witness));
    restore_fence(rollback_guard.removal_fence());
    let election_timeout = driver_config.tick * driver_config.replica.core.options().election_ticks_max;
    let connected = rollback_guard.ask_all(election_timeout).await?;

    let put_timer = Arc::<PutTimer>::default();
    let wiring = TaskDependencies {
        identity,
        group,
        limits,
        transport,
        blocks,
        rows: assembly.rows.clone(),
        inline: Arc::clone(&assembly.inline),
        deferred: Arc::new(DeferredBlockWrites::new(stall_time)),
        decoded: assembly.machine.bodies(),
        waiting: Arc::new(PayloadWaiters::default()),
        log_holds: LogCompactionHolds::default(),
        bucket: Arc::new(Bucket::new(identity.cluster)),
        starts_with_bucket: starts_with_bucket(&assembly.rows, &*log.reader(), group, assembly.log.last.position.index),
        rollback_guard,
        verifier: HashVerifier::timed_by(Arc::clone(&put_timer)),
        put_timer,
    };
    let (driver, data_plane) = wiring.start_driver((driver_config, seed), log, assembly, consensus)?;
    for node in connected {
        let _just_started = driver.peer_connected(node);
    }
    Ok(wiring.start_tasks(driver, &driver_config, data_plane, genesis))
}

fn check_identity(config: &NodeConfig) -> Result<(), StartError> {
    let Identity { node, incarnation, .. } = config.identity;
    match config.genesis.incarnation(node) {
        None if config.origin == Origin::Joiner => Ok(()),
        None => Err(StartError::NotAMember { node }),
        Some(known) if known != incarnation => Err(StartError::OtherIncarnation { node }),
        Some(_) => Ok(()),
    }
}

/// Builds the data plane's configuration, capping its put timeout at the request timeout.
fn exchange_config(config: &NodeConfig) -> blockraft_node_core::payloads::PayloadExchangeConfig {
    let tick_millis = u32::try_from(config.driver.tick.as_millis()).unwrap_or(u32::MAX);
    let mut exchange = config
        .exchange
        .clone()
        .unwrap_or_else(|| blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(tick_millis));
    let request_ticks = config.limits.request_timeout.as_millis().div_ceil(u128::from(tick_millis.max(1)));
    exchange.put_ticks_max = exchange.put_ticks_max.min(u64::try_from(request_ticks).unwrap_or(u64::MAX).max(1));
    exchange
}

/// Builds the state machine, the log gate and the data plane from the contents of the disks.
async fn assemble(
    config: &NodeConfig,
    exchange: blockraft_node_core::payloads::PayloadExchangeConfig,
    log: &mut dyn LogStore,
    blocks: &dyn BlockStore,
    table: Arc<dyn Table>,
    sessions: SessionLimits,
) -> Result<NodeAssembly, StartError> {
    let NodeConfig { identity, group, genesis, .. } = config;
    let resources =
        MemberResources { identity: *identity, group: *group, genesis, exchange, log, blocks, table, sessions };
    MemberComponents::build_for(resources).await
}

/// Builds the rollback guard, which asks all other members whether this node has lost state, and gives the transport
/// their addresses.
fn guard_against_rollback(
    (identity, group): (Identity, GroupId),
    assembly: &NodeAssembly,
    transport: &Arc<dyn Transport>,
    marks: HighWaterMarks,
) -> RollbackGuard {
    let in_force = assembly.log.memberships.last().map_or(&assembly.membership.1, |(_, newest)| newest);
    let Identity { node, incarnation, boot, .. } = identity;
    set_addresses(node, in_force, transport.as_ref(), &BTreeSet::new());
    RollbackGuard::new(Peer { node, incarnation, boot }, group, Arc::clone(transport), &assembly.log, in_force, marks)
}

/// The handles and settings that most of the node's background tasks need.
#[derive(Debug)]
struct TaskDependencies {
    identity: Identity,
    group: GroupId,
    limits: NodeLimits,
    transport: Arc<dyn Transport>,
    blocks: Arc<dyn BlockStore>,
    rows: CatalogReader<Arc<dyn Table>>,
    inline: Arc<PendingInlineBlocks>,
    deferred: Arc<DeferredBlockWrites>,
    decoded: Arc<DecodedEntryCache>,
    waiting: Arc<PayloadWaiters>,
    log_holds: LogCompactionHolds,
    bucket: Arc<Bucket>,
    starts_with_bucket: bool,
    rollback_guard: Arc<RollbackGuard>,
    verifier: HashVerifier,
    put_timer: Arc<PutTimer>,
}

/// The components that a node builds from its disks. Its data plane accepts blocks that peers have already hashed.
type NodeAssembly = MemberComponents<VouchedBlock>;

/// The data plane's channels and startup state, needed by the tasks that run alongside the driver.
struct DataPlane {
    importer: SnapshotImporter<Arc<dyn Table>>,
    applied_feed: Arc<AppliedEntrySender<VouchedBlock>>,
    inputs: mpsc::UnboundedReceiver<ExchangeInput<VouchedBlock>>,
    effects: EffectReceiver,
    status: watch::Receiver<ExchangeStatus>,
    named: Vec<ReferencedBlock>,
}

impl TaskDependencies {
    /// Starts the log writer and the consensus driver. The driver takes ownership of the state machine and the data
    /// plane's gate.
    fn start_driver(
        &self,
        (config, seed): (DriverConfig, u64),
        log: Box<dyn LogStore>,
        assembly: NodeAssembly,
        consensus: ConsensusLoopPlacement,
    ) -> Result<(NodeDriver, DataPlane), StartError> {
        let (membership_index, membership) = assembly.membership;
        let (gate, effects) = BatchedInputGate::new(assembly.gate, assembly.effects, self.log_holds.clone());
        let data_plane = DataPlane {
            importer: assembly.importer,
            applied_feed: assembly.told,
            inputs: assembly.machine_inputs,
            effects,
            status: assembly.exchange_status,
            named: assembly.named,
        };
        let log = Box::new(TimedLog::new(log, Arc::clone(&self.put_timer)));
        let parts = DriverParts {
            node: self.identity.node,
            group: self.group,
            membership,
            membership_index,
            log_sizes: assembly.log_sizes,
            seed,
            log: start_log(log).map_err(StartError::LogThread)?,
            outbox: CommitNotices::start(RollbackGuardedOutbox::new(Arc::clone(&self.rollback_guard))),
            state_machine: assembly.machine,
            gate,
        };
        let driver = consensus.start(config, parts, Arc::clone(&self.inline)).map_err(StartError::Driver)?;
        Ok((driver, data_plane))
    }

    /// Starts the tasks, and returns the node's handle.
    fn start_tasks(
        self,
        driver: NodeDriver,
        config: &DriverConfig,
        data_plane: DataPlane,
        genesis: Membership,
    ) -> Node {
        let limits = self.limits;
        let rows = Arc::new(self.rows.clone());
        let peer_round_trip = PeerRoundTrip::over(&self.transport);
        let proposer = self.proposer(&driver, &rows);
        let put_timer = Arc::clone(&self.put_timer);
        let (writer, commands) = CommandWriter::new(
            limits,
            driver.clone(),
            Arc::clone(&self.waiting),
            Arc::clone(&put_timer),
            peer_round_trip.clone(),
            (
                BucketFence::new(
                    Arc::clone(&self.bucket.gauge),
                    Arc::downgrade(&rows),
                    self.starts_with_bucket,
                    limits.request_timeout,
                ),
                Arc::clone(self.rollback_guard.removal_fence()),
            ),
        );
        let (rounds, requesters) = mpsc::channel(READ_REQUESTERS_MAX);
        let (renewals, renewed) = mpsc::channel(RENEWALS_MAX);
        let gc = Arc::new(GcState::begin());
        let reader = self.reader(&driver, config, Arc::clone(&gc), (rounds, renewals));
        let exchange = data_plane.status.clone();
        let copies = Arc::new(BlockCopyChecker::new(reader.clone()));

        let tasks = NodeTasks::new(driver.clone(), &writer.closing);
        let work_token = tasks.tracker.token();
        self.data_plane_tasks(&tasks, &driver, data_plane, &work_token, reader.scrub.clone(), genesis);
        let (report_router, report_requests) = HealthReportRouter::new();
        let report_router = Arc::new(report_router);
        let inbox = self.inbox(&reader, config, Arc::clone(&proposer), Arc::clone(&report_router));
        let swarm =
            SwarmAttachment { key_request_router: Arc::clone(&inbox.key_request_router), ..SwarmAttachment::default() };
        (0..BULK_TASKS).for_each(|_| tasks.spawn("bulk inbox", inbox.clone().run_bulk()));
        let lag = watch_lag(driver.clone(), self.rows.clone(), exchange.clone());
        let leases = Arc::new(ImportLeases::new(limits.import_lease));
        let abandoned = watch_imports(driver.clone(), writer.clone(), self.rows.clone(), Arc::clone(&leases));
        let batch_limits = write_batch::limits(&limits);
        // The batching task isn't aborted at shutdown: it exits when the writer closes, after responding to the waiting
        // commands.
        let batches =
            batch_commands(commands, Arc::clone(&proposer), batch_limits, peer_round_trip, writer.closing.clone());
        runtime::spawn(tasks.watch.endless("batches", batches));
        let cold = NodeTieringHost {
            identity: self.identity,
            reader: reader.clone(),
            writer: writer.clone(),
            log_holds: self.log_holds.clone(),
            work_token: work_token.clone(),
        };
        tasks.spawn("bucket", cold.run_tiering_tasks());
        let returned = record_return(writer.clone(), reader.clone(), Arc::clone(&proposer));
        tasks.spawn("return", returned);
        tasks.spawn("inbox", inbox.run());
        tasks.spawn("read index", confirm_rounds(requesters, proposer.requests.clone()));
        tasks.spawn("condition", report_condition(proposer.requests.clone()));
        tasks.spawn("replication lag", lag);
        tasks.spawn("disk stall", reader.disk_stall.clone().watch(exchange.clone()));
        tasks.spawn("import expiry", abandoned);
        tasks.spawn("scrub", scrub(Arc::clone(&copies)));
        tasks.spawn("renewals", renew_blocks(renewed, writer.clone()));
        let memberships = driver.memberships();
        let transport = Arc::clone(&self.transport);
        tasks.spawn("addresses", keep_addresses(self.identity.node, memberships, transport, BTreeSet::new()));
        let fence = Arc::clone(self.rollback_guard.removal_fence());
        let memberships = driver.memberships();
        tasks.spawn("removal fence", async move { fence.maintain(memberships).await });
        tasks.spawn("outages", log_outages(self.identity.node, driver.memberships(), Arc::clone(&self.transport)));
        tasks.spawn("put times", trace_times(Arc::clone(&put_timer), driver.clone()));

        let dumps = OpenDumps::new(work_token.clone(), self.rows.clone(), self.log_holds.clone(), exchange.clone());
        let Self { identity, transport, blocks, inline, rollback_guard, verifier, .. } = self;
        let shared = NodeState {
            identity,
            driver,
            requests: proposer.requests.clone(),
            request_timeout: limits.request_timeout,
            election_ticks_min: config.replica.core.options().election_ticks_min,
            leases,
            dumps,
            put_session: OwnSession::default(),
            upload_session: OwnSession::default(),
            command_session: OwnSession::default(),
            writer,
            reader,
            copies,
            rows,
            transport,
            blocks,
            inline,
            exchange,
            rollback_guard,
            verifier,
            put_timer,
            gets: AtomicU64::new(0),
            readings: Arc::default(),
            gc,
            link_reads: Semaphore::new(LINK_READS_MAX),
            memory_budget: blockraft_files::internal::MemoryBudget::new(usize::MAX),
            mfs_inbox: crate::mfs::inbox::MfsInbox::default(),
            mfs_commit_lock: Arc::default(),
            charging: Default::default(),
            swarm,
            is_shutting_down: false.into(),
            settings: Default::default(),
            report_router,
            cluster_health: Default::default(),
            tasks,
            closed: OnceCell::new(),
        };
        let shared = Arc::new(shared);
        shared.tasks.spawn_finite("audit", audit(&shared, work_token));
        shared.tasks.spawn("clocks", Arc::clone(&shared.reader.clock).run());
        shared.tasks.spawn("collection", GarbageCollector::of(&shared).run());
        shared.tasks.spawn("pins", keep_pins(Arc::downgrade(&shared)));
        shared.tasks.spawn_finite("reports", serve_reports(Arc::downgrade(&shared), report_requests));
        Node { shared }
    }

    fn proposer(&self, driver: &NodeDriver, rows: &Arc<TieringCatalog>) -> Arc<BatchProposer> {
        let driver = driver.clone();
        let guard = Arc::clone(&self.rollback_guard);
        let requests = PeerRequests::new(driver, guard, self.limits.request_timeout);
        Arc::new(BatchProposer::new(requests, Arc::clone(&self.decoded), Arc::downgrade(rows)))
    }

    fn reader(
        &self,
        driver: &NodeDriver,
        config: &DriverConfig,
        gc: Arc<GcState>,
        (rounds, renewals): (mpsc::Sender<ReadIndexRequester>, mpsc::Sender<BlockRenewalRequest>),
    ) -> BlockReader {
        // Use the configured election timeout, not the measured one, so that a slow network never extends the time for
        // which this replica is assumed to be up to date.
        let election_timeout = config.tick * config.replica.core.options().election_ticks_min;
        BlockReader {
            limits: self.limits,
            driver: driver.clone(),
            rows: self.rows.clone(),
            blocks: Arc::clone(&self.blocks),
            inline: Arc::clone(&self.inline),
            waiting: Arc::clone(&self.waiting),
            bucket: Arc::clone(&self.bucket),
            cache: Arc::default(),
            verifier: self.verifier.clone(),
            rounds,
            removal_fence: Arc::clone(self.rollback_guard.removal_fence()),
            renewals,
            gc,
            scrub: watch::Sender::new(ScrubState::new()),
            freshness: Arc::new(ReadFreshness::new(election_timeout)),
            disk_stall: DiskStallDetector::new(driver.clone()),
            uptime: Uptime::begin(),
            clock: Arc::new(ClusterClock::new(self.identity.node, driver.memberships(), Arc::clone(&self.transport))),
            scans: Arc::new(Semaphore::new(SCANS_MAX)),
            checks: Arc::new(Semaphore::new(CHECKS_MAX)),
        }
    }

    fn inbox(
        &self,
        reader: &BlockReader,
        config: &DriverConfig,
        proposer: Arc<BatchProposer>,
        report_router: Arc<HealthReportRouter>,
    ) -> PeerInbox {
        PeerInbox {
            driver: reader.driver.clone(),
            clock: Arc::clone(&reader.clock),
            transport: Arc::clone(&self.transport),
            proposer,
            decoded: Arc::clone(&self.decoded),
            verifier: self.verifier.clone(),
            report_router,
            key_request_router: Arc::default(),
            keeps_checksums: self.blocks.vouched().is_some(),
            input_bytes_min: config.message_bytes_max / config.messages_max.max(1),
        }
    }

    /// Starts the tasks that perform the data plane's effects, report applied entries, assemble snapshots, and look for
    /// blocks without a copy.
    fn data_plane_tasks(
        &self,
        tasks: &NodeTasks,
        driver: &NodeDriver,
        data_plane: DataPlane,
        work_token: &DiskWorkGuard,
        scrub: watch::Sender<ScrubState>,
        genesis: Membership,
    ) {
        let DataPlane { importer, applied_feed, mut inputs, effects, named, .. } = data_plane;
        let (imports, import_jobs) = mpsc::unbounded_channel();
        let executor = EffectExecutor {
            work_token: work_token.clone(),
            driver: driver.clone(),
            transport: Arc::clone(&self.transport),
            blocks: Arc::clone(&self.blocks),
            rows: self.rows.clone(),
            inline: Arc::clone(&self.inline),
            deferred: Arc::clone(&self.deferred),
            waiting: Arc::clone(&self.waiting),
            applied_feed,
            exports: Arc::new(OpenSnapshotExports::new(work_token.clone(), self.rows.clone(), genesis)),
            put_timer: Arc::clone(&self.put_timer),
            gauge: Arc::clone(&self.bucket.gauge),
            scrub: scrub.clone(),
            imports,
        };
        let teller = driver.clone();
        let tell = async move {
            let mut group = Vec::new();
            while inputs.recv_many(&mut group, APPLIED_INPUTS_MAX).await > 0 {
                let can_wait = group.iter().all(|input| matches!(input, ExchangeInput::Applied { .. }));
                if teller.gate_quietly(InputBatch::each(core::mem::take(&mut group), |input| input)).is_err() {
                    return;
                }
                if !can_wait {
                    teller.wake();
                }
            }
        };
        let log_repair = LogRepair {
            driver: driver.clone(),
            blocks: Arc::clone(&self.blocks),
            rows: self.rows.clone(),
            inline: Arc::clone(&self.inline),
            scrub,
        };
        tasks.spawn("data plane", executor.run(effects));
        tasks.spawn("snapshot import", import_all(work_token.clone(), importer, import_jobs, driver.clone()));
        tasks.spawn("applied entries", tell);
        tasks.spawn_finite("log repair", log_repair.run(named));
    }
}

/// The number of tasks that read bulk transfers. Blocks from concurrent transfers are verified together.
const BULK_TASKS: usize = 16;

/// The maximum number of notifications about applied entries and their inlined blocks that are passed to the consensus
/// loop at once.
const APPLIED_INPUTS_MAX: usize = 128;

/// The maximum number of reads queued for the next read index round. Further reads wait until the queue has capacity.
const READ_REQUESTERS_MAX: usize = 4_096;

#[cfg(test)]
pub(crate) mod tests;
