//! Connects Bitswap to libp2p, with a connection handler that passes every stream to the `BitswapExchange`.

use core::convert::Infallible;
use core::task::{Context, Poll};
use core::time::Duration;
use std::sync::Arc;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::ReadyUpgrade;
use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm, NetworkBehaviour,
    SubstreamProtocol, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, StreamProtocol};

use crate::bitswap::exchange::{BitswapExchange, PeerRegistration};
use crate::bitswap::peer::StreamRequest;

pub(crate) struct Bitswap(pub(crate) Arc<BitswapExchange>);

pub(crate) struct BitswapHandler(PeerRegistration);

type Upgrade = ReadyUpgrade<StreamProtocol>;

impl NetworkBehaviour for Bitswap {
    type ConnectionHandler = BitswapHandler;
    type ToSwarm = Infallible;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        _local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<BitswapHandler, ConnectionDenied> {
        Ok(BitswapHandler(self.0.link(id, peer, remote, true)))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        _role: Endpoint,
        _port: PortUse,
    ) -> Result<BitswapHandler, ConnectionDenied> {
        Ok(BitswapHandler(self.0.link(id, peer, remote, false)))
    }

    fn on_swarm_event(&mut self, _event: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, _peer: PeerId, _id: ConnectionId, event: Infallible) {
        match event {}
    }

    fn poll(&mut self, _context: &mut Context<'_>) -> Poll<ToSwarm<Infallible, Infallible>> {
        Poll::Pending
    }
}

impl ConnectionHandler for BitswapHandler {
    type FromBehaviour = Infallible;
    type ToBehaviour = Infallible;
    type InboundProtocol = Upgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = StreamRequest;

    fn listen_protocol(&self) -> SubstreamProtocol<Upgrade, ()> {
        SubstreamProtocol::new(ReadyUpgrade::new(PROTOCOL), ()).with_timeout(OPENING_TIME_MAX)
    }

    fn connection_keep_alive(&self) -> bool {
        self.0.peer.is_kept()
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Upgrade, StreamRequest, Infallible>> {
        let Poll::Ready(Some(request)) = self.0.requests.poll_recv(context) else { return Poll::Pending };
        let protocol = SubstreamProtocol::new(ReadyUpgrade::new(PROTOCOL), request).with_timeout(OPENING_TIME_MAX);
        Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Upgrade, Upgrade, (), StreamRequest>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(inbound) => self.0.accept(inbound.protocol),
            ConnectionEvent::FullyNegotiatedOutbound(outbound) => drop(outbound.info.send(outbound.protocol)),
            _ => {}
        }
    }
}

pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/ipfs/bitswap/1.2.0");

/// The timeout for opening a stream. It is long because, on a slow link, the stream's first bytes are queued behind
/// blocks.
const OPENING_TIME_MAX: Duration = Duration::from_secs(60);
