//! Runs a node's background tasks and services until shutdown, a failure or the node's removal, and then closes
//! everything.

use core::future::pending;
use core::time::Duration;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use anyhow::anyhow;
use blockraft_http::ConnectionDrain;
use blockraft_node::{MembershipStatus, Node, StopReason};
use blockraft_peers::high_water_file::keep_marks;
use blockraft_peers::known_members::{ExitReason, KnownMembers};
use blockraft_transport::Transport;
use blockraft_transport_quic::ClientListener;
use blockraft_types::{LogIndex, NodeId};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::address_file::{AddressReporter, MemberAddresses};
use crate::assembly::{AssembledNode, refused_as_copy};
use crate::bootstrap::{inquiry, unfinished_data_dir};
use crate::data_dir::DataDir;
use crate::error::{CatalogDamage, ErrorKind, Removed, ServerError};
use crate::history::second_cluster;
use crate::native::{NodeInfo, Service};
use crate::rebuild::watch::{demand_rebuild, follow, rebuild_is_due, scan};
use crate::side_threads::BackgroundRuntime;
use crate::swarm::RunningSwarm;
use crate::tasks::BackgroundTasks;
use crate::{address_file, durable_file, revoked_keys, rollback_verdict, shown_certificate};

/// Owns a running node and its services, and shuts them down in order.
pub(crate) struct Supervisor {
    assembled: AssembledNode,
    pub(crate) service: Service,
    pub(crate) tasks: BackgroundTasks,
    pub(crate) http: Option<BackgroundRuntime>,
    pub(crate) http_drain: ConnectionDrain,
    pub(crate) swarm: Option<RunningSwarm>,
    directory: Arc<DataDir>,
    pending_addresses: watch::Receiver<MemberAddresses>,
}

impl Supervisor {
    /// Creates the supervisor, and starts the background tasks that every server runs.
    pub(crate) fn new(
        directory: Arc<DataDir>,
        assembled: AssembledNode,
        renew_from: Option<PathBuf>,
        started: Instant,
    ) -> Self {
        let AssembledNode { node, quic, transport, addresses, refused_keys, .. } = &assembled;
        let path = directory.path();
        let file = &directory.identity;
        let about = NodeInfo { release: env!("CARGO_PKG_VERSION").to_owned(), started, addresses: addresses.clone() };
        let service = Service::new(node.clone(), about);
        let mut tasks = BackgroundTasks::of(node);
        tasks.spawn("scrub file", assembled.scrub_file.clone().keep(node.clone()));
        tasks.spawn("membership file", follow(node.clone(), path.to_owned()));
        tasks.spawn("witness file", persist_high_water_marks(node.clone(), directory.witness()));
        // A read error can be ignored: the node wouldn't have started if `addresses.toml` were unreadable.
        let (pending, pending_addresses) = watch::channel(address_file::read(path).unwrap_or_default());
        tasks.spawn_finite(
            "own address",
            address_file::spread(AddressReporter {
                path: path.to_owned(),
                node: node.clone(),
                ourselves: (file.node, file.incarnation),
                transport: Arc::downgrade(transport),
                pending,
            }),
        );
        tasks.spawn(
            "lost keys",
            revoked_keys::follow(node.clone(), Arc::downgrade(quic), directory.lost_keys(), refused_keys.clone()),
        );
        tasks.spawn(
            "certificate",
            shown_certificate::keep(path.to_owned(), renew_from, Arc::downgrade(quic), directory.credentials.clone()),
        );
        tasks.spawn_finite("promotion", unfinished_data_dir::become_voter(node.clone(), file.node, path.to_owned()));
        Self {
            assembled,
            service,
            tasks,
            http: None,
            http_drain: ConnectionDrain::default(),
            swarm: None,
            directory,
            pending_addresses,
        }
    }

    /// Watches for members of an earlier cluster with the same secret, if this node took part in the bootstrap.
    pub(crate) fn guard_against_second_cluster(&mut self) {
        let AssembledNode { node, highest_peer, .. } = &self.assembled;
        let file = &self.directory.identity;
        if file.joined.is_none() {
            let guard = second_cluster::guard(node.clone(), file.genesis(), highest_peer.clone());
            self.tasks.spawn_finite("second cluster", guard);
        }
    }

