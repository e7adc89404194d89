//! Runs a node until a signal, a failure or the node's removal ends it.

use core::convert::Infallible;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Instant;

use anyhow::{Context, anyhow, bail};
use blockraft_blocks::known_answers;
use blockraft_blocks_segment::{Options as SegmentOptions, Recovered, SegmentStore};
use blockraft_catalog::table::Table;
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_log::LogState;
use blockraft_log_rocksdb::{OpenError, RocksLog, RocksLogConfig};
use blockraft_node::lost_tail::LostTailError;
use blockraft_node::{
    Identity, Node, NodeConfig, Origin, Parts, Standing, StartError, StopReason, WIRE_VERSIONS, lost_tail,
};
use blockraft_service::{About, Service};
use blockraft_transport::Transport;
use blockraft_transport_quic::{KeyFingerprint, QuicConfig, QuicLimits, QuicTransport};
use blockraft_types::{BootNonce, ClusterId, LogIndex, NodeId};
use rand::random;
use thiserror::Error;
use tokio::runtime::{Builder, Handle, RuntimeFlavor};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::data_dir::{DataDir, DataDirError};
use crate::http_threads::HttpThreads;
use crate::init::{self, InitOptions, lone_data_dir};
use crate::members::{Disowned, KnownMembers};
use crate::open_files::OpenFiles;
use crate::settings::{INLINE_BYTES_MAX, Settings};
use crate::upgrade;
use crate::whereabouts::{Newcomer, Whereabouts};
use crate::{http_server, lost_keys, recover, rollback_verdict, shown_certificate, whereabouts, witness_file};

/// The options of `serve`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServeOptions {
    /// The node's data directory, or the folder that was formed around the data directory of a lone node.
    pub data_dir: PathBuf,
    /// What to do without a data directory.
    pub missing: WhenMissing,
    /// The configuration file; by default the data directory's own, if present.
    pub config: Option<PathBuf>,
    /// The listen address, instead of the configured one.
    pub listen: Option<SocketAddr>,
    /// The longest block accepted from clients, in bytes, instead of the configured limit.
    pub block_bytes_max: Option<u64>,
}

/// What to do when the data directory doesn't exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenMissing {
    /// Refuse to start: a member that lost its directory must not come back under its old id.
    Refuse,
    /// Form a cluster of one node. Only for a user who named no directory or asked for a new node: a lone node has no
    /// votes that other members rely on.
    FormLoneNode,
}

/// A node that has started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serving {
    /// The cluster id.
    pub cluster: ClusterId,
    /// The node id.
    pub node: NodeId,
    /// The listen address, with the actual port if port 0 was requested.
    pub address: SocketAddr,
    /// The folder for clients, if one is beside the data directory.
    pub client_dir: Option<PathBuf>,
}

/// This node was removed from its cluster for ever, so starting the node again is useless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Removed {
    /// The node has applied the entry itself.
    #[error("node {node} was removed from the cluster by entry {index}, for ever; its data directory can be deleted")]
    ByEntry {
        /// The node.
        node: NodeId,
        /// The newest configuration that the node took part in.
        index: LogIndex,
    },
    /// The node missed its removal, but so many voters report it that the others are no majority.
    #[error(
        "node {node} was removed from the cluster, as node {by} says, for ever; before you delete its data directory, check \
         that `blockraft members list` no longer names the node and that the cluster has your data"
    )]
    AsPeerSays {
        /// The node.
        node: NodeId,
        /// A node reporting the removal.
        by: NodeId,
    },
}

/// Runs a node until SIGINT or SIGTERM, and calls `ready` once the node listens.
///
/// The first signal hands leadership over before the node stops, a second one ends the node at once. A signal before
/// the node listens ends the process with exit code 0.
///
/// # Errors
///
/// The node can't start, or had to stop for another reason; after a removal the error is [`Removed`].
pub async fn run(options: ServeOptions, ready: impl FnOnce(&Serving) + Send) -> Result<(), anyhow::Error> {
    let started = Instant::now();
    known_answers::check()?;
    let path = find_or_form(&options)?;
    let directory = DataDir::open(&path)?;
    let verdict = directory.rollback_verdict();
    if let Some(kept) = rollback_verdict::read(&verdict).with_context(|| format!("reading {}", verdict.display()))? {
        return Err(kept.into());
    }
    let served = serve_directory(&options, &path, &directory, started, ready).await;
    served.inspect_err(|ended| rollback_verdict::keep(&verdict, ended))
}

