//! The text forms of multiaddresses and peer ids.

use core::fmt;
use std::net::{IpAddr, SocketAddr};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use multibase::Base;

/// A peer, and perhaps an address that the transport supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerAddress {
    pub(crate) peer: PeerId,
    pub(crate) address: Option<Multiaddr>,
}

impl PeerAddress {
    /// Reads `ADDRESS/p2p/ID`. The address of another or an unknown transport leaves the id alone.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let wrong = || format!("{text:?} is no address with a peer id, such as /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW…");
        let whole = text.trim().trim_end_matches('/');
        let (address, peer) = whole.rsplit_once("/p2p/").or_else(|| whole.rsplit_once("/ipfs/")).ok_or_else(wrong)?;
        let peer = parse_id(peer).filter(|_| whole.starts_with('/')).ok_or_else(wrong)?;
        Ok(Self { peer, address: address.parse().ok().filter(is_supported) })
    }

    /// Like [`parse`](Self::parse), for an address that has to be dialled.
    pub(crate) fn parse_dialable(text: &str) -> Result<Self, String> {
        let parsed = Self::parse(text)?;
        parsed.address.is_some().then_some(parsed).ok_or_else(|| unsupported(text))
    }
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.iter().try_for_each(|address| address.fmt(f))?;
        write!(f, "/p2p/{}", self.peer)
    }
}

/// Reads a peer id or an IPNS name: a multihash in base 58, or a CID with the codec of keys.
pub(crate) fn parse_id(text: &str) -> Option<PeerId> {
    text.parse().ok().or_else(|| PeerId::from_bytes(multibase::decode(text).ok()?.1.strip_prefix(&KEY_CID)?).ok())
}

/// The usual form of an IPNS name.
pub(crate) fn ipns_name(id: PeerId) -> String {
    multibase::encode(Base::Base36Lower, [&KEY_CID[..], &id.to_bytes()].concat())
}

/// Reads an address of this node: a multiaddress without a peer id, or `IP:PORT`.
pub(crate) fn parse_own(text: &str) -> Result<Multiaddr, String> {
    match text.trim().parse::<SocketAddr>() {
        Ok(socket) => Ok(Multiaddr::from(socket.ip()).with(Protocol::Tcp(socket.port()))),
        Err(_) => text.trim().parse().ok().filter(is_supported).ok_or_else(|| unsupported(text)),
    }
}

fn unsupported(text: &str) -> String {
    format!("{text:?} is no TCP address: write /ip4/…/tcp/PORT, /ip6/…/tcp/PORT or /dns/…/tcp/PORT")
}

pub(crate) fn is_supported(address: &Multiaddr) -> bool {
    use Protocol::{Dns, Dns4, Dns6, Dnsaddr, Ip4, Ip6, Tcp};
    matches!(
        address.iter().collect::<Vec<_>>()[..],
        [Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_), Tcp(_)] | [Dnsaddr(_)]
    )
}

/// The socket of exactly `/ip4|ip6/…/tcp/…[/p2p/…]`.
pub(crate) fn socket_of(address: &Multiaddr) -> Option<SocketAddr> {
    let (ip, port) = match &address.iter().collect::<Vec<_>>()[..] {
        [ip, Protocol::Tcp(port)] | [ip, Protocol::Tcp(port), Protocol::P2p(_)] => (ip.clone(), *port),
        _ => return None,
    };
    match ip {
        Protocol::Ip4(ip) => Some(SocketAddr::new(IpAddr::V4(ip), port)),
        Protocol::Ip6(ip) => Some(SocketAddr::new(IpAddr::V6(ip), port)),
        _ => None,
    }
}

pub(crate) fn without_id(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|protocol| !matches!(protocol, Protocol::P2p(_))).collect()
}

/// Version 1, and the codec `libp2p-key`.
const KEY_CID: [u8; 2] = [1, 0x72];
