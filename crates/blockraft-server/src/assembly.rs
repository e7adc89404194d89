//! Assembles a node from a data directory, its stores and a transport.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use blockraft_blocks::BlockStore;
use blockraft_catalog::{Catalog, Table};
use blockraft_driver::RaftConfig;
use blockraft_log::LogStore;
use blockraft_node::internal::{ConsensusLoopPlacement, start_with_fence};
use blockraft_node::{
    BucketOpener, Identity, Node, NodeConfig, Origin, Parts, StartError, TieringPolicy, WIRE_VERSIONS,
};
use blockraft_peers::guarded::AdmittedPeersTransport;
use blockraft_peers::known_members::{KnownMembers, membership_at_start};
use blockraft_peers::{RemovalFence, high_water_file};
use blockraft_table_rocksdb::DatabaseHealth;
use blockraft_transport::{IdentityRefusal, Peer, Transport};
use blockraft_transport_quic::{ClientListener, KeyFingerprint, QuicConfig, QuicLimits, QuicTransport};
use blockraft_types::{BootNonce, ChainDigest, LogIndex, Membership, NodeId};
use rand::random;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::address::NO_PEERS;
use crate::address_file::MemberAddresses;
use crate::bucket::opener::DefaultBucketOpener;
use crate::data_dir::DataDir;
use crate::error::{ErrorKind, Removed, ResultErrorKindExt, ServerError};
use crate::history::second_cluster::PeerIdRecordingPolicy;
use crate::parts::custom::{CustomNodeComponents, TransportContext};
use crate::parts::file_watch::FileWatch;
use crate::parts::stores::{OpenedStores, StoreLimits};
use crate::rebuild::watch::demand_rebuild;
use crate::rehearsal::{self, ReadOnlyBucketWrapper};
use crate::scrub_file::ScrubCheckpointFile;
use crate::settings::{INLINE_BYTES_MAX, Settings};
use crate::stored_fence::StoredRemovalFence;
use crate::{address_file, revoked_keys};

/// A started node, with the other parts that were opened for it.
pub(crate) struct AssembledNode {
    pub(crate) node: Node,
    pub(crate) policy: Arc<KnownMembers>,
    /// The highest id among the peers that have connected.
    pub(crate) highest_peer: watch::Receiver<NodeId>,
    /// The endpoint for native clients, and for members unless the transport is custom.
    pub(crate) quic: Arc<QuicTransport>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) table: Arc<dyn Table>,
    /// The addresses of the initial members in `node.toml`, except for members that have only a host name.
    pub(crate) addresses: BTreeMap<NodeId, SocketAddr>,
    /// The revoked keys that were listed in the data directory at startup.
    pub(crate) refused_keys: BTreeSet<KeyFingerprint>,
    pub(crate) scrub_file: ScrubCheckpointFile,
    pub(crate) file_watch: Arc<FileWatch>,
    /// The default bucket opener. It has no threads if the application supplies its own opener.
    pub(crate) default_opener: DefaultBucketOpener,
    pub(crate) catalog_health: Option<Arc<DatabaseHealth>>,
    pub(crate) is_rehearsal: bool,
}

