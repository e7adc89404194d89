//! TCP behind DNS and the dial filter, with Noise and Yamux.

use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;
use std::io;
use std::net::SocketAddr;

use hickory_resolver::config::{NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::system_conf::read_system_conf;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, PortUse, TransportEvent};
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId, Transport, TransportError, dns, noise, tcp, yamux};
use tracing::info;

use crate::address::socket_of;
use crate::filter::DialFilter;

/// The DNS servers, and how to ask them.
pub(crate) type Dns = (ResolverConfig, ResolverOpts);

pub(crate) fn dns(server: Option<SocketAddr>) -> Dns {
    let servers = match server {
        Some(server) => {
            let mut config = NameServerConfig::udp_and_tcp(server.ip());
            config.connections.iter_mut().for_each(|connection| connection.port = server.port());
            vec![config]
        }
        None => match read_system_conf() {
            Ok(system) => return system,
            Err(error) => {
                info!(%error, "swarm_has_no_dns");
                Vec::new()
            }
        },
    };
    (ResolverConfig::from_parts(None, Vec::new(), servers), ResolverOpts::default())
}

pub(crate) fn transport(
    key: &Keypair,
    filter: DialFilter,
    (servers, options): Dns,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, noise::Error> {
    let tcp = Filtered { tcp: tcp::tokio::Transport::new(tcp::Config::default().nodelay(true)), filter };
    let mut streams = yamux::Config::default();
    streams.set_max_num_streams(STREAMS_MAX);
    let resolving = dns::tokio::Transport::custom(tcp, servers, options);
    let upgraded = resolving.upgrade(Version::V1Lazy).authenticate(noise::Config::new(key)?).multiplex(streams);
    Ok(upgraded.timeout(HANDSHAKE_TIME_MAX).boxed())
}

/// Every dial passes here, with its name resolved.
struct Filtered {
    tcp: tcp::tokio::Transport,
    filter: DialFilter,
}

impl Transport for Filtered {
    type Output = <tcp::tokio::Transport as Transport>::Output;
    type Error = io::Error;
    type ListenerUpgrade = <tcp::tokio::Transport as Transport>::ListenerUpgrade;
    type Dial = <tcp::tokio::Transport as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.tcp.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.tcp.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        match socket_of(&address) {
            None => Err(TransportError::MultiaddrNotSupported(address)),
            // From the listening port, a new connection would collide with a closed one.
            Some(socket) if self.filter.allows(socket.ip()) => {
                self.tcp.dial(address, DialOpts { port_use: PortUse::New, ..options })
            }
            Some(_) => Err(TransportError::Other(io::Error::new(io::ErrorKind::PermissionDenied, NOT_ALLOWED))),
        }
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.tcp).poll(context)
    }
}

pub(crate) const NOT_ALLOWED: &str = "its address is neither public nor in swarm_allow";

/// One more stream ends the connection. Kubo opens a stream for each answer, so the limit exceeds the blocks asked of a
/// peer at once, with the 32 streams of the DHT.
const STREAMS_MAX: usize = 256;

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
