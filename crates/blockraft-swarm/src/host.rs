//! The task that owns libp2p's swarm: connections, and the queries of Kademlia.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::HashMap;
use std::sync::Arc;

use futures::StreamExt;
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::identity::Keypair;
use libp2p::kad::store::MemoryStore;
use libp2p::kad::{GetProvidersOk, QueryId, QueryResult};
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionId, DialError, NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm, connection_limits, identify, kad, ping};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::interval;

use crate::address::socket_of;
use crate::bitswap::exchange::Exchange;
use crate::bitswap::peer::Peer;
use crate::bitswap::protocol::Bitswap;
use crate::counters::Counters;
use crate::plan::Plan;
use crate::transport::{NOT_ALLOWED, NOT_RESOLVED};

/// A handle to the task.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) id: PeerId,
    pub(crate) exchange: Arc<Exchange>,
    /// Places for look-ups of addresses.
    pub(crate) peer_lookups: Arc<Semaphore>,
    orders: mpsc::Sender<Order>,
}

type Order = Box<dyn FnOnce(&mut Driver) + Send>;

pub(crate) type Kademlia = kad::Behaviour<MemoryStore>;

/// A result of a query.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) result: QueryResult,
    /// The peers that have answered so far.
    pub(crate) answers: u32,
    /// The providers in the result. Kademlia knows their addresses only while the query runs.
    pub(crate) providers: Vec<(PeerId, Vec<Multiaddr>)>,
}

pub(crate) struct Driver {
    pub(crate) swarm: Swarm<Behaviours>,
    plan: Plan,
    counters: Arc<Counters>,
    orders: mpsc::Receiver<Order>,
    dials: HashMap<PeerId, Vec<oneshot::Sender<Result<(), String>>>>,
    queries: HashMap<QueryId, mpsc::Sender<Step>>,
}

/// The limits come first, so that no other behaviour sees a refused connection.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviours {
    limits: connection_limits::Behaviour,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
    kademlia: Toggle<Kademlia>,
    bitswap: Bitswap,
}

impl Host {
    /// Runs `act` in the task; `None` after the swarm's end.
    pub(crate) async fn with<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        self.orders.send(Box::new(|driver| drop(done.send(act(driver))))).await.ok()?;
        result.await.ok()
    }

    /// The peer, dialled if necessary. The error is short, for a line of a fetch's report.
    pub(crate) async fn dial(&self, peer: PeerId, addresses: Vec<Multiaddr>) -> Result<Arc<Peer>, String> {
        if let Some(connected) = self.exchange.peer(peer) {
            return Ok(connected);
        }
        let (done, dialled) = oneshot::channel();
        self.with(move |driver| driver.dial(peer, addresses, done)).await;
        let dialled = dialled.await.unwrap_or_else(|_| Err("the node is stopping".to_owned()));
        self.exchange.peer(peer).ok_or_else(|| dialled.err().unwrap_or_else(|| "closed the connection".to_owned()))
    }

    /// The results of a query, which ends when the receiver is dropped. Without a DHT there are none.
    pub(crate) async fn query(
        &self,
        begin: impl FnOnce(&mut Kademlia) -> Option<QueryId> + Send + 'static,
    ) -> mpsc::Receiver<Step> {
        let (sender, steps) = mpsc::channel(STEPS_MAX);
        self.with(|driver| {
            let id = driver.kademlia().and_then(begin)?;
            driver.queries.insert(id, sender).map(drop)
        })
        .await;
        steps
    }
}

impl Driver {
    pub(crate) fn new(
        key: &Keypair,
        transport: Boxed<(PeerId, StreamMuxerBox)>,
        plan: Plan,
        exchange: Arc<Exchange>,
        counters: Arc<Counters>,
    ) -> (Self, Host) {
        let id = key.public().to_peer_id();
        let mut limits = connection_limits::Behaviour::new(limits());
        plan.peers.iter().for_each(|named| limits.bypass_peer_id(&named.peer));
        let identify = identify::Config::new("ipfs/0.1.0".to_owned(), key.public())
            .with_agent_version(AGENT.to_owned())
            .with_hide_listen_addrs(true);
        let behaviours = Behaviours {
            limits,
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::default(),
            kademlia: plan.dht.clone().map(|protocol| kademlia(id, protocol)).into(),
            bitswap: Bitswap(Arc::clone(&exchange)),
        };
        let config = libp2p::swarm::Config::with_tokio_executor()
            .with_idle_connection_timeout(IDLE_TIME_MAX)
            .with_max_negotiating_inbound_streams(NEGOTIATIONS_MAX);
        let (swarm, (sender, orders)) = (Swarm::new(transport, behaviours, id, config), mpsc::channel(ORDERS_MAX));
        let mut driver = Self { swarm, plan, counters, orders, dials: HashMap::new(), queries: HashMap::new() };
        for address in driver.plan.addresses.clone() {
            driver.swarm.add_external_address(address);
        }
        driver.tell_addresses();
        (driver, Host { id, exchange, peer_lookups: Arc::new(Semaphore::new(PEER_LOOKUPS_MAX)), orders: sender })
    }

