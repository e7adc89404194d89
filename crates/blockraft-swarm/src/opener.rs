//! Builds a swarm from its settings.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_node::Node;
use blockraft_node::swarm::SwarmErrorKind::{Failed, Invalid};
use blockraft_node::swarm::{Swarm, SwarmConfig, SwarmError, SwarmOpener};
use libp2p::identity::Keypair;
use libp2p::{identify, ping};
use tokio::task::spawn_blocking;
use tracing::{info, warn};

use crate::announcer::DhtAnnouncer;
use crate::bitswap::exchange::BitswapExchange;
use crate::bitswap::protocol::PROTOCOL;
use crate::candidates::BlockSupplierCandidates;
use crate::counters::SwarmCounters;
use crate::dns::DnsResolver;
use crate::gateways::GatewayPool;
use crate::host::{SwarmEventLoop, SwarmHost};
use crate::names::keys::KeyStore;
use crate::names::publisher::NamePublisher;
use crate::names::replication::IpnsKeyReplication;
use crate::names::resolver::NameResolver;
use crate::names::routing::IpnsRecordRouting;
use crate::neighbours::{PeerCacheFile, keep_connected};
use crate::peer_list::PeerList;
use crate::plan::ValidatedSwarmSettings;
use crate::routers::DelegatedRouter;
use crate::running::Libp2pSwarm;
use crate::share::BlockSharingPolicy;
use crate::tasks::SwarmTasks;
use crate::transport::filtered;
use crate::transport::layers::ConnectionLayers;
use crate::web::WebClient;

/// Opens libp2p swarms, which listen on TCP and dial both TCP and WebSocket addresses.
///
/// When a swarm first needs HTTP, it installs ring as the process's default rustls crypto provider, unless a default is
/// already set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Libp2p;

#[async_trait]
impl SwarmOpener for Libp2p {
    fn check(&self, config: &SwarmConfig) -> Result<(), SwarmError> {
        ValidatedSwarmSettings::of(config).map(drop).map_err(|reason| Invalid.because(reason))
    }

    async fn open(&self, node: Node, config: SwarmConfig) -> Result<Arc<dyn Swarm>, SwarmError> {
        let running = assemble(BlockSharingPolicy::new(node.clone(), config.clone())).await?;
        let tasks = running.tasks.clone();
        let swarm: Arc<dyn Swarm> = Arc::new(running);
        let fetches = node.attach_swarm(&swarm, &config);
        let end = tasks.end.clone();
        let fetches = node.task_watch().endless("swarm fetches", fetches);
        tasks.spawn(async move {
            fetches.await;
            end.cancel();
        });
        let status = swarm.status();
        info!(id = status.id, addresses = status.addresses.join(" "), "joined_swarm");
        Ok(swarm)
    }
}

