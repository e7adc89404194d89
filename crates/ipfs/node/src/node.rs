//! A running node: its lifecycle and status, and the cluster's version, time and settings.
//!
//! The other methods of [`Node`] are in the submodules, by subject.

mod backup;
pub(crate) mod blocks;
pub(crate) mod gc;
pub(crate) mod health;
mod integrity;
mod members;
mod mfs;
mod owners;
mod pins;
pub(crate) mod references;
mod swarm;
mod tiering;

use core::fmt;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{BlockStore, Multihash};
use blockraft_catalog::{CatalogReader, ClusterVersion, Table, ValueAtLogPosition};
use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::status::RoleStatus;
use blockraft_driver::{RaftStats, StopReason};
use blockraft_files::internal::MemoryBudget;
use blockraft_node_core::member::config::Identity;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::freshness::MonotonicTime;
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_peers::{ClonedMemberDetector, RollbackGuard};
use blockraft_protocol::client::{ClusterTime, SettingStatus};
use blockraft_transport::{CertificateExpiryTimes, Transport};
use blockraft_types::{LogIndex, NodeId, Term};
use tokio::sync::{OnceCell, Semaphore, watch};
use tokio::time::timeout;

use crate::audit::reading::AuditReadState;
use crate::data_plane::block_writes::{close_at_stop, write_at_stop};
use crate::driver::{NodeDriver, NodeRequests};
use crate::dump::open::OpenDumps;
use crate::gc::import_watch::ImportLeases;
use crate::gc::policy::GcState;
use crate::peers::cluster_health::ClusterHealth;
use crate::peers::reports::HealthReportRouter;
use crate::read::read_error::ReadError;
use crate::read::reader::{BlockReader, storage};
use crate::runtime;
use crate::scrub::copies::BlockCopyChecker;
use crate::settings_gate::{SETTINGS, SettingsReferences};
use crate::status::Status;
use crate::swarm::attachment::SwarmAttachment;
use crate::swarm::config::SharingPolicy;
use crate::tasks::{NodeTasks, TaskFailureWatcher};
use crate::write::put_timer::PutTimer;
use crate::write::session_register::OwnSession;
use crate::write::verifier::HashVerifier;
use crate::write::writer::CommandWriter;

/// A handle to a running node.
///
/// Clone the handle freely and use it from any task. Any node takes any request. Dropping handles doesn't stop the
/// node: [`shutdown`](Self::shutdown) does.
#[derive(Clone)]
pub struct Node {
    pub(crate) shared: Arc<NodeState>,
}

pub(crate) struct NodeState {
    pub(crate) identity: Identity,
    pub(crate) driver: NodeDriver,
    pub(crate) requests: NodeRequests,
    pub(crate) request_timeout: Duration,
    pub(crate) election_ticks_min: u32,
    pub(crate) writer: CommandWriter,
    pub(crate) reader: BlockReader,
    pub(crate) copies: Arc<BlockCopyChecker>,
    pub(crate) rows: Arc<CatalogReader<Arc<dyn Table>>>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) inline: Arc<PendingInlineBlocks>,
    pub(crate) exchange: watch::Receiver<blockraft_node_core::payloads::ExchangeStatus>,
    pub(crate) rollback_guard: Arc<RollbackGuard>,
    pub(crate) verifier: HashVerifier,
    pub(crate) put_timer: Arc<PutTimer>,
    /// The number of blocks requested since the node started.
    pub(crate) gets: AtomicU64,
    pub(crate) gc: Arc<GcState>,
    /// Limits how many blocks are held in memory to read their links.
    pub(crate) link_reads: Semaphore,
    pub(crate) memory_budget: MemoryBudget,
    pub(crate) leases: Arc<ImportLeases>,
    pub(crate) dumps: OpenDumps,
    pub(crate) readings: Arc<AuditReadState>,
    pub(crate) put_session: OwnSession,
    /// The session for uploads that are charged to an owner. The catalog distinguishes them from other puts by their
    /// session.
    pub(crate) upload_session: OwnSession,
    /// The session for commands other than puts. It is separate so that puts that wait for free space don't block the
    /// commands that free it.
    pub(crate) command_session: OwnSession,
    pub(crate) mfs_inbox: crate::mfs::inbox::MfsInbox,
    /// The lock that serializes this node's MFS commits.
    pub(crate) mfs_commit_lock: Arc<tokio::sync::Mutex<()>>,
    /// Locks that serialize quota charges. All calls with the same token use the same lock.
    pub(crate) charging: [tokio::sync::Mutex<()>; 16],
    pub(crate) swarm: SwarmAttachment,
    pub(crate) settings: crate::settings_state::SettingsState,
    pub(crate) report_router: Arc<HealthReportRouter>,
    /// The cached cluster health, from the last time that all members were asked for their reports.
    pub(crate) cluster_health: tokio::sync::Mutex<Option<Arc<ClusterHealth>>>,
    pub(crate) is_shutting_down: AtomicBool,
    pub(crate) tasks: NodeTasks,
    /// Set once the shutdown has closed the transport and the stores, which a later node may then open again.
    pub(crate) closed: OnceCell<()>,
}

