//! The client of a request for providers, and the addresses that the client may learn.

use std::net::IpAddr;

use axum::http::request::Parts;

use crate::caller::{Caller, is_forwarded, is_loopback};
use crate::connections::admission::is_local;

/// The properties of a routing client that decide which addresses it may learn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoutingClient {
    /// Whether the client is on this machine.
    pub(crate) is_near: bool,
    /// Whether the client has more permissions than an anonymous reader of a public gateway.
    pub(crate) is_trusted: bool,
}

impl RoutingClient {
    pub(crate) fn of(caller: &Caller, request: &Parts) -> Self {
        let is_near = is_local(&request.headers) && !is_forwarded(&request.headers);
        let is_near = is_near && request.uri.authority().is_none_or(is_loopback);
        let is_trusted = matches!(caller, Caller::Holder(..)) || (is_near && matches!(caller, Caller::Local));
        Self { is_near, is_trusted }
    }

    /// Whether the client may learn that peers reach the node at `host`.
    pub(crate) fn may_learn(self, host: &str) -> bool {
        match host.parse().map(|address: IpAddr| address.to_canonical()) {
            Ok(address) if address.is_loopback() => self.is_near,
            Ok(address) => self.is_trusted || !is_private(address),
            Err(_) => self.is_near || !host.eq_ignore_ascii_case("localhost"),
        }
    }
}

const fn is_private(address: IpAddr) -> bool {
    match address {
        // The last IPv4 range below is for carrier-grade NAT.
        IpAddr::V4(address) => {
            address.is_private() || address.is_link_local() || matches!(address.octets(), [100, 64..=127, ..])
        }
        IpAddr::V6(address) => address.is_unique_local() || address.is_unicast_link_local(),
    }
}
