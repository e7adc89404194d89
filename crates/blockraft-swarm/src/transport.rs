//! The libp2p transport, which resolves host names and applies the dial filter before it connects to a peer.

pub(crate) mod handshakes;
pub(crate) mod layers;
mod socket;
mod websocket;

use core::pin::{Pin, pin};
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt, TryFutureExt};
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, PortUse, TransportEvent};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, Transport, TransportError};
use tokio::time::{sleep, timeout};

use crate::address::{AddressParts, id_of, is_supported, socket_of, without_id};
use crate::dial_failure::DialFailure;
use crate::dns::DnsResolver;
use crate::filter::DialFilter;
use crate::transport::handshakes::PendingHandshakes;
use crate::transport::layers::{ConnectionLayers, MuxedConnection};

pub(crate) fn filtered(layers: ConnectionLayers, filter: DialFilter, dns: DnsResolver) -> Boxed<MuxedConnection> {
    let listening = layers.stack(None);
    let arrivals = PendingHandshakes::default();
    FilteredTransport { listening, arrivals, dialler: Arc::new(FilteringDialler { layers, filter, dns }) }.boxed()
}

/// Builds a transport for tests, configured like that of a peer in the public IPFS network.
#[cfg(test)]
pub(crate) fn transport(
    key: &libp2p::identity::Keypair,
    filter: DialFilter,
    dns: DnsResolver,
) -> io::Result<Boxed<MuxedConnection>> {
    Ok(filtered(ConnectionLayers::new(key, None)?, filter, dns))
}

struct FilteredTransport {
    listening: Boxed<MuxedConnection>,
    arrivals: PendingHandshakes,
    dialler: Arc<FilteringDialler>,
}

impl Transport for FilteredTransport {
    type Output = MuxedConnection;
    type Error = io::Error;
    type ListenerUpgrade = BoxFuture<'static, io::Result<MuxedConnection>>;
    type Dial = BoxFuture<'static, io::Result<MuxedConnection>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.listening.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.listening.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        if !is_supported(&without_id(&address)) {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        // Dial from a new port. Reusing the listening port could collide with a recently closed connection to the same
        // peer.
        let options = DialOpts { port_use: PortUse::New, ..options };
        Ok(Arc::clone(&self.dialler).dial(address, options).err_into().boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        let event = ready!(Pin::new(&mut self.listening).poll(context));
        let from =
            if let TransportEvent::Incoming { send_back_addr, .. } = &event { socket_of(send_back_addr) } else { None };
        Poll::Ready(event.map_upgrade(|handshake| -> Self::ListenerUpgrade {
            let lost = self.arrivals.admit(from.map(|socket| socket.ip()));
            Box::pin(async move {
                tokio::select! {
                    connection = handshake => connection,
                    _ = timeout(HANDSHAKE_TIME_MAX, lost) => Err(io::ErrorKind::TimedOut.into()),
                }
            })
        }))
    }
}

/// Resolves, filters and dials addresses. Every dial goes through it, so the filter checks exactly the socket address
/// that is dialled.
struct FilteringDialler {
    layers: ConnectionLayers,
    filter: DialFilter,
    dns: DnsResolver,
}

impl FilteringDialler {
    /// Tries each socket address as soon as DNS resolves it. The first complete handshake wins.
    async fn dial(self: Arc<Self>, address: Multiaddr, options: DialOpts) -> Result<MuxedConnection, DialFailure> {
        let mut routes = self.dns.routes(&address).fuse();
        let mut attempts = FuturesUnordered::new();
        let mut tried = 0;
        let mut failure = None;
        let mut end = pin!(sleep(HANDSHAKE_TIME_MAX));
        while !(routes.is_done() && attempts.is_empty()) {
            let failed = tokio::select! {
                route = routes.next(), if !routes.is_done() => match route {
                    Some(Ok((ip, _))) if !self.filter.allows(ip) => DialFailure::NotAllowed,
                    Some(Ok((ip, AddressParts { port, websocket, .. }))) if tried < SOCKETS_MAX => {
                        let delay = HEAD_START * (tried + u32::from(websocket.is_some()));
                        let socket = Multiaddr::from(ip).with(Protocol::Tcp(port));
                        attempts.push(attempt(self.layers.stack(websocket), socket, options, delay));
                        tried += 1;
                        continue;
                    }
                    Some(Err(failed)) => failed,
                    Some(Ok(_)) | None => continue,
                },
                Some(attempt) = attempts.next() => match attempt {
                    Ok((peer, _)) if id_of(&address).is_some_and(|wanted| wanted != peer) => DialFailure::OtherPeer,
                    Ok(connection) => return Ok(connection),
                    Err(error) => DialFailure::of_io(&error),
                },
                () = &mut end => {
                    let silent = if attempts.is_empty() { DialFailure::SilentDns } else { DialFailure::Timeout };
                    return Err(silent.max(failure.unwrap_or(silent)));
                }
            };
            failure = failure.max(Some(failed));
        }
        Err(failure.unwrap_or(DialFailure::NotResolved))
    }
}

async fn attempt(
    mut stack: Boxed<MuxedConnection>,
    socket: Multiaddr,
    options: DialOpts,
    delay: Duration,
) -> io::Result<MuxedConnection> {
    if !delay.is_zero() {
        sleep(delay).await;
    }
    stack.dial(socket, options).map_err(io::Error::other)?.await
}

/// The maximum number of socket addresses that are tried for one multiaddress.
const SOCKETS_MAX: u32 = 8;

/// When dialling, the delay before the next socket address is tried, and before WebSocket is tried after plain TCP. A
/// peer that responds within this time gets only one connection.
const HEAD_START: Duration = Duration::from_millis(250);

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