impl Node {
    /// The memory budget that all client uploads and downloads share. It is unlimited until a limit is set.
    #[doc(hidden)]
    #[must_use]
    pub fn memory_budget(&self) -> &MemoryBudget {
        &self.shared.memory_budget
    }

    /// The node's state, at most a few ticks old.
    #[must_use]
    pub fn status(&self) -> Status {
        Status {
            identity: self.shared.identity,
            driver: self.shared.driver.status(),
            catalog: self.shared.rows.state(),
            exchange: self.shared.exchange.borrow().clone(),
            peers: self.shared.transport.peers(),
        }
    }

    /// The free bytes of the disk under the node's blocks; `None` if the store can't tell.
    ///
    /// Waits while the disk is unresponsive.
    pub async fn free_bytes(&self) -> Option<u64> {
        self.shared.blocks.free_bytes().await
    }

    /// Why this node can't connect to `peer`, as a short phrase. `None` while connected, and if the cause isn't known.
    #[must_use]
    pub fn connect_failure(&self, peer: NodeId) -> Option<String> {
        self.shared.transport.connect_error(peer).map(|failure| failure.to_string())
    }

    /// The expiry times of the certificates that identify this node to the other members, if the transport has any.
    #[must_use]
    pub fn certificate_ends(&self) -> Option<CertificateExpiryTimes> {
        self.shared.transport.certificate_ends()
    }

    /// High-water marks of the other members, to detect a member whose disk was rolled back.
    ///
    /// Persist the marks across restarts: poll them about once a second, write them when they change, and pass them to
    /// the [next start](crate::NodeConfig::witness).
    #[must_use]
    pub fn witness(&self) -> HighWaterMarks {
        self.shared.rollback_guard.marks()
    }

    /// Returns the record of which processes of the other members took part in consensus. A transport uses it to refuse
    /// a process whose node has since been started elsewhere.
    #[must_use]
    pub fn heard_starts(&self) -> Arc<ClonedMemberDetector> {
        self.shared.rollback_guard.starts()
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn current_leader(&self) -> Option<NodeId> {
        self.shared.driver.roles().borrow().leader
    }

    /// Whether this node leads.
    ///
    /// A deposed leader may not know yet: writes and confirmed reads find out.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.current_leader() == Some(self.shared.identity.node)
    }

    /// The node's current term.
    #[must_use]
    pub fn current_term(&self) -> Term {
        self.shared.driver.roles().borrow().term
    }

    /// The node's role, term, leader and progress in the log.
    #[must_use]
    pub fn stats(&self) -> RaftStats {
        RaftStats::of(&self.shared.driver)
    }

    /// A watch channel with this node's role, its term and the current leader.
    #[must_use]
    pub fn roles(&self) -> watch::Receiver<RoleStatus> {
        self.shared.driver.roles()
    }

    /// Makes all data in the block store durable.
    ///
    /// Acknowledged writes never depend on this call.
    ///
    /// # Errors
    /// The block store failed.
    pub async fn flush(&self) -> Result<(), blockraft_blocks::WriteError> {
        self.shared.blocks.flush().await
    }

    /// Hands leadership to `to`, if this node leads.
    ///
    /// Watch [`roles`](Self::roles) for the result.
    pub fn transfer_leadership(&self, to: NodeId) {
        // Ignore the error: a stopped node has no leadership to transfer.
        let _ = self.shared.driver.transfer_leadership(to);
    }

