//! The address under which clients reach a gateway.

use std::net::IpAddr;
use std::str::FromStr;

use axum::http::Uri;
use axum::http::uri::Authority;
use thiserror::Error;

/// Scheme, host and port of a gateway, such as `https://one.example.org`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayUrl {
    /// A name, or an IP address without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) has_tls: bool,
}

/// Text that isn't the URL of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "{text:?} is not a valid gateway URL: write https://HOST or http://HOST:PORT, without a path, with a host of at most {HOST_BYTES_MAX} bytes"
)]
pub struct ParseGatewayUrlError {
    text: String,
}

impl GatewayUrl {
    pub(crate) fn of(authority: &Authority, has_tls: bool) -> Self {
        let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
        Self { host, port: authority.port_u16().unwrap_or(if has_tls { 443 } else { 80 }), has_tls }
    }

    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// The URL as text, always with the port.
    pub(crate) fn origin(&self) -> String {
        let (scheme, Self { host, port, .. }) = (if self.has_tls { "https" } else { "http" }, self);
        if host.contains(':') { format!("{scheme}://[{host}]:{port}") } else { format!("{scheme}://{host}:{port}") }
    }

    /// The protocol of the host in a multiaddress.
    pub(crate) fn family(&self) -> &'static str {
        match self.address() {
            Some(IpAddr::V4(_)) => "ip4",
            Some(IpAddr::V6(_)) => "ip6",
            None => "dns",
        }
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost") || self.address().is_some_and(|address| address.is_loopback())
    }
}

impl FromStr for GatewayUrl {
    type Err = ParseGatewayUrlError;

    fn from_str(text: &str) -> Result<Self, ParseGatewayUrlError> {
        let read = || {
            let uri: Uri = text.parse().ok()?;
            let scheme = uri.scheme_str()?;
            let authority = uri.authority()?;
            let has_valid_port = is_host_and_port(authority) && authority.port_u16() != Some(0);
            let is_bare = uri.path() == "/" && !text.contains(['?', '#', '@', '*']);
            let url = Self::of(authority, scheme == "https");
            let has_valid_host = (1..=HOST_BYTES_MAX).contains(&url.host.len())
                && !url.address().is_some_and(|address| address.is_unspecified());
            (matches!(scheme, "http" | "https") && has_valid_host && has_valid_port && is_bare).then_some(url)
        };
        read().ok_or_else(|| ParseGatewayUrlError { text: text.to_owned() })
    }
}

/// Whether the authority consists of only host and port. `Authority` also accepts `a[::1]:80`, and calls `a[` its host.
pub(crate) fn is_host_and_port(authority: &Authority) -> bool {
    let port = authority.port().map(|port| format!(":{}", port.as_str())).unwrap_or_default();
    authority.as_str().strip_suffix(&port) == Some(authority.host())
}

/// The maximum length of a gateway's host name. The gateway's whole record, including the host, must fit into the
/// target of a reference.
const HOST_BYTES_MAX: usize = 120;
