//! The sender of a request, and the permissions of the sender.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::HeaderMap;
use axum::http::header::{ORIGIN, REFERER, USER_AGENT};
use axum::http::uri::Authority;
use blockraft_node::{Node, Owner, PinSet, QuotaAccount};

use crate::token::{Token, TokenName, TokenScope};

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) enum Caller {
    /// A program on this machine, with all permissions.
    Local,
    /// The holder of a token.
    Holder(TokenName, Token),
    /// Any client of a gateway that is open for reading, wholly or in part.
    Reader,
    /// Any client, because the operator has turned token authentication off.
    Anybody,
}

/// Where an address is reachable from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressScope {
    /// The address is reachable only from this machine.
    Loopback,
    /// The address is reachable from other machines too.
    Elsewhere,
}

impl Caller {
    /// The owner for which the caller acts.
    pub(crate) const fn owner(&self) -> Option<&Owner> {
        match self {
            Self::Holder(_, token) => token.owner(),
            Self::Local | Self::Reader | Self::Anybody => None,
        }
    }

    /// The pins that the caller may see and change.
    pub(crate) fn pins(&self, node: &Node) -> PinSet {
        self.owner().cloned().into_iter().fold(node.pin_set(), PinSet::of_owner)
    }

    /// The quota account that is charged for stored blocks; `None` if the caller has neither an owner nor a quota.
    pub(crate) fn account(&self, node: &Node) -> Option<Arc<QuotaAccount>> {
        match self {
            Self::Holder(name, token) => QuotaAccount::of(node, name, token),
            Self::Local | Self::Reader | Self::Anybody => None,
        }
    }

    pub(crate) fn may(&self, scope: TokenScope) -> bool {
        match self {
            Self::Local | Self::Anybody => true,
            Self::Holder(_, token) => scope <= token.scope && (scope < TokenScope::Admin || token.owner().is_none()),
            Self::Reader => scope == TokenScope::Read,
        }
    }
}

impl AddressScope {
    pub(crate) fn of(address: IpAddr) -> Self {
        if address.is_loopback() { Self::Loopback } else { Self::Elsewhere }
    }
}

/// Whether the request has a forwarding header, which shows that a proxy relayed it for another machine.
///
/// A local proxy that adds none of these headers can't be distinguished from a local program.
pub(crate) fn is_forwarded(headers: &HeaderMap) -> bool {
    FORWARDED.iter().any(|name| headers.contains_key(*name))
}

/// Whether a web browser sent the request.
pub(crate) fn is_browser(headers: &HeaderMap) -> bool {
    let is_of_page = headers.contains_key(ORIGIN) || headers.contains_key(REFERER);
    is_of_page || headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
}

/// Whether the host is `localhost` or a loopback address.
pub(crate) fn is_loopback(host: &Authority) -> bool {
    host.host().eq_ignore_ascii_case("localhost") || address_of(host).is_some_and(|address| address.is_loopback())
}

/// The host's IP address; `None` if the host is a name.
pub(crate) fn address_of(host: &Authority) -> Option<IpAddr> {
    host.host().trim_start_matches('[').trim_end_matches(']').parse().ok()
}

const FORWARDED: [&str; 6] =
    ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip", "via"];