    /// Stops the node: refuses new writes, hands leadership over, flushes, stores the inlined blocks that only the log
    /// holds, closes transport and block store.
    ///
    /// Resolves in bounded time, when all of this is done. Then only handles to the node still hold its
    /// [parts](crate::Parts); once they are dropped, the same files may be opened again. If a write doesn't end in
    /// time, the node traces a warning and stops waiting, and the files may still be in use.
    ///
    /// The time limit doesn't cover a part that blocks its caller's thread. The disk-backed stores do so at the end of
    /// their close, and when they are dropped: they wait for their threads, even for one that hangs on disk I/O.
    pub async fn shutdown(&self) -> StopReason {
        let shared = &self.shared;
        shared.writer.close();
        let reason = shared.driver.shutdown().await;
        self.close().await;
        reason
    }

    /// Resolves with the reason when the node has stopped.
    ///
    /// Any reason but a shutdown should end the process.
    pub async fn stopped(&self) -> StopReason {
        let reason = self.shared.driver.stopped().await;
        self.shared.writer.close();
        self.close().await;
        reason
    }

    /// Supervises additional tasks that this node must not keep running without.
    #[must_use]
    pub fn task_watch(&self) -> TaskFailureWatcher {
        self.shared.tasks.watch.clone()
    }

    /// Refuses new writes, fails those that certainly weren't proposed, and waits up to `timeout` until it has
    /// responded to the requests of other nodes. Then a leader begins to transfer leadership, so that the other members
    /// can write again.
    ///
    /// Call this method before a [shutdown](Self::shutdown), or after the node was removed. A request without a
    /// response has an unknown outcome on the node that sent it.
    pub async fn finish(&self, timeout: Duration) {
        self.shared.writer.close();
        self.shared.requests.finish(timeout).await;
        if let Some(&to) = self.shared.driver.status().core.successors(self.shared.election_ticks_min).first() {
            tracing::info!(to = to.0, "handing_over");
            self.transfer_leadership(to);
        }
    }

    /// Closes the transport, the block store and the tasks, exactly once. Concurrent calls wait, and one of them takes
    /// over if the first is cancelled.
    async fn close(&self) {
        self.shared.closed.get_or_init(|| self.close_parts()).await;
    }

    async fn close_parts(&self) {
        let shared = &self.shared;
        shared.inline.close();
        shared.dumps.stop();
        tokio::join!(shared.transport.close(), write_at_stop(shared.blocks.as_ref(), shared.inline.blocks()));
        close_at_stop(shared.blocks.as_ref()).await;
        shared.tasks.abort();
        shared.tasks.tracker.end(shared.reader.close()).await;
    }
}

impl Node {
    /// The version of the log commands and rules in use, as far as this node has applied the log.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        self.shared.reader.cluster_version()
    }

    /// Waits until this node has applied at least `version`. The leader raises the version as soon as it has a quorum.
    ///
    /// Writes wait by themselves. Call this method before a read whose result depends on the version.
    ///
    /// # Errors
    /// [`WriteError::NotProposed`] after the request timeout. The call may be repeated after any error.
    pub async fn require_version(&self, version: ClusterVersion) -> Result<(), WriteError> {
        let applied = timeout(self.shared.request_timeout, self.shared.reader.await_version(version));
        Box::pin(applied).await.map_err(|_| self.unwritten())?
    }
}

// The cluster's time, and timeouts that adapt to the round-trip time between members.
impl Node {
    /// The median of the voters' clocks. Compute [expiry times](crate::PinSet::expiring) from it, because this
    /// machine's clock may be wrong.
    ///
    /// Falls back to this machine's clock until the node has read the clocks of a majority.
    #[must_use]
    pub fn cluster_time(&self) -> ClusterTime {
        self.shared.reader.clock.time()
    }

    /// The [cluster's time](Self::cluster_time), or `None` until the node has read the clocks of a majority.
    #[doc(hidden)]
    #[must_use]
    pub fn majority_time(&self) -> Option<ClusterTime> {
        self.shared.reader.clock.majority_time()
    }

    /// Extends the timeout `base` by the network round trips that `requests` consecutive writes or linearizable reads
    /// take.
    #[doc(hidden)]
    #[must_use]
    pub fn adaptive_timeout(&self, base: Duration, requests: u32) -> Duration {
        self.shared.requests.adaptive_timeout(base, requests * ROUND_TRIPS)
    }
}

