//! The task that owns libp2p's swarm: listeners, dials and connections.

#![expect(
    unreachable_code,
    reason = "libp2p's derive macro wraps the events of the limits, whose type is `Infallible`"
)]

use core::cmp::Reverse;
use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::HashMap;
use std::sync::Arc;

use futures::StreamExt;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::identity::Keypair;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionId, DialError, NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, connection_limits, identify, ping};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::interval;

use crate::address::socket_of;
use crate::bitswap::connection_slots::{INCOMING_MAX, surplus};
use crate::bitswap::exchange::BitswapExchange;
use crate::bitswap::peer::BitswapPeer;
use crate::bitswap::protocol::Bitswap;
use crate::counters::SwarmCounters;
use crate::dht::streams::DhtStreams;
use crate::dht::table::RoutingTable;
use crate::dial_failure::reason;
use crate::plan::ValidatedSwarmSettings;
use crate::tasks::SwarmTasks;

/// A handle to the task that runs the libp2p swarm.
#[derive(Clone, Debug)]
pub(crate) struct SwarmHost {
    pub(crate) id: PeerId,
    pub(crate) exchange: Arc<BitswapExchange>,
    /// Limits the concurrent lookups of peer addresses.
    pub(crate) peer_lookups: Arc<Semaphore>,
    /// Limits the number of DHT requests that keep running in the background after their caller has stopped waiting.
    pub(crate) unawaited: Arc<Semaphore>,
    pub(crate) table: Arc<Mutex<RoutingTable>>,
    /// Opens DHT streams; `None` if the DHT is disabled.
    pub(crate) streams: Option<DhtStreams>,
    pub(crate) tasks: SwarmTasks,
    commands: mpsc::Sender<HostCommand>,
}

type HostCommand = Box<dyn FnOnce(&mut SwarmEventLoop) + Send>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DialPurpose {
    Blocks,
    Dht,
}

pub(crate) struct SwarmEventLoop {
    pub(crate) swarm: Swarm<Behaviours>,
    plan: ValidatedSwarmSettings,
    counters: Arc<SwarmCounters>,
    commands: mpsc::Receiver<HostCommand>,
    dials: HashMap<PeerId, Vec<PendingDial>>,
    table: Arc<Mutex<RoutingTable>>,
}

struct PendingDial {
    id: ConnectionId,
    addresses: Vec<Multiaddr>,
    waiting: Vec<DialWaiter>,
}

type DialWaiter = oneshot::Sender<Result<(), String>>;

/// The swarm's libp2p behaviours. `limits` must be the first field, so that no other behaviour sees a refused
/// connection.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviours {
    limits: connection_limits::Behaviour,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
    dht: Toggle<DhtStreams>,
    bitswap: Bitswap,
}

impl SwarmHost {
    /// Runs `act` on the swarm's event loop, and returns its result; `None` if the swarm has stopped.
    pub(crate) async fn with<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut SwarmEventLoop) -> T + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        self.commands.send(Box::new(|driver| drop(done.send(act(driver))))).await.ok()?;
        result.await.ok()
    }

    /// Returns the connected peer, dialling it first if necessary. The error is a short phrase for a fetch's failure
    /// report.
    pub(crate) async fn dial(&self, peer: PeerId, addresses: Vec<Multiaddr>) -> Result<Arc<BitswapPeer>, String> {
        self.dial_for(DialPurpose::Blocks, peer, addresses).await
    }

    pub(crate) async fn dial_for(
        &self,
        purpose: DialPurpose,
        peer: PeerId,
        addresses: Vec<Multiaddr>,
    ) -> Result<Arc<BitswapPeer>, String> {
        if let Some(connected) = self.exchange.peer(peer) {
            return Ok(connected);
        }
        let (done, dialled) = oneshot::channel();
        self.with(move |driver| driver.dial(purpose, peer, addresses, done)).await;
        let dialled = dialled.await.unwrap_or_else(|_| Err("the node is stopping".to_owned()));
        self.exchange.peer(peer).ok_or_else(|| dialled.err().unwrap_or_else(|| "closed the connection".to_owned()))
    }
}

