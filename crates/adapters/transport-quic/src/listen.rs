//! Where a node listens, given the address at which it is dialled.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use blockraft_transport::PeerAddress;

/// Replaces the host `localhost` by 127.0.0.1, so that such a node listens only on loopback.
#[must_use]
pub fn resolve_localhost(address: PeerAddress) -> PeerAddress {
    let is_local = address.as_str().rsplit_once(':').is_some_and(|(host, _)| host.eq_ignore_ascii_case("localhost"));
    if is_local { SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port(&address)).into() } else { address }
}

/// The socket address on which the node with the public address `address` listens.
///
/// A node with a host name listens on all addresses of its machine, written as 0.0.0.0: the name may resolve to another
/// address later, and on the machine itself often resolves to 127.0.1.1.
#[must_use]
pub fn listening_for(address: &PeerAddress) -> SocketAddr {
    address.as_str().parse().unwrap_or_else(|_| SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port(address)))
}

/// Returns the address to bind: `chosen` if the user configured one, otherwise `expected`, the node's [default
/// address](listening_for).
///
/// Port 0 in `chosen` stands for the port of `expected`, the only one that other nodes know. If `expected` is the
/// wildcard address, the result covers IPv6 too where the machine supports it.
#[must_use]
pub fn address_to_bind(expected: SocketAddr, chosen: Option<SocketAddr>) -> SocketAddr {
    match chosen {
        Some(chosen) if chosen.port() == 0 => SocketAddr::new(chosen.ip(), expected.port()),
        Some(chosen) => chosen,
        None if expected.ip().is_unspecified() => {
            let has_ipv6 = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok();
            let ip = if has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { IpAddr::from(Ipv4Addr::UNSPECIFIED) };
            SocketAddr::new(ip, expected.port())
        }
        None => expected,
    }
}

fn port(address: &PeerAddress) -> u16 {
    address.as_str().rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(0)
}
