//! Paths under `/ipns/`: the name, its value, and how long caches may keep the response.

use std::sync::Arc;
use std::time::Duration;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{StatusCode, Uri, header};
use axum::response::Response;
use blockraft_files::dag::path::ContentPath;
use blockraft_node::Node;
use blockraft_node::swarm::{Swarm, SwarmError, SwarmErrorKind};

use crate::gateway::error::GatewayError;
use crate::gateway::html::encode;
use crate::gateway::origin::{RequestOrigin, redirect};
use crate::handler_state::HandlerState;

/// The name at the start of a path, resolved.
#[derive(Debug)]
pub(crate) struct ResolvedName {
    /// `/ipns/NAME`, as the client wrote it.
    pub(crate) start: String,
    pub(crate) value: ContentPath,
    pub(crate) ttl: Duration,
}

impl ResolvedName {
    pub(crate) async fn of(node: &Node, name: &str) -> Result<Self, GatewayError> {
        let resolved = swarm_of(node)?.resolve(name, true).await.map_err(refusal)?;
        let value = resolved.path.parse().map_err(|error| {
            GatewayError::new(StatusCode::BAD_GATEWAY, format!("{name} leads to {:?}: {error}", resolved.path))
        })?;
        Ok(Self { start: format!("/ipns/{name}"), value, ttl: resolved.ttl })
    }

    /// The temporary redirect to the same content under `/ipfs/`.
    pub(crate) fn redirect(&self, uri: &Uri) -> Response {
        let names: String = self.value.names.iter().map(|name| format!("/{}", encode(name))).collect();
        let rest = uri.path().strip_prefix(&self.start).unwrap_or_default();
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        redirect(StatusCode::FOUND, &format!("/ipfs/{}{names}{rest}{query}", self.value.root))
    }
}

/// Refuses a denied name, or a denied percent-encoded path below it, before the name is resolved.
pub(crate) fn check_denylist(served: &HandlerState, name: &str, path: &str) -> Result<(), GatewayError> {
    // Normalise the path by parsing it below a dummy root CID.
    let names = format!("ipfs://bafkqaaa{path}").parse::<ContentPath>().map(|path| path.names).unwrap_or_default();
    served.denylist.current().of_name(name, &names).map_or(Ok(()), |denial| Err(GatewayError::denied(&denial)))
}

/// The request's host, if it is a domain name that could have a DNSLink record. `None` for requests to the gateway's
/// own paths.
pub(crate) fn linked_domain<'a>(origin: &'a RequestOrigin, request: &Parts) -> Option<&'a str> {
    let Parts { uri, headers, .. } = request;
    // Require the domain to match `Host`. Caches store responses by `Host`, so no other header may select a different
    // site.
    let direct = match headers.get(header::HOST) {
        Some(host) => Authority::try_from(host.as_bytes()).ok()?,
        None => uri.authority()?.clone(),
    };
    let host = Some(origin.authority.host()).filter(|host| host.eq_ignore_ascii_case(direct.host()))?;
    let top = host.trim_end_matches('.').rsplit_once('.')?.1;
    (!is_routed(uri) && top.starts_with(char::is_alphabetic)).then_some(host)
}

/// Whether a path is one of the gateway's own.
pub(crate) fn is_routed(uri: &Uri) -> bool {
    ["/ipfs/", "/ipns/", "/routing/v1/"].iter().any(|start| uri.path().starts_with(start))
}

pub(crate) fn swarm_of(node: &Node) -> Result<Arc<dyn Swarm>, GatewayError> {
    let text = "mutable names (/ipns/…) are not supported without a swarm: see docs/use/swarm.md";
    node.swarm().ok_or_else(|| GatewayError::new(StatusCode::NOT_IMPLEMENTED, text))
}

pub(crate) fn refusal(error: SwarmError) -> GatewayError {
    let status = match error.kind {
        SwarmErrorKind::Invalid => StatusCode::BAD_REQUEST,
        SwarmErrorKind::Absent => StatusCode::NOT_FOUND,
        SwarmErrorKind::Off => StatusCode::NOT_IMPLEMENTED,
        SwarmErrorKind::Unreachable => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    GatewayError::new(status, error.message)
}