impl SwarmEventLoop {
    pub(crate) fn new(
        key: &Keypair,
        transport: Boxed<(PeerId, StreamMuxerBox)>,
        plan: ValidatedSwarmSettings,
        exchange: Arc<BitswapExchange>,
        counters: Arc<SwarmCounters>,
        tasks: SwarmTasks,
    ) -> (Self, SwarmHost) {
        let id = key.public().to_peer_id();
        let mut limits = connection_limits::Behaviour::new(limits());
        plan.peers.iter().for_each(|named| limits.bypass_peer_id(&named.peer));
        let identify = identify::Config::new("ipfs/0.1.0".to_owned(), key.public())
            .with_agent_version(AGENT.to_owned())
            .with_hide_listen_addrs(true);
        let streams = plan.dht.clone().map(DhtStreams::new);
        let table = Arc::new(Mutex::new(RoutingTable::new(id)));
        let behaviours = Behaviours {
            limits,
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::default(),
            dht: streams.clone().into(),
            bitswap: Bitswap(Arc::clone(&exchange)),
        };
        let config = libp2p::swarm::Config::with_tokio_executor()
            .with_idle_connection_timeout(IDLE_TIME_MAX)
            .with_max_negotiating_inbound_streams(NEGOTIATIONS_MAX);
        let swarm = Swarm::new(transport, behaviours, id, config);
        let (sender, commands) = mpsc::channel(COMMANDS_MAX);
        let mut driver = Self { swarm, plan, counters, commands, dials: HashMap::new(), table: Arc::clone(&table) };
        for address in driver.plan.addresses.iter().chain(&driver.plan.gateway_addresses) {
            driver.swarm.add_external_address(address.clone());
        }
        driver.tell_addresses();
        let [peer_lookups, unawaited] = [PEER_LOOKUPS_MAX, UNAWAITED_MAX].map(Semaphore::new).map(Arc::new);
        (driver, SwarmHost { id, exchange, peer_lookups, unawaited, table, streams, tasks, commands: sender })
    }

    /// Opens the listening sockets, and waits until each has reported an address.
    pub(crate) async fn listen(&mut self) -> Result<(), String> {
        for address in self.plan.listen.clone() {
            let failed = |error: &dyn core::fmt::Display| format!("swarm_listen: listening at {address}: {error}");
            // Check with a plain bind that the port is free. libp2p enables port reuse, so a second node on the same
            // port would silently get half of the connections.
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
            // Wait for the listener's first address, but ignore a timeout: the machine may not have an address of this
            // IP version yet.
            let _none_yet = tokio::time::timeout(ADDRESS_TIMEOUT, first_address).await;
        }
        Ok(())
    }

    pub(crate) async fn run(mut self) {
        let mut maintenance = interval(MAINTENANCE_PERIOD);
        loop {
            tokio::select! {
                event = self.swarm.select_next_some() => self.take(event),
                Some(command) = self.commands.recv() => command(&mut self),
                _ = maintenance.tick() => self.run_maintenance(),
            }
        }
    }

    /// Dials `peer`, and reports the result to `done`. Reuses a running dial only if it covers all of `addresses` or
    /// the peer's dial limit is reached, so that an unresponsive address doesn't delay the others.
    fn dial(&mut self, purpose: DialPurpose, peer: PeerId, addresses: Vec<Multiaddr>, done: DialWaiter) {
        if purpose == DialPurpose::Blocks && self.swarm.network_info().num_peers() + self.dials.len() < BYPASS_BELOW {
            self.swarm.behaviour_mut().limits.bypass_peer_id(&peer);
        }
        let dials = self.dials.entry(peer).or_default();
        let is_full = dials.len() >= DIALS_MAX;
        let covers =
            |dial: &&mut PendingDial| is_full || addresses.iter().all(|address| dial.addresses.contains(address));
        if let Some(running) = dials.iter_mut().find(covers) {
            return running.waiting.push(done);
        }
        let options = DialOpts::peer_id(peer).addresses(addresses.clone()).extend_addresses_through_behaviour();
        let options = options.condition(PeerCondition::Disconnected).build();
        let id = options.connection_id();
        dials.push(PendingDial { id, addresses, waiting: vec![done] });
        match self.swarm.dial(options) {
            Ok(()) => {}
            Err(DialError::DialPeerConditionFalse(_)) => self.dialled(peer, id, &Ok(())),
            Err(error) => self.dialled(peer, id, &Err(reason(&error))),
        }
    }