/// Starts the node of a data directory. After an error, no part stays open.
pub(crate) async fn assemble(
    directory: &Arc<DataDir>,
    settings: &Settings,
    raft: Option<RaftConfig>,
    cold: TieringPolicy,
    cache_bytes: Option<u64>,
    default_opener: DefaultBucketOpener,
    custom: CustomNodeComponents,
) -> Result<(AssembledNode, ClientListener), ServerError> {
    let file = &directory.identity;
    let config = node_config(directory, settings, raft)?;
    let Identity { cluster, node, incarnation, boot } = config.identity;
    let stored_fence = StoredRemovalFence::read(directory).or_kind(ErrorKind::Storage)?;
    let limits = StoreLimits { reserve_bytes: settings.disk_reserve_bytes, local_bytes: cold.local_bytes, cache_bytes };
    let reserve_bytes = if custom.stores.blocks.is_some() { 0 } else { limits.reserve_or_default() };
    let mut opener: Arc<dyn BucketOpener> = custom.bucket_opener.unwrap_or_else(|| Arc::new(default_opener.clone()));
    let is_rehearsal = rehearsal::is_marked(directory).or_kind(ErrorKind::Storage)?;
    if is_rehearsal {
        warn!("serving_rehearsal");
        opener = Arc::new(ReadOnlyBucketWrapper(opener));
    }
    let OpenedStores { log, blocks, table, file_watch, record, damage, catalog_health } =
        OpenedStores::open(directory, custom.stores, &config, limits).await?;
    let (scrub_file, mut checkpoint) = ScrubCheckpointFile::open(directory.path());
    // Pass any damage that the block store reported to the scrubber. The node finds missing blocks by itself, but only
    // hashing finds corrupt bytes near the damage.
    checkpoint.note_report(damage.as_deref());
    if damage.is_some() {
        // Save the scrub checkpoint now: the store may not report the damage again, and this startup may still fail.
        scrub_file.write(checkpoint.clone()).await;
    }

    // Skip members that have a host name: for those, `node.toml` has only the port, with an unspecified IP address.
    let reached = file.members.iter().filter(|member| !member.address.ip().is_unspecified());
    let addresses: BTreeMap<NodeId, SocketAddr> = reached.map(|member| (member.node, member.address)).collect();
    let mut peers: MemberAddresses = addresses.iter().map(|(node, address)| (*node, (*address).into())).collect();
    peers.extend(address_file::read(directory.path()).or_kind(ErrorKind::Storage)?);
    let membership = stored_membership(&config, log.as_ref(), &table).unwrap_or_else(|| file.genesis());
    peers.retain(|peer, _| *peer != node && !membership.is_removed(*peer));

    let address =
        file.itself().context("the node is missing from its own member list").or_kind(ErrorKind::Storage)?.address;
    let policy = Arc::new(KnownMembers::new(membership));
    let observed = Arc::new(PeerIdRecordingPolicy::new(Arc::<KnownMembers>::clone(&policy)));
    let bound = QuicTransport::bind(QuicConfig {
        listen: listen_address(settings, address, is_rehearsal)?,
        credentials: directory.credentials.clone(),
        cluster,
        node,
        incarnation,
        boot,
        reset_key: directory.reset_key.clone(),
        wire_versions: if is_rehearsal || custom.transport.is_some() { NO_PEERS } else { WIRE_VERSIONS },
        policy: Arc::<PeerIdRecordingPolicy>::clone(&observed),
        limits: QuicLimits::default(),
    });
    let (quic, clients) = bound.or_kind(ErrorKind::Network)?;
    let refused_keys = revoked_keys::read(&directory.lost_keys());
    quic.refuse_keys(refused_keys.clone());
    let quic = Arc::new(quic);

    let mut transport: Arc<dyn Transport> = Arc::<QuicTransport>::clone(&quic);
    let starting = async {
        if let Some(open) = custom.transport.filter(|_| !is_rehearsal) {
            let peer = Peer { node, incarnation, boot };
            let credentials = directory.credentials.clone();
            let inner =
                open(TransportContext { cluster, peer, address, credentials }).await.or_kind(ErrorKind::Network)?;
            info!("opened_custom_transport");
            transport = Arc::new(AdmittedPeersTransport::new(
                inner,
                Arc::<PeerIdRecordingPolicy>::clone(&observed),
                WIRE_VERSIONS,
            ));
        }
        for (node, address) in peers {
            transport.set_peer(node, Some(address));
        }
        let parts =
            Parts { log, transport: Arc::clone(&transport), blocks: Arc::clone(&blocks), table: Arc::clone(&table) };
        let restore_fence = |fence: &Arc<RemovalFence>| {
            stored_fence.restore(fence);
            policy.report_removals_to(fence);
        };
        let started = tokio::select! {
            biased;
            // Abort the startup as soon as any member refuses this process as a clone of another node. A clone must not
            // join the cluster, not even through a member that hasn't refused it.
            by = policy.refused_as(IdentityRefusal::Superseded) => return Err(refused_as_copy(node, by)),
            started = start_node(config, parts, &restore_fence) => started,
        };
        let node = started.inspect_err(|_| {
            // If startup failed and the catalog is damaged, force its rebuild. A rebuild normally waits for the
            // cluster's permission, which a node that can't start will never get.
            catalog_health.iter().filter(|health| health.is_damaged()).for_each(|health| demand_rebuild(health));
        })?;
        // Set the tiered storage policy at once, because the bucket's background tasks have already started.
        node.set_cold_policy(cold);
        node.set_bucket_opener(opener);
        if let Some(Err(error)) = record.map(|record| record.mark_used(directory)) {
            node.shutdown().await;
            return Err(error);
        }
        Ok(node)
    };
    match starting.await {
        Ok(node) => {
            policy.set_clone_detector(node.heard_starts());
            node.resume_scrub(checkpoint);
            node.set_file_check(Arc::<FileWatch>::clone(&file_watch));
            node.check_free_space(reserve_bytes).await;
            Ok((
                AssembledNode {
                    node,
                    policy,
                    highest_peer: observed.highest_peer(),
                    quic,
                    transport,
                    blocks,
                    table,
                    addresses,
                    refused_keys,
                    scrub_file,
                    file_watch,
                    default_opener,
                    catalog_health,
                    is_rehearsal,
                },
                clients,
            ))
        }
        Err(error) => {
            drop(clients);
            tokio::join!(transport.close(), quic.close());
            Err(error)
        }
    }
}