impl Node {
    /// Waits until this node enforces the cluster's settings, in a version as recent as a
    /// [confirmed](crate::Consistency::Confirmed) read.
    ///
    /// After three seconds without a leader, the last known settings are used. Call this before serving a block to an
    /// unauthenticated client or an unknown peer. A node without a server has no such settings, and returns at once. So
    /// does a node that has caught up since its start, in a cluster that never had a setting.
    ///
    /// A large denylist is loaded in the background: its previous version and the appended rules apply meanwhile.
    ///
    /// # Errors
    /// The node lags behind the leader, or is new and hasn't caught up.
    pub async fn until_settings_hold(&self) -> Result<(), ReadError> {
        let gate = &self.shared.settings;
        let reader = &self.shared.reader;
        let Some(in_force) = *gate.in_force.borrow() else { return Ok(()) };
        let deadline = reader.deadline();
        if reader.freshness.proof(reader.now()).is_none() {
            // Check whether the node has ever caught up since its start. With zero as the current time, a freshness
            // proof of any age is accepted.
            let has_caught_up = reader.freshness.proof(MonotonicTime(Duration::ZERO)).is_some();
            if has_caught_up && self.has_no_settings()? {
                return Ok(());
            }
            let mut is_alone = gate.is_alone.subscribe();
            let alone = async {
                runtime::ordered(is_alone.wait_for(|alone| *alone && self.current_leader().is_none())).await.is_ok()
            };
            tokio::select! {
                biased;
                true = alone => {}
                applied = reader.apply_read_index(deadline) => applied?,
            }
        }
        if reader.rows.state().position.index <= in_force {
            return Ok(());
        }
        let changed = self.settings_references()?.changed;
        if in_force < changed {
            gate.is_awaited.notify_one();
            let mut in_force = gate.in_force.subscribe();
            let obeyed = runtime::ordered(in_force.wait_for(|index| Some(changed) <= *index));
            if reader.disk_stall.wait(deadline, obeyed).await?.is_none() {
                return Err(reader.not_confirmed("this node hasn't applied the cluster's settings yet"));
            }
        }
        Ok(())
    }

    /// Whether the latest value of a setting is in effect on this node. `key` is the SHA2-256 hash of the setting's
    /// key.
    #[doc(hidden)]
    pub async fn setting_status(&self, key: Multihash) -> SettingStatus {
        let Ok(found) = self.count(Consistency::Linearizable).await.and_then(|_| self.settings_references()) else {
            return SettingStatus::Unconfirmed;
        };
        let progress = self.shared.settings.progress.lock();
        match progress.as_ref() {
            Some((read, _)) if *read < found.changed => SettingStatus::Loading,
            Some((_, statuses)) => statuses.get(&key).copied().unwrap_or(SettingStatus::InForce),
            None => SettingStatus::InForce,
        }
    }

    /// The cluster-wide `swarm_share` setting, if any. It overrides the value in a swarm's local configuration.
    #[must_use]
    pub fn cluster_sharing(&self) -> Option<SharingPolicy> {
        *self.shared.settings.sharing.lock()
    }

    /// Whether the cluster setting `pin_expiry_paused` is on, according to this node's catalog.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub async fn is_pin_expiry_paused(&self) -> Result<bool, ReadError> {
        Ok(self.shared.reader.look_up(Consistency::Local, CatalogReader::is_expiry_paused).await?.value)
    }

    /// Whether the cluster has no settings. A `true` result is cached until the next entry is applied, since this is
    /// called for every served block.
    fn has_no_settings(&self) -> Result<bool, ReadError> {
        let applied = self.shared.reader.rows.state().position.index;
        let none_as_of = &self.shared.settings.none_as_of;
        if Some(applied) <= *none_as_of.lock() {
            return Ok(true);
        }
        let found = self.settings_references()?;
        *none_as_of.lock() = found.all.is_empty().then_some(found.applied);
        Ok(found.all.is_empty())
    }

    pub(crate) fn settings_references(&self) -> Result<SettingsReferences, ReadError> {
        let page = self.shared.reader.rows.references(SETTINGS, None, LIST_LIMIT_MAX);
        let ValueAtLogPosition { position, value } = page.map_err(storage)?;
        let changed = value.references.iter().map(|(_, reference)| reference.set.index).max().unwrap_or(LogIndex::ZERO);
        Ok(SettingsReferences { all: value.references, changed, applied: position.index })
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("identity", &self.shared.identity).finish_non_exhaustive()
    }
}

/// The number of network round trips allowed per request: one to the leader and one from there to a majority, doubled
/// because the request may first wait for the previous batch.
const ROUND_TRIPS: u32 = 4;