    /// Starts serving native clients.
    pub(crate) fn serve_clients(&mut self, clients: ClientListener) {
        let answerer = inquiry::responder(&self.directory, &self.assembled.node, self.pending_addresses.clone());
        self.tasks.spawn("native service", self.service.clone().run_with(clients, answerer));
    }

    /// Starts a task that scans the catalog for damage now, and again after each `period`.
    pub(crate) fn scan_catalog(&mut self, period: Option<Duration>) {
        if let Some(period) = period.filter(|_| self.assembled.catalog_health.is_some()) {
            self.tasks.spawn("catalog scan", scan(Arc::clone(&self.assembled.table), period));
        }
    }

    /// Serves until all receivers of `has_stopped` are dropped, or the node has to stop. Closes the stores once the
    /// node has stopped and all receivers are dropped.
    pub(crate) async fn run(
        mut self,
        has_stopped: watch::Sender<bool>,
        shutdown_delay: Duration,
        drain_timeout: Duration,
    ) -> Result<(), ServerError> {
        // The graceful shutdown: wait until it is requested, and then drain the running requests. `serve` polls this
        // future while it watches for failures, so a failure cuts the drain short.
        let drained = async {
            has_stopped.closed().await;
            self.assembled.node.announce_shutdown();
            if !shutdown_delay.is_zero() {
                // Keep serving for a while, because load balancers keep sending requests until they have seen `/ready`
                // fail.
                info!(delay = ?shutdown_delay, "delaying_shutdown");
                sleep(shutdown_delay).await;
            }
            self.drain(drain_timeout).await;
        };
        let ended = self.serve(drained).await;
        if let Err(error) = &ended {
            rollback_verdict::keep(&self.directory.rollback_verdict(), error.causes());
        }
        self.tasks.shutdown().await;
        if let Some(http) = self.http.take() {
            http.stop().await;
        }
        // Stop the swarm only after the last client request has ended, so that no request finds the node without its
        // swarm.
        if let Some(swarm) = self.swarm.take() {
            swarm.stop().await;
        }
        tokio::join!(
            self.assembled.transport.close(),
            self.assembled.quic.close(),
            self.assembled.default_opener.stop()
        );
        let checkpoint = self.assembled.node.scrub_checkpoint();
        let _disk_hangs = timeout(CHECKPOINT_TIMEOUT, self.assembled.scrub_file.write(checkpoint)).await;
        has_stopped.send_replace(true);
        has_stopped.closed().await;
        self.close_stores().await;
        ended
    }

    /// Lets the clients' running requests finish, while the node remains a full member.
    async fn drain(&self, time_max: Duration) {
        info!(timeout = ?time_max, "draining");
        let begun = Instant::now();
        self.http_drain.run(time_max).await;
        // Drain native clients last. They can fail over between any two requests, but are served as long as possible in
        // case no other member is up.
        if !self.service.drain(time_max.saturating_sub(begun.elapsed()).max(LAST_RESPONSES_TIMEOUT)).await {
            warn!("native_requests_cut_off");
        }
    }

    async fn serve(&self, drained: impl Future<Output = ()>) -> Result<(), ServerError> {
        let AssembledNode { node, policy, quic, catalog_health, .. } = &self.assembled;
        let id = self.directory.identity.node;
        let damaged = async {
            rebuild_is_due(node, catalog_health.as_ref()?).await;
            Some(CatalogDamage::Found)
        };
        let explained = |error: ServerError| match catalog_health {
            Some(health) if health.is_damaged() => {
                demand_rebuild(health);
                error.kind().because(error.into_anyhow().context(CatalogDamage::Found))
            }
            Some(_) | None => error,
        };
        let ended = tokio::select! {
            biased;
            Some(index) = follow_members(node, id, policy) => Err(ErrorKind::Removed.because(Removed::ByEntry { node: id, index })),
            why = policy.exit_reason(node.roles()) => Err(ended_by_others(id, why)),
            failed = quic.failed() => Err(ErrorKind::Network.because(failed)),
            reason = node.stopped() => return report(reason).map_err(explained),
            () = drained => Ok(()),
            gone = self.assembled.file_watch.store_is_gone(node) => Err(gone),
            Some(damage) = damaged => Err(ErrorKind::CatalogDamaged.because(damage)),
        };
        info!(node = id.0, "stopping");
        if ended.is_ok() {
            node.save_to_bucket(LAST_POINT_TIMEOUT).await;
        }
        // Respond to the pending requests before the node stops; from here on, clients ask other members.
        tokio::join!(self.service.finish(LAST_RESPONSES_TIMEOUT), node.finish(LAST_RESPONSES_TIMEOUT));
        let _late = tokio::join!(timeout(RESPONSES_ARRIVE_TIMEOUT, quic.responses_arrived()), sleep(FLUSH_DELAY));
        match timeout(STOP_TIMEOUT, node.shutdown()).await {
            Ok(reason) => report(reason).map_err(explained).and(ended),
            Err(_) => {
                Err(ErrorKind::Failed.because(anyhow!("the node did not stop within {STOP_TIMEOUT:?} and is aborted")))
            }
        }
    }