async fn serve_directory(
    options: &ServeOptions,
    path: &Path,
    directory: &DataDir,
    started: Instant,
    ready: impl FnOnce(&Serving) + Send,
) -> Result<(), anyhow::Error> {
    let (settings, beside) = match &options.config {
        Some(file) => Settings::read_all(file)?,
        None => Settings::read_all_if_present(&settings_file(&options.data_dir, &directory.settings()))?,
    };
    let settings = Settings {
        listen: options.listen.or(settings.listen),
        block_bytes_max: options.block_bytes_max.or(settings.block_bytes_max),
        ..settings
    };

    let (mut interrupt, mut terminate) = told_to_end()?;
    let opening = end_while_opening()?;
    let Assembled { node, service, desk, address, policy, transport, refused_keys } =
        assemble(directory, &settings, started).await?;
    node.set_collection_policy(beside.collection);
    node.set_inline_under_load(beside.inline_under_load);
    let (http, http_certificate) = if !beside.names_http && address == LONE_ADDRESS && is_lone(path) {
        (http_server::bind_by_default(&node, &beside).await?, None)
    } else {
        http_server::bind(&node, &beside).await?
    };
    let has_http = http.api_address().or(http.gateway_address()).is_some();
    let answering =
        has_http.then(|| HttpThreads::run(http.run())).transpose().context("starting the threads for HTTP")?;
    drop(opening);
    let identity = &directory.identity;
    let client_dir = path.parent().map(|parent| parent.join("client")).filter(|dir| dir.is_dir());
    info!(node = identity.node.0, cluster = %identity.cluster, %address, "serving");
    ready(&Serving { cluster: identity.cluster, node: identity.node, address, client_dir });

    let serving = tokio::spawn(service);
    let network = transport.clone();
    let deaf = network.upgrade().map(|transport| transport.failed()).context("a node has its transport")?;
    let certifying = http_certificate.map(|certificate| tokio::spawn(certificate.keep()));
    let upgrading = tokio::spawn(upgrade::finish(node.clone()));
    let keeping = tokio::spawn(witness_file::keep(node.clone(), directory.witness()));
    let newcomer = Newcomer {
        path: path.to_owned(),
        node: node.clone(),
        ourselves: (identity.node, identity.incarnation),
        transport: Weak::<QuicTransport>::clone(&transport),
    };
    let spreading = tokio::spawn(whereabouts::spread(newcomer));
    let refusing = lost_keys::follow(node.clone(), transport.clone(), directory.lost_keys(), refused_keys);
    let refusing = tokio::spawn(refusing);
    let renewing = tokio::spawn(shown_certificate::keep(
        path.to_owned(),
        beside.renew_from,
        transport,
        directory.credentials.clone(),
    ));
    let following = tokio::spawn(follow_members(node.clone(), identity.node, Arc::clone(&policy)));
    let mut ended_by: Option<anyhow::Error> = None;
    let told_to_stop = tokio::select! {
        Ok(Some(index)) = following => {
            ended_by = Some(Removed::ByEntry { node: identity.node, index }.into());
            true
        }
        why = policy.disowned(node.roles()) => {
            ended_by = Some(ended_by_others(identity.node, why));
            true
        }
        failed = deaf => {
            ended_by = Some(failed.into());
            true
        }
        _ = interrupt.recv() => true,
        _ = terminate.recv() => true,
        reason = node.stopped() => {
            report(&reason)?;
            false
        }
    };
    if told_to_stop {
        info!(node = identity.node.0, "stopping");
        let stop = async {
            // Answers the pending requests before the node stops; from here on, clients ask other members.
            tokio::join!(desk.finish(LAST_ANSWERS_TIMEOUT), node.finish(LAST_ANSWERS_TIMEOUT));
            let answers_arrive = async {
                if let Some(network) = network.upgrade() {
                    let _late = timeout(ANSWERS_ARRIVE_TIMEOUT, network.answers_arrived()).await;
                }
            };
            tokio::join!(answers_arrive, sleep(FRAMES_LEAVE));
            timeout(STOP_TIMEOUT, node.shutdown()).await
        };
        tokio::select! {
            stopped = stop => match stopped {
                Ok(reason) => report(&reason)?,
                Err(_) => bail!("the node did not stop within {STOP_TIMEOUT:?} and is ended as it is"),
            },
            _ = interrupt.recv() => warn!("a second signal; ending at once"),
            _ = terminate.recv() => warn!("a second signal; ending at once"),
        }
    }
    serving.abort();
    if let Some(answering) = answering {
        answering.stop().await;
    }
    if let Some(certifying) = certifying {
        certifying.abort();
    }
    upgrading.abort();
    keeping.abort();
    spreading.abort();
    refusing.abort();
    renewing.abort();
    ended_by.map_or(Ok(()), Err)
}