    fn take(&mut self, event: SwarmEvent<BehavioursEvent>) {
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, .. } => {
                self.dialled(peer_id, connection_id, &Ok(()));
            }
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), connection_id, error } => {
                self.dialled(peer, connection_id, &Err(reason(&error)));
            }
            SwarmEvent::NewListenAddr { address, .. } => {
                // Advertise a listen address only if it is public or in `swarm_allow`, so that other private addresses
                // stay out of the DHT.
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
            SwarmEvent::Behaviour(BehavioursEvent::Ping(ping::Event { connection, result: Err(failure), peer })) => {
                let peer = self.swarm.behaviour().bitswap.0.peer(peer);
                if peer.is_some_and(|peer| peer.has_lost(connection, &failure)) {
                    self.swarm.close_connection(connection);
                }
            }
            _ => {}
        }
    }

    /// A new connection completes all pending dials of its peer, but a failure completes only its own dial.
    fn dialled(&mut self, peer: PeerId, id: ConnectionId, result: &Result<(), String>) {
        let dials = self.dials.entry(peer).or_default();
        let ended = dials.extract_if(.., |dial| result.is_ok() || dial.id == id);
        ended.flat_map(|dial| dial.waiting).for_each(|done| drop(done.send(result.clone())));
        if dials.is_empty() {
            self.dials.remove(&peer);
            if self.plan.peers.iter().all(|named| named.peer != peer) {
                self.swarm.behaviour_mut().limits.remove_peer_id(&peer);
            }
        }
    }

    fn tell_addresses(&self) {
        let mut addresses: Vec<String> = match self.plan.addresses.as_slice() {
            [] => self.swarm.listeners().map(ToString::to_string).collect(),
            named => named.iter().map(ToString::to_string).collect(),
        };
        addresses.sort();
        self.counters.change(|status| status.addresses = addresses);
    }

    /// Disconnects surplus and stalled peers, and updates the count of DHT peers in the status.
    fn run_maintenance(&mut self) {
        let peers = self.swarm.behaviour().bitswap.0.peers();
        let dht = self.swarm.behaviour().dht.as_ref();
        let dialled = dialled_surplus(&peers, |peer| dht.is_some_and(|dht| dht.has_stream(peer)));
        for idle in surplus(&peers).into_iter().chain(dialled) {
            let _is_gone_already = self.swarm.disconnect_peer_id(idle);
        }
        for peer in peers {
            if peer.is_stalled.load(Ordering::Relaxed) {
                let _is_gone_already = self.swarm.disconnect_peer_id(peer.id);
            }
        }
        let peers = self.table.lock().responsive().count() as u64;
        self.counters.change(|status| status.dht_peers = peers);
    }
}

/// Returns the outbound peers to disconnect so that new dials stay possible, the longest idle first. A peer's open
/// stream of wants keeps its connection alive, so the DHT servers contacted for announcements would otherwise use up
/// the connection limit.
pub(crate) fn dialled_surplus(peers: &[Arc<BitswapPeer>], is_asked: impl Fn(PeerId) -> bool) -> Vec<PeerId> {
    let mut dialled: Vec<_> = peers.iter().filter(|peer| !peer.is_inbound).collect();
    let Some(excess) = dialled.len().checked_sub(DIALLED_KEPT_MAX) else { return Vec::new() };
    dialled.retain(|peer| peer.idle_time() >= IDLE_TIME_MAX && !peer.is_kept() && !is_asked(peer.id));
    dialled.sort_by_cached_key(|peer| Reverse(peer.idle_time()));
    dialled.into_iter().take(excess).map(|peer| peer.id).collect()
}

fn limits() -> connection_limits::ConnectionLimits {
    connection_limits::ConnectionLimits::default()
        .with_max_established_incoming(Some(INCOMING_MAX))
        .with_max_pending_outgoing(Some(1_024))
        .with_max_established_outgoing(Some(1_024))
        .with_max_established_per_peer(Some(3))
}

const AGENT: &str = concat!("blockraft/", env!("CARGO_PKG_VERSION"));

/// The idle timeout for connections that neither Bitswap nor the DHT keeps open. It is short, because a sweep of the
/// public DHT contacts thousands of peers.
const IDLE_TIME_MAX: Duration = Duration::from_secs(5);

/// The number of outbound peers above which idle ones are disconnected. It is well below the limit on outgoing
/// connections.
const DIALLED_KEPT_MAX: usize = 640;

const ADDRESS_TIMEOUT: Duration = Duration::from_secs(1);

const MAINTENANCE_PERIOD: Duration = Duration::from_millis(500);

/// The maximum number of inbound streams that negotiate their protocol at once. Further streams wait in the muxer.
const NEGOTIATIONS_MAX: usize = 128;

/// While there are fewer peers and dials than this, the dials of fetches bypass the connection limits, which the DHT
/// may have used up.
const BYPASS_BELOW: usize = 2_048;

const PEER_LOOKUPS_MAX: usize = 32;

const COMMANDS_MAX: usize = 256;

/// The maximum number of concurrent dials to one peer. It equals the connection limit per peer, since all of the dials
/// may succeed.
const DIALS_MAX: usize = 3;

const UNAWAITED_MAX: usize = 1_024;