    /// Opens the listening sockets, and waits until each has told an address.
    pub(crate) async fn listen(&mut self) -> Result<(), String> {
        for address in self.plan.listen.clone() {
            let failed = |error: &dyn core::fmt::Display| format!("swarm_listen: listening at {address}: {error}");
            // libp2p shares ports, so a second node on the port would silently get half of the connections.
            if let Some(socket) = socket_of(&address).filter(|socket| socket.port() != 0) {
                let twin = self.swarm.listeners().filter_map(socket_of).any(|own| own.port() == socket.port());
                if !twin {
                    std::net::TcpListener::bind(socket).map_err(|error| failed(&error))?;
                }
            }
            let listener = self.swarm.listen_on(address.clone()).map_err(|error| failed(&format!("{error:?}")))?;
            let first_address = async {
                loop {
                    let event = self.swarm.select_next_some().await;
                    let is_own =
                        matches!(event, SwarmEvent::NewListenAddr { listener_id, .. } if listener_id == listener);
                    self.take(event);
                    if is_own {
                        return;
                    }
                }
            };
            // A machine may have no address of this family yet.
            let _none_yet = tokio::time::timeout(ADDRESS_PATIENCE, first_address).await;
        }
        Ok(())
    }

    pub(crate) async fn run(mut self) {
        let mut chores = interval(CHORES_PERIOD);
        loop {
            tokio::select! {
                event = self.swarm.select_next_some() => self.take(event),
                Some(order) = self.orders.recv() => order(&mut self),
                _ = chores.tick() => self.do_chores(),
            }
        }
    }

    pub(crate) fn kademlia(&mut self) -> Option<&mut Kademlia> {
        self.swarm.behaviour_mut().kademlia.as_mut()
    }

    fn dial(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, done: oneshot::Sender<Result<(), String>>) {
        if self.swarm.network_info().num_peers() + self.dials.len() < BYPASS_BELOW {
            self.swarm.behaviour_mut().limits.bypass_peer_id(&peer);
        }
        self.dials.entry(peer).or_default().push(done);
        let options = DialOpts::peer_id(peer).addresses(addresses).extend_addresses_through_behaviour();
        match self.swarm.dial(options.condition(PeerCondition::DisconnectedAndNotDialing).build()) {
            _ if self.swarm.is_connected(&peer) => self.dialled(peer, &Ok(())),
            Ok(()) | Err(DialError::DialPeerConditionFalse(_)) => {}
            Err(error) => self.dialled(peer, &Err(reason(&error))),
        }
    }

