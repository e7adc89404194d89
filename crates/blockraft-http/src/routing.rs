//! Delegated routing: names this gateway as a provider of stored blocks.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Path, RawQuery, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use blockraft_blocks::{Cid, CidTarget, Multihash};
use blockraft_node::{Consistency, Node, ReadError};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::served::Served;

pub(crate) fn routes() -> Router<Arc<Served>> {
    Router::new().route("/routing/v1/providers/{cid}", get(providers))
}

async fn providers(
    State(served): State<Arc<Served>>,
    Path(cid): Path<String>,
    RawQuery(query): RawQuery,
    Extension(caller): Extension<Caller>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let cid: Cid = match cid.parse() {
        Ok(cid) => cid,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{cid:?} is no CID: {error}\n")).into_response(),
    };
    let is_here = match cid.target() {
        CidTarget::Inline(_) => served.config.denylist.of_path(&cid, &[]).is_none(),
        CidTarget::Stored(name) if served.config.denylist.of_block(name).is_some() => false,
        CidTarget::Stored(name) => match has(&served.node, *name).await {
            Ok(is_here) => is_here,
            Err(error) => {
                let retry = [(header::RETRY_AFTER, "1")];
                return (StatusCode::SERVICE_UNAVAILABLE, retry, format!("{error}\n")).into_response();
            }
        },
    };
    let provider = if is_here {
        {
            let known_as = if matches!(caller, Caller::Local) { None } else { known_as(&served, &uri, &headers) };
            provider(&served, known_as, &query.unwrap_or_default())
        }
    } else {
        None
    };
    let accepts = |value: &str| value.contains(LINES);
    let as_lines = headers.get_all(header::ACCEPT).iter().any(|value| value.to_str().is_ok_and(accepts));
    let (media_type, body) = match (as_lines, provider) {
        (true, provider) => (LINES, provider.map(|provider| format!("{provider}\n")).unwrap_or_default()),
        (false, provider) => ("application/json", json!({ "Providers": Vec::from_iter(provider) }).to_string()),
    };
    let age = if is_here { "public, max-age=300" } else { "public, max-age=15" };
    ([(header::CONTENT_TYPE, media_type), (header::VARY, "Accept"), (header::CACHE_CONTROL, age)], body).into_response()
}

/// Whether the gateway serves a block. Only absence needs a leader.
async fn has(node: &Node, name: Multihash) -> Result<bool, ReadError> {
    if node.current_leader().is_none() && node.has(name, Consistency::Local).await?.value {
        return Ok(true);
    }
    Ok(node.has(name, Consistency::default()).await?.value)
}

/// Where a client reaches the gateway.
struct KnownAs {
    host: String,
    port: u16,
    has_tls: bool,
}

/// The address that a client from elsewhere used. The node itself may know a private one only.
fn known_as(served: &Served, uri: &Uri, headers: &HeaderMap) -> Option<KnownAs> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let host: Option<Authority> = text(header::HOST).and_then(|host| host.parse().ok());
    let host = host.or_else(|| uri.authority().cloned())?;
    let has_tls = match text(HeaderName::from_static("x-forwarded-proto")) {
        Some(scheme) => scheme.eq_ignore_ascii_case("https"),
        None => served.config.tls.is_some(),
    };
    let port = host.port_u16().unwrap_or(if has_tls { 443 } else { 80 });
    Some(KnownAs { host: host.host().trim_start_matches('[').trim_end_matches(']').to_owned(), port, has_tls })
}

/// The record of this gateway; `None` if the client's filters exclude the gateway.
fn provider(served: &Served, known_as: Option<KnownAs>, query: &str) -> Option<Value> {
    let bound = served.config.gateway?;
    let KnownAs { host, port, has_tls } =
        known_as.unwrap_or_else(|| KnownAs { host: bound.ip().to_string(), port: bound.port(), has_tls: false });
    let family = match host.parse() {
        Ok(IpAddr::V4(_)) => "ip4",
        Ok(IpAddr::V6(_)) => "ip6",
        Err(_) => "dns",
    };
    let http = if has_tls { "tls/http" } else { "http" };
    for (name, filter) in form_urlencoded::parse(query.as_bytes()) {
        let known: &[&str] = match &*name {
            "filter-addrs" => {
                if has_tls {
                    &[family, "tcp", "tls", "http", "https"]
                } else {
                    &[family, "tcp", "http"]
                }
            }
            "filter-protocols" => &[PROTOCOL],
            _ => continue,
        };
        let (unwanted, wanted): (Vec<&str>, Vec<&str>) = filter.split(',').partition(|name| name.starts_with('!'));
        let is_unwanted = unwanted.iter().any(|name| known.contains(&name.trim_start_matches('!')));
        let is_wanted = wanted.is_empty() || wanted.iter().any(|name| known.contains(name));
        if is_unwanted || !is_wanted {
            return None;
        }
    }
    Some(json!({
        "Schema": "peer",
        "ID": served.peer_id(),
        "Addrs": [format!("/{family}/{host}/tcp/{port}/{http}")],
        "Protocols": [PROTOCOL],
    }))
}

/// The protocol name of trustless gateways.
const PROTOCOL: &str = "transport-ipfs-gateway-http";

/// The media type of one JSON value per line.
const LINES: &str = "application/x-ndjson";
