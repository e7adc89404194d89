//! Where a request comes from: the peer of its connection, or the client behind a trusted proxy.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::{Extensions, Request};

use crate::caller::AddressScope;
use crate::connections::trusted_proxy::{TrustedProxy, forwarded_address};

/// The other end of a connection.
#[derive(Clone, Debug)]
pub(crate) struct RemoteEndpoint {
    pub(crate) address: IpAddr,
    pub(crate) scope: AddressScope,
    pub(crate) proxies: Arc<[TrustedProxy]>,
    /// Whether the connection was accepted although the listener already had its maximum number of connections.
    pub(crate) is_overflow: bool,
    /// Whether the connection has carried a request other than a health check.
    pub(crate) has_user_request: Arc<AtomicBool>,
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestSource {
    /// The client's address: the one that a trusted proxy forwarded, or else that of the connection's other end.
    pub(crate) address: IpAddr,
    /// Whether the client may be on another machine.
    pub(crate) is_remote: bool,
    pub(crate) is_overflow: bool,
}

impl RemoteEndpoint {
    /// Adds the [`RequestSource`] to a request.
    pub(crate) fn mark<B>(&self, request: &mut Request<B>) {
        if !matches!(request.uri().path(), "/health" | "/ready") {
            self.has_user_request.store(true, Ordering::Relaxed);
        }
        let forwarded = forwarded_address(&self.proxies, self.address, request.headers());
        request.extensions_mut().insert(RequestSource {
            address: forwarded.unwrap_or(self.address),
            is_remote: forwarded.is_some() || self.scope == AddressScope::Elsewhere,
            is_overflow: self.is_overflow,
        });
    }
}

impl RequestSource {
    /// Returns the source of a request. A request that didn't arrive over a connection counts as local.
    pub(crate) fn of(request: &Extensions) -> Self {
        let local = Self { address: Ipv4Addr::LOCALHOST.into(), is_remote: false, is_overflow: false };
        request.get::<Self>().copied().unwrap_or(local)
    }
}