/// Listens for SIGINT and SIGTERM from now on.
fn told_to_end() -> Result<(Signal, Signal), anyhow::Error> {
    let interrupt = signal(SignalKind::interrupt()).context("listening for SIGINT")?;
    Ok((interrupt, signal(SignalKind::terminate()).context("listening for SIGTERM")?))
}

/// Ends the process at a signal while the stores are opened, until the returned sender is dropped.
///
/// Opening may take long, or hang in a disk, and the node has promised nothing yet. A separate thread watches for
/// signals, because opening blocks the node's runtime.
fn end_while_opening() -> Result<oneshot::Sender<Infallible>, anyhow::Error> {
    let runtime = Builder::new_current_thread().enable_io().build().context("listening for signals")?;
    let (mut interrupt, mut terminate) = {
        let _listens_there = runtime.enter();
        told_to_end()?
    };
    let (opening, opened) = oneshot::channel();
    let watch = async move {
        tokio::select! {
            _ = opened => return,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        info!("stopped_while_opening");
        signal_hook::low_level::exit(0);
    };
    thread::Builder::new()
        .name("opening".into())
        .spawn(move || runtime.block_on(watch))
        .context("watching for signals")?;
    Ok(opening)
}

fn ended_by_others(node: NodeId, why: Disowned) -> anyhow::Error {
    match why {
        Disowned::Removed { by } => Removed::AsPeerSays { node, by }.into(),
        Disowned::PerhapsRemoved { by } => anyhow!(
            "node {by} says that node {node} was removed from the cluster, and node {node} has heard no leader for 15 seconds. \
             If `blockraft recover` was run by mistake while a majority was alive, start node {node} again. Before you delete \
             its data directory, check that `blockraft members list` no longer names the node and that the cluster has your data"
        ),
        Disowned::Superseded { by } => anyhow!(
            "node {by} refuses node {node}: another process already runs as node {node}. One of the two data directories is a \
             copy of the other: delete the copy and never serve it"
        ),
    }
}

/// Whether a node couldn't start because its log is damaged, or has lost its tail without a quorum to restore it.
///
/// Only forced recovery helps then.
#[must_use]
pub fn is_irrecoverable(error: &anyhow::Error) -> bool {
    let is_damage = |cause: &OpenError| cause.is_damage();
    error.chain().any(|cause| {
        matches!(cause.downcast_ref(), Some(LostTailError::NoQuorum { .. }))
            || cause.downcast_ref().is_some_and(is_damage)
    })
}

/// Whether a node couldn't start because the named path is no data directory.
#[must_use]
pub fn is_missing(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(DataDirError::Missing { .. }))
}

/// Whether a node ended or didn't start because its data directory was rolled back.
///
/// The directory was restored from a copy, or the disk lost synced data. Only a new node can take the place of the old
/// one.
#[must_use]
pub fn is_rolled_back(error: &anyhow::Error) -> bool {
    rollback_verdict::is_in(error)
}

/// Tells the transport the members of each configuration, and returns the index of the entry that removed this node.
///
/// Returns `None` if the node stops before.
async fn follow_members(node: Node, ourselves: NodeId, policy: Arc<KnownMembers>) -> Option<LogIndex> {
    let mut memberships = node.memberships();
    loop {
        let in_force = memberships.borrow_and_update().clone();
        policy.learn(&in_force);
        if in_force.standing == Standing::Committed && in_force.membership.is_removed(ourselves) {
            return Some(in_force.index);
        }
        memberships.changed().await.ok()?;
    }
}

/// A node and its surroundings.
struct Assembled<S> {
    node: Node,
    service: S,
    /// A handle to the service.
    desk: Service,
    address: SocketAddr,
    policy: Arc<KnownMembers>,
    /// For presenting a new certificate while the node runs.
    transport: Weak<QuicTransport>,
    /// The keys that the data directory listed as lost.
    refused_keys: BTreeSet<KeyFingerprint>,
}

