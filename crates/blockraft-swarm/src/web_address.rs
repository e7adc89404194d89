//! Handles the multiaddresses that denote HTTP servers.

use std::net::IpAddr;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol::{Dns, Dns4, Dns6, Http, HttpPath, Https, Ip4, Ip6, Sni, Tcp, Tls};
use reqwest::Url;

use crate::address::parse_id;

/// Converts a multiaddress to a URL with a final slash. The address must be `HOST[/tcp/PORT]` followed by `/http`,
/// `/https` or `/tls/http`, and may end with a peer id.
pub(crate) fn http_url(text: &str) -> Option<Url> {
    let text = text.trim().trim_end_matches('/');
    if text.len() > ADDRESS_BYTES_MAX || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    let text = text.rsplit_once("/p2p/").filter(|(_, id)| parse_id(id).is_some()).map_or(text, |(address, _)| address);
    let address: Multiaddr = text.parse().ok()?;
    let parts: Vec<_> = address.iter().collect();
    let (host, port, rest) = match &parts[..] {
        [host, Tcp(port), rest @ ..] => (host, format!(":{port}"), rest),
        [host, rest @ ..] => (host, String::new(), rest),
        [] => return None,
    };
    let (rest, path) = match rest {
        [rest @ .., HttpPath(path)] => (rest, path.trim_matches('/')),
        rest => (rest, ""),
    };
    let (scheme, host) = match rest {
        [Http] => ("http", host),
        [Https] | [Tls, Http] => ("https", host),
        [Tls, name @ Sni(_), Http] => ("https", name),
        _ => return None,
    };
    let is_name = |name: &str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    };
    let host = match host {
        Ip4(ip) => ip.to_string(),
        Ip6(ip) => format!("[{ip}]"),
        Dns(name) | Dns4(name) | Dns6(name) | Sni(name) if is_name(name) => name.to_string(),
        _ => return None,
    };
    let mut url = Url::parse(&format!("{scheme}://{host}{port}")).ok()?;
    url.set_path(&format!("{path}/"));
    Some(url)
}

/// Returns the URL's host if it is an IP address.
pub(crate) fn ip_of(url: &Url) -> Option<IpAddr> {
    url.host_str()?.trim_matches(['[', ']']).parse().ok()
}

const ADDRESS_BYTES_MAX: usize = 512;
