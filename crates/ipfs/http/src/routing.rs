//! Delegated routing: lists the members' gateways as providers of stored blocks, and this node's IPFS peer as a
//! provider of shared blocks.
//!
//! Each node records its gateway's address in a reference under `blockraft/gateway/`. A gateway that listens on all
//! addresses is listed with the host of its member address.

mod bitswap;
mod client;
mod filters;
pub(crate) mod gateways;

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use blockraft_blocks::{Cid, CidTarget, Multihash};
use blockraft_node::{Consistency, Node, ReadError};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::gateway::origin::RequestOrigin;
use crate::gateway::record;
use crate::gateway_url::GatewayUrl;
use crate::handler_state::HandlerState;
use crate::routing::client::RoutingClient;
use crate::routing::filters::passes;
use crate::visibility::BlockVisibility;

pub(crate) use gateways::announce;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new()
        .route("/routing/v1/providers/{cid}", get(providers))
        .route("/routing/v1/ipns/{name}", get(record::routed))
}

async fn providers(
    State(served): State<Arc<HandlerState>>,
    Path(cid): Path<String>,
    Extension(caller): Extension<Caller>,
    request: Parts,
) -> Response {
    let cid: Cid = match cid.parse() {
        Ok(cid) => cid,
        Err(error) => {
            return (StatusCode::BAD_REQUEST, format!("{cid:?} is not a valid CID: {error}\n")).into_response();
        }
    };
    let is_visible = match BlockVisibility::of(&served, &request).includes_root(&served, &cid).await {
        Ok(is_visible) => is_visible,
        Err(error) => return unavailable(&error),
    };
    let is_here = match cid.target() {
        _ if !is_visible => false,
        CidTarget::Inline(_) => served.denylist.current().of_path(&cid, &[]).is_none(),
        CidTarget::Stored(name) if served.denylist.current().of_block(name).is_some() => false,
        CidTarget::Stored(name) => match has(&served.node, *name).await {
            Ok(is_here) => is_here,
            Err(error) => return unavailable(&error),
        },
    };
    let gateways = if is_here { reachable(&served, &caller, &request).await } else { Vec::new() };
    let query = request.uri.query().unwrap_or_default();
    let client = RoutingClient::of(&caller, &request);
    let peer = if is_here { bitswap::provider(&served.node, &cid, client, query).await } else { None };
    let providers = gateways.iter().filter_map(|(peer_id, url)| provider(peer_id, url, query)).chain(peer);
    let accepts = |value: &str| value.contains(LINES);
    let as_lines = request.headers.get_all(header::ACCEPT).iter().any(|value| value.to_str().is_ok_and(accepts));
    let (media_type, body) = if as_lines {
        (LINES, providers.map(|provider| format!("{provider}\n")).collect())
    } else {
        ("application/json", json!({ "Providers": Vec::from_iter(providers) }).to_string())
    };
    let age = if is_here { "public, max-age=300" } else { "public, max-age=15" };
    ([(header::CONTENT_TYPE, media_type), (header::VARY, "Accept"), (header::CACHE_CONTROL, age)], body).into_response()
}

fn unavailable(error: &ReadError) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "1")], format!("{error}\n")).into_response()
}

/// Whether the gateway serves a block. A leader is needed only to confirm absence.
async fn has(node: &Node, name: Multihash) -> Result<bool, ReadError> {
    if node.current_leader().is_none() && node.has(name, Consistency::Local).await?.value {
        return Ok(true);
    }
    Ok(node.has(name, Consistency::default()).await?.value)
}

/// The gateways that the client can use, with their peer ids. This node's is the first.
async fn reachable(served: &HandlerState, caller: &Caller, request: &Parts) -> Vec<(String, GatewayUrl)> {
    // Without a configured `gateway_url`, give a remote client the address that it used: the node itself may know only
    // a private address.
    let is_known = matches!(caller, Caller::Local) || served.config.gateway_url.is_some();
    let used = RequestOrigin::of(request, served).filter(|_| !is_known);
    let own = used.map(|used| GatewayUrl::of(&used.authority, used.has_tls)).or_else(|| gateways::own(served));
    let RoutingClient { is_near, is_trusted } = RoutingClient::of(caller, request);
    let others = gateways::others(served).await.into_iter();
    let others = others.filter(|other| if other.url.is_loopback() { is_near } else { other.is_open || is_trusted });
    own.map(|own| (served.peer_id(), own)).into_iter().chain(others.map(|other| (other.peer_id, other.url))).collect()
}

/// The record of a gateway; `None` if the client's filters exclude the gateway.
fn provider(peer_id: &str, url: &GatewayUrl, query: &str) -> Option<Value> {
    let &GatewayUrl { ref host, port, has_tls } = url;
    let family = url.family();
    let http = if has_tls { "tls/http" } else { "http" };
    let parts: &[&str] = if has_tls { &[family, "tcp", "tls", "http", "https"] } else { &[family, "tcp", "http"] };
    if !passes(query, parts, PROTOCOL) {
        return None;
    }
    Some(json!({
        "Schema": "peer",
        "ID": peer_id,
        "Addrs": [format!("/{family}/{host}/tcp/{port}/{http}")],
        "Protocols": [PROTOCOL],
    }))
}

/// The protocol name of trustless gateways.
const PROTOCOL: &str = "transport-ipfs-gateway-http";

/// The media type of one JSON value per line.
const LINES: &str = "application/x-ndjson";