/// Assembles a node from the stores in the data directory.
async fn assemble(
    directory: &DataDir,
    settings: &Settings,
    started: Instant,
) -> Result<Assembled<impl Future<Output = ()> + Send + use<>>, anyhow::Error> {
    let file = &directory.identity;
    let boot = BootNonce(random());
    let identity = Identity { cluster: file.cluster, node: file.node, incarnation: file.incarnation, boot };
    let mut config = NodeConfig::new(identity, file.genesis());
    if file.joined.is_some() {
        config.origin = Origin::Joiner;
    }
    config.limits.inline_bytes_max = INLINE_BYTES_MAX;
    settings.apply(&mut config)?;
    config.witness = witness_file::read(&directory.witness());

    recover::put_in_place(directory)?;
    let open_files = OpenFiles::claim();
    let table_files = u32::try_from(open_files.database).unwrap_or(u32::MAX);
    let table = RocksTable::open_bounded(&directory.catalog(), &RocksTableOptions::default(), table_files)
        .context("opening the catalog")?;
    let table: Arc<dyn Table> = Arc::new(table);
    // `judge` runs before RocksDB changes any file of a log that has lost its tail: if the node refuses to start, the
    // files stay as evidence.
    let may_go_on = |_, left: &LogState| lost_tail::judge(&config, Arc::clone(&table), left);
    let log = RocksLog::open_bounded(directory.log(), RocksLogConfig::default(), open_files.database, may_go_on)
        .context("opening the log")?;
    let defaults = SegmentOptions::default();
    let reserve_bytes = settings.disk_reserve_bytes.unwrap_or(defaults.reserve_bytes);
    let segment_options = SegmentOptions { reserve_bytes, ..defaults };
    let blocks = SegmentStore::open_existing_bounded(directory.blocks(), segment_options, open_files.store())
        .context("opening the block store")?;
    warn_of_damage(blocks.recovered());

    let expected = file.itself().context("the node is among its members")?.address;
    let listen = settings.listen_for(expected);
    let is_anywhere = listen.ip().is_unspecified() || expected.ip().is_unspecified();
    let is_where_expected = listen.port() == expected.port() && (listen.ip() == expected.ip() || is_anywhere);
    if !is_where_expected {
        // Correct behind address translation; otherwise no member or client can find this node.
        warn!(%listen, %expected, "listening_elsewhere_than_members_and_clients_were_told");
    }
    let policy = Arc::new(KnownMembers::new(file.genesis()));
    let (transport, clients) = QuicTransport::bind(QuicConfig {
        listen,
        credentials: directory.credentials.clone(),
        cluster: file.cluster,
        node: file.node,
        incarnation: file.incarnation,
        boot,
        reset_key: directory.reset_key.clone(),
        wire_versions: WIRE_VERSIONS,
        policy: Arc::<KnownMembers>::clone(&policy),
        limits: QuicLimits::default(),
    })?;
    let refused_keys = lost_keys::read(&directory.lost_keys());
    transport.refuse_keys(refused_keys.clone());
    let transport = Arc::new(transport);
    let address = transport.local_address();
    let told = whereabouts::read(directory.path())?;
    // For a member with a host name, `node.toml` has only the port.
    let reached = file.members.iter().filter(|member| !member.address.ip().is_unspecified());
    let addresses: BTreeMap<NodeId, SocketAddr> = reached.map(|member| (member.node, member.address)).collect();
    let mut peers: Whereabouts = addresses.iter().map(|(node, address)| (*node, (*address).into())).collect();
    peers.extend(told);
    for (node, address) in peers.into_iter().filter(|(node, _)| *node != file.node) {
        transport.set_peer(node, Some(address));
    }

    let shown = Arc::downgrade(&transport);
    let parts = Parts { log: Box::new(log), transport, blocks: Arc::new(blocks), table };
    let node = match start_node(config, parts).await {
        Err(StartError::Removed { node, index }) => bail!(Removed::ByEntry { node, index }),
        started => started.context("starting the node")?,
    };
    policy.judge_starts_by(node.heard_starts());
    let about = About { release: env!("CARGO_PKG_VERSION").to_owned(), started, addresses };
    let desk = Service::new(node.clone(), about);
    let service = desk.clone().run(clients);
    Ok(Assembled { node, service, desk, address, policy, transport: shown, refused_keys })
}

