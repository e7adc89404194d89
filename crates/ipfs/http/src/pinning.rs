//! The IPFS Pinning Service API 1.0: `/pins` and `/pins/{requestid}`.
//!
//! A pin request is stored in the cluster's pin set, with the pin's id as its `requestid`. So all nodes respond alike,
//! even after a restart. The status is derived from what the catalog says about the pin at that moment.
//!
//! A node with fetching enabled fetches the missing blocks of each pin request. Any other pin without all its blocks is
//! `failed`, and names the missing blocks: `ipfs pin remote add` would wait for ever on a pin that stays `queued`.
//! `failed` isn't final: pinning continues as soon as the missing blocks are uploaded and a client asks again.
//!
//! - A pin whose blocks arrive also completes without a request, but the leader checks only about 100 waiting pins per
//!   second.
//! - Each origin must have a peer ID or be a gateway, or the status is 400. A fetch uses 20 origins. `info.ignored`
//!   lists up to 5 more, and counts the rest. `delegates` has up to 20 addresses of the responding node.
//! - For 10 seconds after a request, a node that fetches reports `queued` even if the fetch isn't recorded yet.
//! - A caller without an owner sees all pins, but replaces or deletes a tenant's pin only with `?owner=NAME`.
//! - Other query parameters of `POST` and `DELETE` have no effect, and are listed in the response header
//!   `Blockraft-Ignored`.
//! - A pin without a recorded creation time has a `created` in 1970.
//!
//! A replacement with the same CID and name changes the metadata and expiry in place, and keeps the `requestid`.
//! Otherwise the old pin remains until the new one is complete, with these special cases:
//!
//! - If the new pin already existed with missing blocks, the client must repeat the replacement after they have
//!   arrived.
//! - If the new pin is being fetched and the old pin has no root block, the old pin is removed immediately, unless it
//!   is itself a replacement.
//! - Requesting or editing the old pin cancels its pending replacements, and both pins remain.
//! - Deleting or replacing the new pin reverts the replacement.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get};
use axum::{Extension, Router};
use blockraft_catalog::PinId;
use blockraft_node::{Node, Owner, PinInfo, PinSet};
use tokio::time::timeout;

use crate::audit::AuditLogRecord;
use crate::caller::Caller;
use crate::handler_state::HandlerState;
use crate::rpc::guard::{BY_ADDRESS, CrossOriginReason, cross_origin_reason};
use crate::rpc::json::json;
use crate::rpc::options::{IGNORED, ignored_header};
use crate::rpc::query::RpcQuery;
use crate::token::TokenScope;

pub(crate) mod active_pins;
mod created_at;
mod entry;
pub(crate) mod error;
mod filter;
mod listing;
mod offer;
mod pin_request;
mod rows;
mod status;

pub(crate) use error::explained;

use entry::{PinEntry, parse_id};
use error::PinningError;
use filter::PinListFilter;
use offer::FetchCapability;
use pin_request::{ParsedPinRequest, placed};
use status::PinningStatus;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new()
        .route("/pins", get(list).post(add))
        .route("/pins/{requestid}", get(tell).post(replace).delete(remove))
        .route("/page/pins", get(rows::list))
        .route("/page/pins/{id}", delete(rows::remove))
        .layer(from_fn(guard))
}

/// Refuses cross-origin requests from web pages, and changes without the scope `pin`.
async fn guard(Extension(caller): Extension<Caller>, request: Request, next: Next) -> Result<Response, PinningError> {
    let (parts, body) = request.into_parts();
    if let Some(cross_origin_reason) = cross_origin_reason(&parts, &caller) {
        let refusal = match cross_origin_reason {
            CrossOriginReason::Name => BY_ADDRESS,
            CrossOriginReason::Page => "cross-origin browser requests are not allowed on this route",
        };
        return Err(PinningError::new(StatusCode::FORBIDDEN, refusal));
    }
    let scope = if matches!(parts.method, Method::GET | Method::HEAD) { TokenScope::Read } else { TokenScope::Pin };
    if !caller.may(scope) {
        return Err(PinningError::new(StatusCode::FORBIDDEN, format!("this needs a token with the scope {scope}")));
    }
    let takes_owner = parts.uri.path().starts_with("/pins/");
    let query = RpcQuery::parse(parts.uri.query().filter(|_| !parts.method.is_safe()).unwrap_or_default());
    let mut response = next.run(Request::from_parts(parts, body)).await;
    let ignored = query.pairs().map(|(name, _)| name).filter(|name| !(takes_owner && *name == OWNER));
    if let Some(Ok(names)) = ignored_header(ignored).map(HeaderValue::try_from) {
        response.headers_mut().insert(IGNORED, names);
    }
    Ok(response)
}

