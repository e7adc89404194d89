//! Node addresses as users type them: a host name or an IP address, and a port.

use core::ops::RangeInclusive;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use blockraft_input::value;
use blockraft_transport::PeerAddress;
use blockraft_transport_quic::listen::resolve_localhost;
use thiserror::Error;

pub use blockraft_transport_quic::listen::listening_for;

/// Why a text is not a node address.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AddressError {
    /// The text isn't a host and a port.
    #[error("expected HOST:PORT with a port from 1 to 65535, such as node-1.example:4001, 10.0.0.1:4001 or [::1]:4001")]
    Malformed,
    /// An IPv6 address has no brackets.
    #[error("an IPv6 address needs brackets before the port: [::1]:4001, not ::1:4001")]
    NoBrackets,
    /// The host looks like an IPv4 address, but isn't valid.
    #[error("{host} is not an IPv4 address: expected four numbers of at most 255, such as 10.0.0.1:4001")]
    NoIpv4 {
        /// The host part of the address: the text before the port.
        host: String,
    },
    /// The name resolves to no address.
    #[error("{address} resolves to no IP address: use an IP address of this machine, or 0.0.0.0 with the port for all")]
    Unknown {
        /// The host name and port that couldn't be resolved.
        address: PeerAddress,
        /// The resolver's error.
        source: io::Error,
    },
}

/// Parses the address at which other nodes and clients reach a node.
///
/// A host name is kept as it is and resolved at each dial; `localhost` becomes 127.0.0.1.
///
/// # Errors
/// See [`AddressError`].
pub fn parse(text: &str) -> Result<PeerAddress, AddressError> {
    let text = value::clean(text);
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok(address.into());
    }
    let (host, _port) = text.rsplit_once(':').ok_or(AddressError::Malformed)?;
    if host.parse::<Ipv6Addr>().is_ok() || text.parse::<Ipv6Addr>().is_ok() {
        return Err(AddressError::NoBrackets);
    }
    let address: PeerAddress = text.parse().map_err(|_| AddressError::Malformed)?;
    if host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return Err(AddressError::NoIpv4 { host: host.to_owned() });
    }
    Ok(resolve_localhost(address))
}

/// Parses an address to listen on, and resolves a host name at once.
///
/// # Errors
/// See [`AddressError`].
pub fn parse_listen(text: &str) -> Result<SocketAddr, AddressError> {
    let address = parse(text)?;
    match address.as_str().to_socket_addrs().map(|mut found| found.next()) {
        Ok(Some(first)) => Ok(first),
        Ok(None) => Err(AddressError::Unknown { address, source: io::ErrorKind::NotFound.into() }),
        Err(source) => Err(AddressError::Unknown { address, source }),
    }
}

/// The IP address and port, or `None` for a host name.
#[must_use]
pub fn ip_of(address: &PeerAddress) -> Option<SocketAddr> {
    address.as_str().parse().ok()
}

/// Whether other machines can dial the address: not for an unspecified, multicast or broadcast IP, nor for port 0.
#[must_use]
pub fn is_dialable(address: &PeerAddress) -> bool {
    ip_of(address).is_none_or(|address| address.port() != 0 && is_one_host(address.ip()))
}

pub(crate) fn is_one_host(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    !ip.is_unspecified() && !ip.is_multicast() && ip != IpAddr::V4(Ipv4Addr::BROADCAST)
}

/// The peer protocol versions of a QUIC endpoint that serves only clients. No member speaks version 0.
pub(crate) const NO_PEERS: RangeInclusive<u16> = 0..=0;

#[cfg(test)]
mod tests;