/// Starts the node, with the form of the consensus loop that suits the runtime.
async fn start_node(config: NodeConfig, parts: Parts) -> Result<Node, StartError> {
    let runtime = Handle::current();
    let threads = runtime.metrics().num_workers();
    if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
        info!(threads, consensus = "task", "chose_threads");
        blockraft_node::start_with_loop_task(config, parts).await
    } else {
        info!(threads, consensus = "thread", "chose_threads");
        blockraft_node::start(config, parts).await
    }
}

/// Reports damage in the block store.
///
/// Reads and the log let other members repair damaged blocks; a lone node has no other members.
fn warn_of_damage(recovered: &Recovered) {
    let Recovered { damaged, gaps, lost_segments, .. } = recovered;
    for block in damaged.iter().take(DAMAGE_LINES_MAX) {
        warn!(block = %block.multihash, segment = block.segment, "block_damaged");
    }
    for gap in gaps.iter().take(DAMAGE_LINES_MAX) {
        warn!(segment = gap.segment, offset = gap.offset, bytes = gap.bytes, "segment_unreadable_in_part");
    }
    for segment in lost_segments.iter().take(DAMAGE_LINES_MAX) {
        warn!(segment, "segment_lost");
    }
    if !damaged.is_empty() || !gaps.is_empty() || !lost_segments.is_empty() {
        let (blocks, stretches, segments) = (damaged.len(), gaps.len(), lost_segments.len());
        warn!(blocks, stretches, segments, "block_store_damaged");
    }
}

/// The settings of the data directory, or those in the folder that was named, which holds a lone node's data directory.
fn settings_file(named: &Path, own: &Path) -> PathBuf {
    let beside = own.file_name().map(|name| named.join(name)).filter(|beside| !own.exists() && beside.exists());
    beside.unwrap_or_else(|| own.to_owned())
}

fn find_or_form(options: &ServeOptions) -> Result<PathBuf, anyhow::Error> {
    let ServeOptions { data_dir, missing, listen, config, .. } = options;
    if DataDir::exists(data_dir) {
        return Ok(data_dir.clone());
    }
    let lone = lone_data_dir(data_dir);
    if DataDir::exists(&lone) {
        let members = data_dir.join("node-2");
        if members.exists() {
            bail!("{} holds several members; name one with --data", data_dir.display());
        }
        return Ok(lone);
    }
    if *missing == WhenMissing::Refuse {
        // Opening the directory reports the missing file with a suitable message.
        return Ok(data_dir.clone());
    }
    // The clients of the new cluster are told this address, so the settings come first.
    let (settings, _) = match config {
        Some(file) => Settings::read_all(file)?,
        None => Default::default(),
    };
    let address = free_port(listen.or(settings.listen).unwrap_or(LONE_ADDRESS))?;
    init::run(InitOptions { dir: data_dir.clone(), addresses: vec![address] })
        .with_context(|| format!("forming a cluster of one node in {}", data_dir.display()))?;
    info!(dir = %data_dir.display(), "formed_lone_node");
    Ok(lone)
}

/// Whether the directory was formed for a lone node.
fn is_lone(path: &Path) -> bool {
    path.parent().is_some_and(|folder| lone_data_dir(folder) == path && !folder.join("node-2").exists())
}

/// Returns `address`, with a free port in place of port 0.
fn free_port(address: SocketAddr) -> Result<SocketAddr, anyhow::Error> {
    if address.port() != 0 {
        return Ok(address);
    }
    let socket = UdpSocket::bind(address).with_context(|| format!("finding a free port on {}", address.ip()))?;
    Ok(socket.local_addr()?)
}

fn report(reason: &StopReason) -> Result<(), anyhow::Error> {
    match reason {
        StopReason::Shutdown => Ok(()),
        reason => Err(anyhow::Error::new(reason.clone()).context("the node stopped on its own")),
    }
}

/// The default listen address of a lone node.
const LONE_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 4001);

/// How many damaged items of each kind are reported one by one.
const DAMAGE_LINES_MAX: usize = 100;

/// How long a stopping node waits for the answers to pending requests.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long answers to other nodes have to leave QUIC's buffers.
const FRAMES_LEAVE: Duration = Duration::from_millis(50);

/// How long the last answers may take to arrive at clients. A client that died while an answer was on its way delays a
/// stop by this time.
const ANSWERS_ARRIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a stop may take before the process ends anyway. Acknowledged writes don't depend on a clean stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