async fn list(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, PinningError> {
    let filter = PinListFilter::parse(request.uri().query().unwrap_or_default())?;
    let listing = listing::list(&served.node, &caller.pins(&served.node), &filter).await?;
    for entry in listing.entries.iter().filter(|entry| entry.status.is_unfinished()) {
        // Resume pinning on this node, since the node that began it may be down.
        let _goes_on = served.active_pins.begin(&served.node, entry.id, entry.pin.owner.as_ref());
    }
    Ok(json(StatusCode::OK, &listing.to_json(&FetchCapability::of(&served.node))))
}

async fn add(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, PinningError> {
    let ParsedPinRequest { pin_request, cid, expires, ignored } =
        read(request.into_body(), &served.node, &caller).await?;
    let pins = caller.pins(&served.node).expiring(expires);
    let id = placed(&pins, pins.submit_pin_request(pin_request).await, &cid).await?;
    respond(&served, &pins, id, StatusCode::ACCEPTED, ignored).await
}

async fn tell(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Response, PinningError> {
    respond(&served, &caller.pins(&served.node), parse_id(&id)?, StatusCode::OK, None).await
}

async fn replace(
    State(served): State<Arc<HandlerState>>,
    Path(id): Path<String>,
    Extension(caller): Extension<Caller>,
    Extension(AuditLogRecord(record)): Extension<AuditLogRecord>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Result<Response, PinningError> {
    let ParsedPinRequest { pin_request, cid, expires, ignored } =
        read(request.into_body(), &served.node, &caller).await?;
    let pins = caller.pins(&served.node).expiring(expires);
    let PinEntry { id: old, pin, .. } = PinEntry::read(&served.node, &pins, parse_id(&id)?).await?;
    record.about(|| [pin.cid.to_string(), pin.ordered_name().to_owned(), cid.to_string()]);
    check_owner(&pins, &pin, query.as_deref())?;
    record.affects(&pin.owner);
    let id = placed(&pins, pins.replace_pin_request(old, pin_request).await, &cid).await?;
    respond(&served, &pins, id, StatusCode::ACCEPTED, ignored).await
}

async fn remove(
    State(served): State<Arc<HandlerState>>,
    Path(id): Path<String>,
    Extension(AuditLogRecord(record)): Extension<AuditLogRecord>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, PinningError> {
    let pins = caller.pins(&served.node);
    let PinEntry { id, pin, .. } = PinEntry::read(&served.node, &pins, parse_id(&id)?).await?;
    record.about(|| [pin.cid.to_string(), pin.ordered_name().to_owned()]);
    check_owner(&pins, &pin, query.as_deref())?;
    record.affects(&pin.owner);
    pins.cancel(id).await?;
    Ok(StatusCode::ACCEPTED.into_response())
}

/// Refuses to remove a pin unless it belongs to the owner that the query names, or else to the caller.
///
/// Clients delete by filter, one id after the other, so an id alone doesn't show that the user meant a tenant's pin.
fn check_owner(pins: &PinSet, pin: &PinInfo, query: Option<&str>) -> Result<(), PinningError> {
    let query = RpcQuery::parse(query.unwrap_or_default());
    let meant = query.text(OWNER).or_else(|| pins.owner().map(Owner::as_str));
    if pin.owner.as_ref().map(Owner::as_str) == meant {
        return Ok(());
    }
    let refusal = match &pin.owner {
        Some(owner) => format!("the pin belongs to {owner}, and wasn't changed; to change it, add ?{OWNER}={owner}"),
        None => format!("the pin has no owner, and wasn't changed; to change it, leave out the parameter {OWNER}"),
    };
    Err(PinningError::new(StatusCode::FORBIDDEN, refusal))
}

async fn read(body: Body, node: &Node, caller: &Caller) -> Result<ParsedPinRequest, PinningError> {
    let late = |_| {
        PinningError::new(
            StatusCode::REQUEST_TIMEOUT,
            format!("the request body didn't arrive within {BODY_TIMEOUT:?}"),
        )
    };
    let bytes = timeout(BODY_TIMEOUT, to_bytes(body, BODY_BYTES_MAX)).await.map_err(late)?;
    let bytes = bytes
        .map_err(|_| PinningError::bad_request(format!("a pin request may have at most {BODY_BYTES_MAX} bytes")))?;
    let pin_request = ParsedPinRequest::parse(&bytes, node, caller)?;
    if let Some(account) = caller.account(node) {
        account.pay_for_roots(std::slice::from_ref(&pin_request.cid)).await.map_err(|error| match error {
            error if error.is_refusal() => PinningError::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string()),
            error => error.into(),
        })?;
    }
    Ok(pin_request)
}

/// Responds with the status of a pin, after first working on the pin if it is unfinished.
async fn respond(
    served: &HandlerState,
    pins: &PinSet,
    id: PinId,
    code: StatusCode,
    ignored: Option<String>,
) -> Result<Response, PinningError> {
    let mut entry = PinEntry::read(&served.node, pins, id).await?;
    // Before responding, wait a while for an unfinished pin to complete. Wait for a complete pin of unknown size too:
    // another task may have just completed it, and still be measuring it.
    if (entry.status.is_unfinished() || (entry.pin.is_complete && !entry.pin.is_measured))
        && let Some(work) = served.active_pins.begin(&served.node, id, entry.pin.owner.as_ref())
    {
        // After the timeout, the work continues in the background.
        let ended = timeout(served.config.response_timeouts.pin, work).await;
        entry = PinEntry::read(&served.node, pins, id).await?;
        if let Ok(Ok(Err(error))) = ended
            && error.is_unfit()
        {
            entry.status = PinningStatus::unfit(&error);
        }
    }
    pins.settle(&entry.pin).await;
    let mut told = entry.to_json(&FetchCapability::of(&served.node));
    if let Some(obstacle) = served.active_pins.obstacle(id).filter(|_| entry.status.is_unfinished()) {
        told["info"]["status_details"] = format!("pinning resumes when the bucket is available: {obstacle}").into();
    }
    if let Some(ignored) = ignored {
        told["info"]["ignored"] = ignored.into();
    }
    Ok(json(code, &told))
}

/// The query parameter that names the owner of a pin.
const OWNER: &str = "owner";

/// The maximum size of a pin request's body.
const BODY_BYTES_MAX: usize = 64 << 10;

/// The timeout for reading a pin request's body. A running request holds a slot that others could use.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests;