    fn take(&mut self, event: SwarmEvent<BehavioursEvent>) {
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, .. } => self.dialled(peer_id, &Ok(())),
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), error, .. } => {
                self.dialled(peer, &Err(reason(&error)));
            }
            SwarmEvent::NewListenAddr { address, .. } => {
                // Private addresses stay out of the DHT.
                let is_allowed = socket_of(&address).is_some_and(|socket| self.plan.filter.allows(socket.ip()));
                if is_allowed && self.plan.addresses.is_empty() {
                    self.swarm.add_external_address(address);
                }
                self.tell_addresses();
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                if self.plan.addresses.is_empty() {
                    self.swarm.remove_external_address(&address);
                }
                self.tell_addresses();
            }
            SwarmEvent::Behaviour(BehavioursEvent::Ping(ping::Event {
                connection,
                result: Err(ping::Failure::Timeout),
                ..
            })) => drop(self.swarm.close_connection(connection)),
            SwarmEvent::Behaviour(BehavioursEvent::Kademlia(kad::Event::OutboundQueryProgressed {
                id,
                result,
                stats,
                step,
            })) => {
                let providers = self.providers_in(&result);
                if let Some(steps) = self.queries.get(&id) {
                    let _enough_results = steps.try_send(Step { result, answers: stats.num_successes(), providers });
                }
                if step.last {
                    self.queries.remove(&id);
                }
            }
            _ => {}
        }
    }

    fn dialled(&mut self, peer: PeerId, result: &Result<(), String>) {
        if self.plan.peers.iter().all(|named| named.peer != peer) {
            self.swarm.behaviour_mut().limits.remove_peer_id(&peer);
        }
        self.dials.remove(&peer).into_iter().flatten().for_each(|done| drop(done.send(result.clone())));
    }

    fn providers_in(&mut self, result: &QueryResult) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let (QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, .. })), Some(kademlia)) =
            (result, self.kademlia())
        else {
            return Vec::new();
        };
        let mut addresses = |peer| {
            let any = ConnectionId::new_unchecked(0);
            kademlia.handle_pending_outbound_connection(any, Some(peer), &[], Endpoint::Dialer).unwrap_or_default()
        };
        providers.iter().take(PROVIDERS_MAX).map(|peer| (*peer, addresses(*peer))).collect()
    }

    fn tell_addresses(&self) {
        let mut addresses: Vec<String> = match self.plan.addresses.as_slice() {
            [] => self.swarm.listeners().map(ToString::to_string).collect(),
            named => named.iter().map(ToString::to_string).collect(),
        };
        addresses.sort();
        self.counters.change(|status| status.addresses = addresses);
    }

    /// Disconnects stalled peers, ends the queries that nobody waits for, and counts the routing table.
    fn do_chores(&mut self) {
        for peer in self.swarm.behaviour().bitswap.0.peers() {
            if peer.is_stalled.load(Ordering::Relaxed) {
                let _is_gone_already = self.swarm.disconnect_peer_id(peer.id);
            }
        }
        let Some(kademlia) = self.swarm.behaviour_mut().kademlia.as_mut() else { return };
        for (id, _) in self.queries.extract_if(|_, steps| steps.is_closed()) {
            if let Some(mut query) = kademlia.query_mut(&id) {
                query.finish();
            }
        }
        let peers = kademlia.kbuckets().map(|bucket| bucket.num_entries() as u64).sum();
        self.counters.change(|status| status.dht_peers = peers);
    }
}

/// A client that stores nothing and repeats nothing: the catalog is the list of what to announce.
fn kademlia(id: PeerId, protocol: StreamProtocol) -> Kademlia {
    let mut config = kad::Config::new(protocol);
    config.set_replication_interval(None).set_publication_interval(None).set_provider_publication_interval(None);
    config.set_caching(kad::Caching::Disabled).set_max_packet_size(PACKET_BYTES_MAX);
    let mut kademlia = Kademlia::with_config(id, MemoryStore::new(id), config);
    // With an external address, Kademlia would become a server.
    kademlia.set_mode(Some(kad::Mode::Client));
    kademlia
}

fn limits() -> connection_limits::ConnectionLimits {
    connection_limits::ConnectionLimits::default()
        .with_max_pending_incoming(Some(64))
        .with_max_established_incoming(Some(256))
        .with_max_pending_outgoing(Some(1_024))
        .with_max_established_outgoing(Some(1_024))
        .with_max_established_per_peer(Some(3))
}

fn reason(error: &DialError) -> String {
    // The layers of the transport wrap their errors in types that tell no source.
    let has = |text| format!("{error:?}").contains(text);
    let reason = match error {
        DialError::LocalPeerId { .. } => "is this node",
        DialError::NoAddresses => "has no known TCP address",
        DialError::WrongPeerId { .. } => "another peer has its address",
        DialError::Denied { .. } => "this node has too many connections",
        _ if has("ConnectionRefused") => "refused the connection",
        _ if has("Timeout") => "didn't answer the dial",
        _ if has(NOT_ALLOWED) => NOT_ALLOWED,
        _ if has(NOT_RESOLVED) => NOT_RESOLVED,
        _ => "can't be reached over TCP with Noise and Yamux",
    };
    reason.to_owned()
}

const AGENT: &str = concat!("blockraft/", env!("CARGO_PKG_VERSION"));

/// Each look-up in the public DHT meets dozens of new peers. Bitswap keeps connections longer.
const IDLE_TIME_MAX: Duration = Duration::from_secs(5);

const ADDRESS_PATIENCE: Duration = Duration::from_secs(1);

const CHORES_PERIOD: Duration = Duration::from_millis(500);

/// Streams beyond this number wait in the muxer.
const NEGOTIATIONS_MAX: usize = 128;

/// With fewer peers and dials, the dials of fetches pass the limits, which the DHT may have used up.
const BYPASS_BELOW: usize = 2_048;

const PEER_LOOKUPS_MAX: usize = 32;

const ORDERS_MAX: usize = 256;

/// More than a query has results.
const STEPS_MAX: usize = 64;

/// The providers that are taken from one answer.
const PROVIDERS_MAX: usize = 20;

/// Kubo's answers have all addresses of 20 peers, and of the providers.
const PACKET_BYTES_MAX: usize = 256 << 10;
