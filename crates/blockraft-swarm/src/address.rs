//! The text forms of multiaddresses and peer ids.

use core::fmt;
use std::net::{IpAddr, SocketAddr};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use multibase::Base;
use rustls::pki_types::ServerName;

/// A peer id, with an optional address that the transport supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerAddress {
    pub(crate) peer: PeerId,
    pub(crate) address: Option<Multiaddr>,
}

impl PeerAddress {
    /// Parses `ADDRESS/p2p/ID`. If the address uses an unsupported or unknown transport, only the id is kept.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("{text:?} is not an address with a peer id, such as /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW…");
        let whole = text.trim().trim_end_matches('/');
        let (address, peer) = whole.rsplit_once("/p2p/").or_else(|| whole.rsplit_once("/ipfs/")).ok_or_else(wrong)?;
        let peer = parse_id(peer).filter(|_| whole.starts_with('/')).ok_or_else(wrong)?;
        Ok(Self { peer, address: short(address).and_then(|text| text.parse().ok()).filter(is_supported) })
    }

    /// Like [`parse`](Self::parse), but fails unless the address uses a supported transport and so can be dialled.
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

/// Parses a peer id or an IPNS name: a multihash in base 58, or a CID with the `libp2p-key` codec.
pub(crate) fn parse_id(text: &str) -> Option<PeerId> {
    short(text)?
        .parse()
        .ok()
        .or_else(|| PeerId::from_bytes(multibase::decode(text).ok()?.1.strip_prefix(&KEY_CID)?).ok())
}

/// Formats `id` as an IPNS name: a `libp2p-key` CID in base 36.
pub(crate) fn ipns_name(id: PeerId) -> String {
    multibase::encode(Base::Base36Lower, [&KEY_CID[..], &id.to_bytes()].concat())
}

/// Reads an address of this node: a multiaddress without a peer id, or `IP:PORT`.
pub(crate) fn parse_own(text: &str) -> Result<Multiaddr, String> {
    match text.trim().parse::<SocketAddr>() {
        Ok(socket) => Ok(Multiaddr::from(socket.ip()).with(Protocol::Tcp(socket.port()))),
        Err(_) => {
            let is_tcp = |address: &Multiaddr| AddressParts::of(address).is_some_and(|route| route.websocket.is_none());
            parse_any(text).filter(|address| is_tcp(address) || is_list(address)).ok_or_else(|| unsupported(text))
        }
    }
}

/// Parses `/dnsaddr/HOST` without a peer id. Such an address stands for all peers in the host's DNS records.
pub(crate) fn parse_list(text: &str) -> Option<Multiaddr> {
    parse_any(text).filter(is_list)
}

/// Whether `text` is a well-formed peer address that uses an unsupported transport, such as QUIC.
pub(crate) fn is_foreign(text: &str) -> bool {
    // A complete multiaddress has at least three components: a host, a port and a peer id.
    let is_whole = parse_any(text).is_some_and(|address| address.iter().count() >= 3);
    is_whole && PeerAddress::parse(text).is_ok_and(|parsed| parsed.address.is_none())
}

fn parse_any(text: &str) -> Option<Multiaddr> {
    short(text.trim().trim_end_matches('/'))?.parse().ok()
}

/// Returns `text` unless it is too long to decode. Decoding base 58 and base 36 takes quadratic time.
fn short(text: &str) -> Option<&str> {
    (text.len() <= TEXT_BYTES_MAX).then_some(text)
}

fn unsupported(text: &str) -> String {
    format!("{text:?} is not a TCP address: write /ip4/…/tcp/PORT, /ip6/…/tcp/PORT or /dns/…/tcp/PORT")
}

pub(crate) fn is_supported(address: &Multiaddr) -> bool {
    is_list(address) || AddressParts::of(address).is_some()
}

fn is_list(address: &Multiaddr) -> bool {
    matches!(address.iter().collect::<Vec<_>>()[..], [Protocol::Dnsaddr(_)])
}

/// The parts of a TCP or WebSocket address.
#[derive(Clone, Debug)]
pub(crate) struct AddressParts {
    pub(crate) host: Protocol<'static>,
    pub(crate) port: u16,
    pub(crate) websocket: Option<WebSocket>,
}

#[derive(Clone, Debug)]
pub(crate) struct WebSocket {
    /// The value of the HTTP `Host` header.
    pub(crate) authority: String,
    /// The server name for the TLS handshake; `None` for a WebSocket without TLS.
    pub(crate) tls_name: Option<ServerName<'static>>,
}

impl AddressParts {
    pub(crate) fn of(address: &Multiaddr) -> Option<Self> {
        use Protocol::{Dns, Dns4, Dns6, Ip4, Ip6, Sni, Tcp, Tls, Ws, Wss};
        let parts: Vec<_> = address.iter().collect();
        let [host, Tcp(port), rest @ ..] = &parts[..] else { return None };
        let name = match host {
            Ip4(ip) => ip.to_string(),
            Ip6(ip) => ip.to_string(),
            Dns(name) | Dns4(name) | Dns6(name) => name.to_string(),
            _ => return None,
        };
        let plain = Self { host: host.clone().acquire(), port: *port, websocket: None };
        let (name, path, has_tls) = match rest {
            [] => return Some(plain),
            [Ws(path)] => (name, path, false),
            [Wss(path)] | [Tls, Ws(path)] => (name, path, true),
            [Tls, Sni(name), Ws(path)] => (name.to_string(), path, true),
            _ => return None,
        };
        let authority = if name.contains(':') { format!("[{name}]:{port}") } else { format!("{name}:{port}") };
        // Accept only a valid host name and the path `/`, so that an address from an untrusted peer can't inject
        // anything into the HTTP request.
        let name = ServerName::try_from(name).ok().filter(|_| path == "/")?;
        Some(Self { websocket: Some(WebSocket { authority, tls_name: has_tls.then_some(name) }), ..plain })
    }
}

/// Converts a multiaddress of exactly the form `/ip4|ip6/…/tcp/…[/p2p/…]` to a socket address.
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

pub(crate) fn id_of(address: &Multiaddr) -> Option<PeerId> {
    if let Protocol::P2p(peer) = address.iter().last()? { Some(peer) } else { None }
}

pub(crate) fn without_id(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|protocol| !matches!(protocol, Protocol::P2p(_))).collect()
}

/// The prefix of a CID for a peer id: version 1, and the codec `libp2p-key`.
const KEY_CID: [u8; 2] = [1, 0x72];
/// The maximum length of an address or peer id as text. It fits any peer id in base 2, and an address with two host
/// names.
const TEXT_BYTES_MAX: usize = 1_024;