fn node_config(directory: &DataDir, settings: &Settings, raft: Option<RaftConfig>) -> Result<NodeConfig, ServerError> {
    let file = &directory.identity;
    let identity =
        Identity { cluster: file.cluster, node: file.node, incarnation: file.incarnation, boot: BootNonce(random()) };
    let mut config = NodeConfig::new(identity, file.genesis());
    if file.joined.is_some() {
        config.origin = Origin::Joiner;
    }
    config.limits.inline_bytes_max = INLINE_BYTES_MAX;
    settings.apply_over(raft, &mut config).or_kind(ErrorKind::Configuration)?;
    config.witness = high_water_file::read(&directory.witness());
    Ok(config)
}

/// Reads the latest membership from the node's catalog and log. `None` if the node has never run, or if a store can't
/// be read; starting the node reports that error.
fn stored_membership(config: &NodeConfig, log: &dyn LogStore, table: &Arc<dyn Table>) -> Option<Membership> {
    let log = log.load(config.group).ok()??;
    let chain = ChainDigest::genesis(config.identity.cluster, config.group, &config.genesis);
    let catalog = Catalog::open(Arc::clone(table), config.group, chain).ok()?;
    let applied = catalog.membership().cloned().unwrap_or_else(|| (LogIndex::ZERO, config.genesis.clone()));
    Some(membership_at_start(config.identity.node, applied, log))
}

fn listen_address(settings: &Settings, expected: SocketAddr, is_rehearsal: bool) -> Result<SocketAddr, ServerError> {
    let listen = settings.listen_for(expected);
    let is_anywhere = listen.ip().is_unspecified() || expected.ip().is_unspecified();
    let is_where_expected = listen.port() == expected.port() && (listen.ip() == expected.ip() || is_anywhere);
    if !is_where_expected && is_rehearsal {
        return Err(ErrorKind::Configuration.because(anyhow!(
            "this rehearsal would listen on {listen}, but its clients connect to {expected}, where the real member may \
             run. Instead of setting `listen`, change its address in `--members`, or with `blockraft members relocate`"
        )));
    }
    if !is_where_expected {
        // Only warn: listening at another address than the advertised one is correct behind NAT. Without NAT, no member
        // or client can find this node.
        warn!(%listen, %expected, "listening_elsewhere_than_members_and_clients_were_told");
    }
    Ok(listen)
}

/// The error with which this process exits when member `by` refuses it because another process already runs as `node`.
pub(crate) fn refused_as_copy(node: NodeId, by: NodeId) -> ServerError {
    ErrorKind::Superseded.because(anyhow!(
        "node {by} refuses this process: another process already runs as node {node}, so this data directory is a copy. \
         Check that `blockraft status` reaches node {node}, then delete the copy and never serve it"
    ))
}

/// Starts the node. The consensus loop runs as a task on a single-threaded runtime, and on its own thread otherwise.
async fn start_node(
    config: NodeConfig,
    parts: Parts,
    restore_fence: &(dyn Fn(&Arc<RemovalFence>) + Sync),
) -> Result<Node, ServerError> {
    let runtime = Handle::current();
    let threads = runtime.metrics().num_workers();
    let consensus = if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
        info!(threads, consensus = "task", "chose_threads");
        ConsensusLoopPlacement::Task
    } else {
        info!(threads, consensus = "thread", "chose_threads");
        ConsensusLoopPlacement::Thread
    };
    match start_with_fence(config, parts, consensus, restore_fence).await {
        Err(StartError::Removed { node, index }) => Err(ErrorKind::Removed.because(Removed::ByEntry { node, index })),
        started => started.context("starting the node").or_kind(ErrorKind::Failed),
    }
}

#[cfg(test)]
mod tests;
