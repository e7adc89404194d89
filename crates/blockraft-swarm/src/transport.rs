//! TCP behind DNS and the dial filter, with Noise and Yamux.

use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;
use std::io;
use std::net::SocketAddr;

use futures::FutureExt;
use futures::future::{BoxFuture, select_ok};
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, PortUse, TransportEvent};
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Transport, TransportError, noise, tcp};

use crate::address::{is_supported, without_id};
use crate::dns::Dns;
use crate::filter::DialFilter;
use crate::muxer::Yamux;

pub(crate) fn transport(
    key: &Keypair,
    filter: DialFilter,
    dns: Dns,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, noise::Error> {
    let filtered = Filtered { listening: new_tcp(), filter, dns };
    let upgraded = filtered.upgrade(Version::V1Lazy).authenticate(noise::Config::new(key)?).multiplex(Yamux);
    Ok(upgraded.timeout(HANDSHAKE_TIME_MAX).boxed())
}

/// Every dial passes here. Filter and dial see the same socket.
struct Filtered {
    listening: Tcp,
    filter: DialFilter,
    dns: Dns,
}

type Tcp = tcp::tokio::Transport;

type Socket = <Tcp as Transport>::Output;

impl Transport for Filtered {
    type Output = Socket;
    type Error = io::Error;
    type ListenerUpgrade = <Tcp as Transport>::ListenerUpgrade;
    type Dial = BoxFuture<'static, io::Result<Socket>>;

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
        let (filter, dns) = (self.filter.clone(), self.dns.clone());
        Ok(Box::pin(async move {
            let mut sockets = dns.sockets(&address).await;
            let lack = if sockets.is_empty() { NOT_RESOLVED } else { NOT_ALLOWED };
            sockets.retain(|socket| filter.allows(socket.ip()));
            if sockets.is_empty() {
                return Err(io::Error::other(lack));
            }
            let dials = sockets.into_iter().take(SOCKETS_MAX).map(|socket| connect(socket, options).boxed());
            Ok(select_ok(dials).await?.0)
        }))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.listening).poll(context)
    }
}

/// Dials from a new port. From the listening port, a new connection would collide with a closed connection.
async fn connect(socket: SocketAddr, options: DialOpts) -> io::Result<Socket> {
    let address = Multiaddr::from(socket.ip()).with(Protocol::Tcp(socket.port()));
    let dial = new_tcp().dial(address, DialOpts { port_use: PortUse::New, ..options }).map_err(io::Error::other)?;
    dial.await
}

fn new_tcp() -> Tcp {
    Tcp::new(tcp::Config::default().nodelay(true))
}

pub(crate) const NOT_ALLOWED: &str = "its address is neither public nor in swarm_allow";

pub(crate) const NOT_RESOLVED: &str = "its name has no address in DNS";

/// The sockets of one name that are dialled, side by side.
const SOCKETS_MAX: usize = 4;

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
