//! The reverse proxies that may state their clients' addresses.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use axum::http::HeaderMap;
use ipnet::IpNet;
use thiserror::Error;

/// The address of a reverse proxy, such as `127.0.0.1`, or a range of addresses, such as `10.0.0.0/8`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedProxy {
    range: IpNet,
}

/// Text that is neither an IP address nor a CIDR range.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("a proxy must be an IP address such as 127.0.0.1, or a CIDR range such as 10.0.0.0/8")]
#[non_exhaustive]
pub struct ParseTrustedProxyError;

impl FromStr for TrustedProxy {
    type Err = ParseTrustedProxyError;

    fn from_str(text: &str) -> Result<Self, ParseTrustedProxyError> {
        let range = text.parse::<IpAddr>().map(IpNet::from).or_else(|_| text.parse::<IpNet>());
        range.map(|range| Self { range }).map_err(|_| ParseTrustedProxyError)
    }
}

pub(crate) fn is_trusted(proxies: &[TrustedProxy], address: IpAddr) -> bool {
    proxies.iter().any(|proxy| proxy.range.contains(&address) || proxy.range.contains(&address.to_canonical()))
}

/// The client's address in `X-Forwarded-For`, if `peer` is a trusted proxy.
///
/// Each proxy appends the address of its own peer. Everything before the last untrusted address may be forged.
pub(crate) fn forwarded_address(proxies: &[TrustedProxy], peer: IpAddr, headers: &HeaderMap) -> Option<IpAddr> {
    let lines = headers.get_all("x-forwarded-for").iter().rev();
    let mut hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    let mut client = None;
    while is_trusted(proxies, client.unwrap_or(peer))
        && let Some(address) = hops.next().and_then(parse_hop)
    {
        client = Some(address);
    }
    client
}

/// Parses one address of `X-Forwarded-For`. Some load balancers append the client's port.
fn parse_hop(hop: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(hop).ok()?.trim();
    text.parse::<IpAddr>().ok().or_else(|| text.parse::<SocketAddr>().ok().map(|address| address.ip()))
}

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::{TrustedProxy, forwarded_address};
    use crate::tests::mutated::headers;

    fn client(peer: &str, lines: &[u8]) -> Option<String> {
        let proxies = ["127.0.0.1", "10.0.0.0/8"].map(|text| text.parse::<TrustedProxy>().unwrap());
        forwarded_address(&proxies, peer.parse().unwrap(), &headers(lines)?).map(|address| address.to_string())
    }

    #[test]
    fn the_client_is_the_last_address_that_a_trusted_proxy_added() {
        for (peer, hops, expected) in [
            ("127.0.0.1", "192.0.2.9, 192.0.2.1", Some("192.0.2.1")),
            ("::ffff:127.0.0.1", "192.0.2.9, 192.0.2.1:4711, 10.1.2.3", Some("192.0.2.1")),
            ("10.0.0.1", "192.0.2.9\nx-forwarded-for: [2001:db8::1]:80", Some("2001:db8::1")),
            ("10.0.0.1", "192.0.2.9, unknown", None),
            ("127.0.0.2", "192.0.2.1", None),
        ] {
            assert_eq!(client(peer, format!("x-forwarded-for: {hops}").as_bytes()).as_deref(), expected, "{hops}");
        }
        assert!("proxy.example".parse::<TrustedProxy>().is_err());
    }

    #[test]
    fn mutated_forwarded_addresses_never_replace_the_one_that_the_proxy_added() {
        check_parser(&["x-forwarded-for: 192.0.2.9:80, 10.0.0.1\nx-forwarded-for: [::1]:1"], |bytes| {
            let appended = client("127.0.0.1", &[bytes, b"\nx-forwarded-for: 192.0.2.1".as_slice()].concat());
            assert_eq!(appended.as_deref(), headers(bytes).map(|_| "192.0.2.1"));
            client("127.0.0.1", bytes).is_some()
        });
    }
}
