//! The host names under which a request without a token is served.
//!
//! A web page can point its own domain at a node (DNS rebinding), and the browser then lets it read the responses. Such
//! a page has no token, so requests with a token need no check.
//!
//! `/health`, `/ready` and the console's static files accept any name, except on loopback before the first token.

use axum::http::header::HOST;
use axum::http::request::Parts;
use axum::http::uri::Authority;

use crate::caller::{address_of, is_loopback};
use crate::handler_state::HandlerState;

/// A set of host names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AllowedHosts {
    /// `localhost` and loopback addresses.
    Loopback,
    /// Loopback hosts, plus the gateway's configured sites and subdomain hosts.
    Gateway,
    /// Everything in `Gateway`, plus IP addresses, the host of the gateway's URL, and names that can't be registered in
    /// the public DNS.
    Network,
}

impl AllowedHosts {
    /// Checks that every host name in the request's `Host` headers and URI is allowed. A request with none passes,
    /// since browsers always send one.
    pub(super) fn check(self, served: &HandlerState, request: &Parts) -> Result<(), &'static str> {
        let headers = request.headers.get_all(HOST).iter().map(|host| Authority::try_from(host.as_bytes()).ok());
        let mut hosts = headers.chain(request.uri.authority().cloned().map(Some));
        if hosts.all(|host| host.is_some_and(|host| self.contains(served, &host))) {
            return Ok(());
        }
        Err(match self {
            Self::Loopback => "this address serves requests to localhost and loopback addresses only\n",
            Self::Gateway => FOREIGN_AT_GATEWAY,
            Self::Network => FOREIGN_IN_NETWORK,
        })
    }

    fn contains(self, served: &HandlerState, host: &Authority) -> bool {
        let name = host.host();
        match self {
            Self::Loopback => is_loopback(host),
            Self::Gateway => is_loopback(host) || served.hosts().find(name).is_some(),
            Self::Network => {
                address_of(host).is_some()
                    || is_private_name(name)
                    || served.hosts().find(name).is_some()
                    || served.config.gateway_url.as_ref().is_some_and(|url| url.host.eq_ignore_ascii_case(name))
            }
        }
    }
}

/// Whether a name has one label, as a Compose service has, or ends in a domain that the public DNS doesn't delegate.
fn is_private_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let relative = name.strip_suffix('.').unwrap_or(&name);
    !name.contains('.') || PRIVATE_SUFFIXES.iter().any(|suffix| relative.ends_with(suffix))
}

const PRIVATE_SUFFIXES: [&str; 6] = [".localhost", ".local", ".internal", ".lan", ".home.arpa", ".svc"];

const FOREIGN_AT_GATEWAY: &str = "this gateway serves requests to localhost and loopback addresses only: use such an address, \
    add the name to http_sites or http_subdomain_hosts, or write http_public_reads = true into blockraft.toml if everybody may read\n";

const FOREIGN_IN_NETWORK: &str = "this node doesn't know the host name of the request: use the node's IP address, send a \
    token, or put the name into http_gateway_url\n";