async fn assemble(share: BlockSharingPolicy) -> Result<Libp2pSwarm, SwarmError> {
    let BlockSharingPolicy { node, config, .. } = share.clone();
    let plan = ValidatedSwarmSettings::of(&config).map_err(|reason| Invalid.because(reason))?;
    let tasks = SwarmTasks::new();
    let counters = Arc::<SwarmCounters>::default();
    let _ends_tasks = tasks.end.clone().drop_guard();
    let dir = config.folder.clone();
    let server = config.dns_server;
    let files = spawn_blocking(move || {
        Ok::<_, SwarmError>((
            KeyStore::open(&dir)?,
            DnsResolver::new(server).map_err(|error| Failed.from_error(&error))?,
        ))
    });
    let ((keys, key), dns) = files.await.map_err(|error| Failed.from_error(&error))??;
    let host = start_host(&key, &plan, &dns, &share, &counters, &tasks).await?;
    let has_dht = plan.dht.is_some();
    let block_bytes_max = node.block_limits().block_bytes_max() as usize;
    let web = WebClient::new(plan.key.is_none().then(|| plan.filter.clone()), dns.clone());
    for (setting, urls) in [("swarm_gateways", &plan.gateways), ("swarm_routers", &plan.routers)] {
        web.check(urls).await.map_err(|reason| Failed.because(format!("{setting}: {reason}")))?;
    }
    let gateways = GatewayPool::new(&web, &plan.gateways, block_bytes_max, &host.exchange.inbox, &tasks);
    let routers = DelegatedRouter::all(&web, &plan.routers);
    let keys = Arc::new(keys);
    let replication = Arc::new(IpnsKeyReplication::new(node.clone(), Arc::clone(&keys), Arc::clone(&counters)));
    let publisher = NamePublisher {
        node: node.clone(),
        routings: IpnsRecordRouting::all(has_dht.then_some(&host), &routers),
        keys,
        replication: Arc::clone(&replication),
        counters: Arc::clone(&counters),
    };
    let watch = node.task_watch();
    tasks.spawn(watch.endless("swarm keys", replication.run(node.key_requests())));
    if !publisher.routings.is_empty() {
        tasks.spawn(watch.endless("swarm names", publisher.clone().run()));
    }
    if config.announce {
        let share = share.clone();
        let counters = Arc::clone(&counters);
        let network = plan.network();
        let has_public_dht = plan.has_public_dht();
        let announcer = DhtAnnouncer { host: host.clone(), share, counters, network, has_public_dht };
        tasks.spawn(watch.endless("swarm announcements", announcer.run()));
    }
    // Skip this node's own peer id, so that all members can use the same `swarm_peers` list.
    let peers: Vec<_> = plan.peers.iter().filter(|named| named.peer != host.id).cloned().collect();
    for named in &peers {
        tasks.spawn(watch.endless("swarm peer", keep_connected(host.clone(), Arc::clone(&counters), named.clone())));
    }
    let candidates = BlockSupplierCandidates::new(host.clone(), peers, gateways, routers, &plan);
    let resolver = Arc::new(NameResolver::new(&publisher, config.dnslink.then(|| dns.clone())));
    Ok(Libp2pSwarm { host, dns, share, counters, candidates, publisher, resolver, tasks, _ends_tasks })
}

async fn start_host(
    key: &Keypair,
    plan: &ValidatedSwarmSettings,
    dns: &DnsResolver,
    share: &BlockSharingPolicy,
    counters: &Arc<SwarmCounters>,
    tasks: &SwarmTasks,
) -> Result<SwarmHost, SwarmError> {
    for (setting, address) in &plan.skipped {
        warn!(setting, address, "skipped_swarm_address");
    }
    if let Some(key) = plan.key {
        info!(fingerprint = key.fingerprint(), "swarm_is_closed");
    }
    let layers = ConnectionLayers::new(key, plan.key).map_err(|error| Failed.from_error(&error))?;
    let transport = filtered(layers, plan.filter.clone(), dns.clone());
    let exchange = BitswapExchange::new(share.clone(), counters, tasks.clone());
    let (mut driver, host) =
        SwarmEventLoop::new(key, transport, plan.clone(), exchange, Arc::clone(counters), tasks.clone());
    counters.change(|status| {
        let protocols = [PROTOCOL, identify::PROTOCOL_NAME, identify::PUSH_PROTOCOL_NAME, ping::PROTOCOL_NAME];
        status.protocols = protocols.iter().map(ToString::to_string).collect();
        (status.id, status.public_key) = (host.id.to_string(), key.public().encode_protobuf());
    });
    driver.listen().await.map_err(|reason| Failed.because(reason))?;
    let watch = share.node.task_watch();
    if plan.dht.is_some() {
        let remembered = PeerCacheFile::new(&share.config.folder, plan);
        host.table.lock().seed(&[remembered.read(), plan.bootstrap.clone()].concat());
        tasks.spawn(watch.endless("swarm table", host.clone().stay_known()));
        tasks.spawn(watch.endless("swarm neighbours", remembered.keep(host.clone())));
    }
    for address in plan.bootstrap_lists.iter().cloned() {
        let list = PeerList { dns: dns.clone(), address };
        let table = Arc::clone(&host.table);
        let kept = list.follow(host.id, Arc::clone(counters), move |peer| {
            table.lock().seed(&[peer]);
            async {}
        });
        tasks.spawn(watch.endless("swarm bootstrap list", kept));
    }
    for address in plan.peer_lists.iter().cloned() {
        let list = PeerList { dns: dns.clone(), address };
        let host = host.clone();
        let counters = Arc::clone(counters);
        let kept = list.follow(host.id, Arc::clone(&counters), move |peer| {
            keep_connected(host.clone(), Arc::clone(&counters), peer)
        });
        tasks.spawn(watch.endless("swarm peer list", kept));
    }
    tasks.spawn(watch.endless("swarm", driver.run()));
    Ok(host)
}
