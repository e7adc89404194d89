//! Connects the DHT to libp2p, with a connection handler that opens streams on request, and accepts none.

use core::convert::Infallible;
use core::task::{Context, Poll};
use core::time::Duration;
use std::collections::HashMap;
use std::sync::Arc;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::{DeniedUpgrade, ReadyUpgrade};
use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm, NetworkBehaviour,
    SubstreamProtocol, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, Stream, StreamProtocol};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

#[derive(Clone, Debug)]
pub(crate) struct DhtStreams {
    protocol: StreamProtocol,
    connections: Arc<Mutex<HashMap<PeerId, Vec<DhtConnection>>>>,
    /// Limits the number of connections that stay open without a stream.
    kept: Arc<Semaphore>,
}

#[derive(Clone, Debug)]
struct DhtConnection {
    requests: mpsc::Sender<OpenStreamRequest>,
    slots: Arc<Semaphore>,
}

pub(crate) struct DhtHandler {
    streams: DhtStreams,
    peer: PeerId,
    requests: mpsc::Receiver<OpenStreamRequest>,
    /// The permit for keeping this connection open, and when the last stream was opened.
    kept: Option<(OwnedSemaphorePermit, Instant)>,
}

/// A stream, and its permit from the connection's stream limit.
pub(crate) type OpenedStream = (Stream, OwnedSemaphorePermit);

type OpenStreamRequest = (oneshot::Sender<OpenedStream>, OwnedSemaphorePermit);

type Upgrade = ReadyUpgrade<StreamProtocol>;

impl DhtStreams {
    pub(crate) fn new(protocol: StreamProtocol) -> Self {
        Self { protocol, connections: Arc::default(), kept: Arc::new(Semaphore::new(KEPT_MAX)) }
    }

    /// Opens a stream on the newest connection to a peer.
    pub(crate) async fn open(&self, peer: PeerId) -> Option<OpenedStream> {
        let DhtConnection { requests, slots } = self.connections.lock().get(&peer)?.last()?.clone();
        let (request, opened) = oneshot::channel();
        requests.send((request, slots.acquire_owned().await.ok()?)).await.ok()?;
        opened.await.ok()
    }

    pub(crate) fn has_stream(&self, peer: PeerId) -> bool {
        let is_used = |connection: &DhtConnection| connection.slots.available_permits() < STREAMS_MAX;
        self.connections.lock().get(&peer).is_some_and(|connections| connections.iter().any(is_used))
    }

    fn handler(&self, peer: PeerId) -> DhtHandler {
        let (sender, requests) = mpsc::channel(STREAMS_MAX);
        let connection = DhtConnection { requests: sender, slots: Arc::new(Semaphore::new(STREAMS_MAX)) };
        self.connections.lock().entry(peer).or_default().push(connection);
        DhtHandler { streams: self.clone(), peer, requests, kept: None }
    }
}

impl NetworkBehaviour for DhtStreams {
    type ConnectionHandler = DhtHandler;
    type ToSwarm = Infallible;

    fn handle_established_inbound_connection(
        &mut self,
        _id: ConnectionId,
        peer: PeerId,
        _local: &Multiaddr,
        _remote: &Multiaddr,
    ) -> Result<DhtHandler, ConnectionDenied> {
        Ok(self.handler(peer))
    }

    fn handle_established_outbound_connection(
        &mut self,
        _id: ConnectionId,
        peer: PeerId,
        _remote: &Multiaddr,
        _role: Endpoint,
        _port: PortUse,
    ) -> Result<DhtHandler, ConnectionDenied> {
        Ok(self.handler(peer))
    }

    fn on_swarm_event(&mut self, _event: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, _peer: PeerId, _id: ConnectionId, event: Infallible) {
        match event {}
    }

    fn poll(&mut self, _context: &mut Context<'_>) -> Poll<ToSwarm<Infallible, Infallible>> {
        Poll::Pending
    }
}

impl ConnectionHandler for DhtHandler {
    type FromBehaviour = Infallible;
    type ToBehaviour = Infallible;
    type InboundProtocol = DeniedUpgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = OpenStreamRequest;

    fn listen_protocol(&self) -> SubstreamProtocol<DeniedUpgrade, ()> {
        SubstreamProtocol::new(DeniedUpgrade, ())
    }

    fn connection_keep_alive(&self) -> bool {
        self.kept.is_some()
    }

    /// Opens requested streams, and stops keeping an idle connection alive. That needs no timer, because pings cause a
    /// poll every few seconds.
    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Upgrade, OpenStreamRequest, Infallible>> {
        self.kept.take_if(|(_, used)| used.elapsed() >= KEPT_AFTER_USE);
        let Poll::Ready(Some(request)) = self.requests.poll_recv(context) else { return Poll::Pending };
        let protocol = SubstreamProtocol::new(ReadyUpgrade::new(self.streams.protocol.clone()), request);
        Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, DeniedUpgrade, Upgrade, (), OpenStreamRequest>) {
        if let ConnectionEvent::FullyNegotiatedOutbound(outbound) = event {
            let (request, permit) = outbound.info;
            drop(request.send((outbound.protocol, permit)));
            let free = || Arc::clone(&self.streams.kept).try_acquire_owned().ok();
            self.kept = self.kept.take().map(|(kept, _)| kept).or_else(free).map(|kept| (kept, Instant::now()));
        }
    }
}

impl Drop for DhtHandler {
    fn drop(&mut self) {
        self.requests.close();
        let mut connections = self.streams.connections.lock();
        let own = connections.entry(self.peer).or_default();
        own.retain(|connection| !connection.requests.is_closed());
        if own.is_empty() {
            connections.remove(&self.peer);
        }
    }
}

/// The maximum number of concurrent DHT streams per connection. rust-libp2p servers accept 32.
const STREAMS_MAX: usize = 28;

const KEPT_MAX: usize = 256;

/// How long a DHT connection stays open after its last use. Reusing it matters because Kubo limits the rate of new
/// connections per IP address, which several members may share.
const KEPT_AFTER_USE: Duration = Duration::from_secs(300);