    /// Waits until no other handle to the stores remains, closes them, and then unlocks the data directory. Stops
    /// waiting after `CLOSE_TIMEOUT`.
    async fn close_stores(self) {
        let Self { assembled: AssembledNode { node, blocks, table, .. }, service, directory, .. } = self;
        drop((node, service));
        let closing = tokio::spawn(async move {
            while Arc::strong_count(&blocks) > 1 || Arc::strong_count(&table) > 1 {
                sleep(USERS_LOOK_INTERVAL).await;
            }
            // Drop the stores on a blocking thread, because dropping a store waits for its threads to exit.
            spawn_blocking(move || drop((blocks, table, directory))).await
        });
        if timeout(CLOSE_TIMEOUT, closing).await.is_err() {
            warn!(advice = "a clone of the node handle is still in use, or a disk hangs", "stores_still_open");
        }
    }
}

/// Writes the high-water marks that `node` has seen to `path`. Never returns.
async fn persist_high_water_marks(node: Node, path: PathBuf) {
    let write = |bytes: Vec<u8>| {
        let path = path.clone();
        async move {
            match spawn_blocking(move || durable_file::replace(&path, &bytes)).await {
                Ok(written) => written,
                // The write was cancelled because the runtime is shutting down. Wait until this task is dropped too.
                Err(_) => pending().await,
            }
        }
    };
    keep_marks(|| node.witness(), write).await;
}

fn ended_by_others(node: NodeId, why: ExitReason) -> ServerError {
    match why {
        ExitReason::Removed { by } => ErrorKind::Removed.because(Removed::AsPeerSays { node, by }),
        ExitReason::PerhapsRemoved { by } => ErrorKind::Failed.because(anyhow!(
            "node {by} says that node {node} was removed from the cluster, and node {node} has heard no leader for 15 seconds. \
             If `blockraft recover` was run by mistake while a majority was alive, see `blockraft recover --help`. Before you \
             delete its data directory, check that `blockraft members list` no longer names the node and that the \
             cluster has your data"
        )),
        ExitReason::Superseded { by } => refused_as_copy(node, by),
    }
}

/// Passes each new membership to the transport. Returns the log index of the committed entry that removes this node.
///
/// Returns `None` if the node stops first.
async fn follow_members(node: &Node, ourselves: NodeId, policy: &KnownMembers) -> Option<LogIndex> {
    let mut memberships = node.memberships();
    loop {
        let in_force = memberships.borrow_and_update().clone();
        policy.learn(&in_force);
        if in_force.membership_status == MembershipStatus::Committed && in_force.membership.is_removed(ourselves) {
            return Some(in_force.index);
        }
        memberships.changed().await.ok()?;
    }
}

fn report(reason: StopReason) -> Result<(), ServerError> {
    match reason {
        StopReason::Shutdown => Ok(()),
        reason => Err(ErrorKind::Failed.because(anyhow::Error::new(reason).context("the node stopped unexpectedly"))),
    }
}

/// The maximum time that a stopping node waits for all writes to be saved to the bucket.
const LAST_POINT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a stopping node waits for the responses to pending requests.
const LAST_RESPONSES_TIMEOUT: Duration = Duration::from_secs(1);

/// The time allowed for responses to other nodes to leave QUIC's buffers.
const FLUSH_DELAY: Duration = Duration::from_millis(50);

/// How long the last responses may take to arrive at clients. A client that died while a response was on its way delays
/// a stop by this time.
const RESPONSES_ARRIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a stop may take. Acknowledged writes don't depend on a clean stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a shutdown waits until the stores are closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum time that a shutdown waits for the scrub checkpoint to be saved.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);

const USERS_LOOK_INTERVAL: Duration = Duration::from_millis(20);
