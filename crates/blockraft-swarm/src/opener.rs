//! The assembly of a swarm.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_node::Node;
use blockraft_node::swarm::SwarmErrorKind::{Failed, Invalid};
use blockraft_node::swarm::{Swarm, SwarmConfig, SwarmError, SwarmOpener};
use libp2p::identity::Keypair;
use libp2p::{identify, ping};
use tokio::task::spawn_blocking;
use tracing::info;

use crate::announcer::Announcer;
use crate::bitswap::exchange::Exchange;
use crate::bitswap::protocol::PROTOCOL;
use crate::counters::Counters;
use crate::dns::Dns;
use crate::gateways::Gateway;
use crate::host::{Driver, Host};
use crate::names::keys::Keys;
use crate::names::publisher::Publisher;
use crate::names::resolver::Resolver;
use crate::neighbours::{Remembered, add_peers, keep_connected};
use crate::plan::Plan;
use crate::running::Running;
use crate::share::Share;
use crate::source::Candidates;
use crate::tasks::Tasks;
use crate::transport::transport;

/// Opens swarms that speak libp2p over TCP.
///
/// With gateways in the settings, ring becomes the process's default provider of rustls, unless there is a default already.
#[derive(Clone, Copy, Debug, Default)]
pub struct Libp2p;

#[async_trait]
impl SwarmOpener for Libp2p {
    fn check(&self, config: &SwarmConfig) -> Result<(), SwarmError> {
        Plan::of(config).map(drop).map_err(|reason| Invalid.because(reason))
    }

    async fn open(&self, node: Node, config: SwarmConfig) -> Result<Arc<dyn Swarm>, SwarmError> {
        let running = assemble(Share::new(node.clone(), config.clone())).await?;
        let tasks = running.tasks.clone();
        let swarm: Arc<dyn Swarm> = Arc::new(running);
        let (fetches, end) = (node.attach_swarm(&swarm, &config), tasks.end.clone());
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

async fn assemble(share: Share) -> Result<Running, SwarmError> {
    let Share { node, config, .. } = share.clone();
    let plan = Plan::of(&config).map_err(|reason| Invalid.because(reason))?;
    let (tasks, counters) = (Tasks::new(), Arc::<Counters>::default());
    let _ends_tasks = tasks.end.clone().drop_guard();
    let (folder, server) = (config.folder.clone(), config.dns_server);
    let files = spawn_blocking(move || {
        Ok::<_, SwarmError>((Keys::open(&folder)?, Dns::new(server).map_err(|error| Failed.from_error(&error))?))
    });
    let ((keys, key), dns) = files.await.map_err(|error| Failed.from_error(&error))??;
    let host = start_host(&key, &plan, &dns, &share, &counters, &tasks).await?;
    let (has_dht, block_bytes_max) = (plan.dht.is_some(), node.block_limits().block_bytes_max() as usize);
    let gateways = Gateway::all(&plan.gateways, block_bytes_max, &host.exchange.inbox.blocks_room);
    let gateways =
        gateways.map_err(|error| Failed.because(format!("swarm_gateways: {}", Failed.from_error(&error))))?;
    let publisher = Publisher {
        node: node.clone(),
        host: host.clone(),
        has_dht,
        keys: Arc::new(keys),
        counters: Arc::clone(&counters),
    };
    let watch = node.task_watch();
    if has_dht {
        tasks.spawn(watch.endless("swarm names", publisher.clone().run()));
    }
    if config.announce {
        let announcer = Announcer { host: host.clone(), share: share.clone(), counters: Arc::clone(&counters) };
        tasks.spawn(watch.endless("swarm announcements", announcer.run()));
    }
    // The same list may stand in the settings of all members.
    let peers: Vec<_> = plan.peers.into_iter().filter(|named| named.peer != host.id).collect();
    for named in &peers {
        tasks.spawn(watch.endless("swarm peer", keep_connected(host.clone(), Arc::clone(&counters), named.clone())));
    }
    let candidates = Candidates::new(host.clone(), peers, gateways, has_dht);
    let resolver = Arc::new(Resolver::new(node, has_dht.then(|| host.clone()), config.dnslink.then_some(dns)));
    Ok(Running { host, share, counters, candidates, publisher, resolver, tasks, _ends_tasks })
}

async fn start_host(
    key: &Keypair,
    plan: &Plan,
    dns: &Dns,
    share: &Share,
    counters: &Arc<Counters>,
    tasks: &Tasks,
) -> Result<Host, SwarmError> {
    let transport = transport(key, plan.filter.clone(), dns.clone()).map_err(|error| Failed.from_error(&error))?;
    let exchange = Exchange::new(share.clone(), counters, tasks.clone());
    let (mut driver, host) = Driver::new(key, transport, plan.clone(), exchange, Arc::clone(counters));
    counters.change(|status| {
        let protocols = [PROTOCOL, identify::PROTOCOL_NAME, identify::PUSH_PROTOCOL_NAME, ping::PROTOCOL_NAME];
        status.protocols = protocols.iter().map(ToString::to_string).collect();
        (status.id, status.public_key) = (host.id.to_string(), key.public().encode_protobuf());
    });
    driver.listen().await.map_err(|reason| Failed.because(reason))?;
    let watch = share.node.task_watch();
    if let Some(kademlia) = driver.kademlia() {
        let remembered = Remembered::new(&share.config.folder, plan);
        add_peers(kademlia, &plan.bootstrap);
        add_peers(kademlia, &remembered.read());
        tasks.spawn(watch.endless("swarm neighbours", remembered.keep(host.clone(), plan.bootstrap.clone())));
    }
    tasks.spawn(watch.endless("swarm", driver.run()));
    Ok(host)
}
