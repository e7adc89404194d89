//! The pins on the web page: `/page/pins` and `/page/pins/{id}`.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use blockraft_catalog::PinQuery;
use blockraft_node::{Consistency, PinExtent, PinRow, PinSearch, UnpinExtentFilter, UnpinOptions};
use serde_json::{Value, json};

use crate::audit::AuditLogRecord;
use crate::caller::Caller;
use crate::handler_state::HandlerState;
use crate::pinning::entry::parse_id;
use crate::pinning::error::PinningError;
use crate::pinning::pin_request::parse_cid;
use crate::rpc::json::json as answer;
use crate::token::TokenScope;

/// A page of the caller's pins, with their number, and the caller's scope and usage. A page may be empty without being
/// the last.
pub(super) async fn list(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, PinningError> {
    let mut search = PinSearch::default();
    let mut cid_part = String::new();
    for (key, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match (&*key, &*value) {
            ("search", text) => search.text = text.to_owned(),
            ("cid_part", text) => cid_part = text.to_owned(),
            ("stuck", "true" | "false") => search.is_stuck = value == "true",
            ("after", cursor) => search.after = Some(cursor.to_owned()),
            _ => return Err(PinningError::bad_request(PARAMETERS)),
        }
    }
    let pins = caller.pins(&served.node);
    // The catalog can't search for a part of a CID, so scan many pins and filter them here. Retry with fewer if the
    // matches overfill the page.
    let mut limit = if cid_part.is_empty() { PAGE } else { SCANNED_MAX };
    let page = loop {
        let page = pins.rows(&search, limit).await?;
        let page =
            page.ok_or_else(|| PinningError::bad_request("`after` must be the `next` of an earlier response"))?;
        let mut page = page.value;
        page.pins.retain(|pin| cid_part.is_empty() || pin.cid.to_string().contains(&cid_part));
        if page.pins.len() <= PAGE || limit == PAGE {
            break page;
        }
        limit = PAGE;
    };
    let mut unfinished = PinQuery::default();
    unfinished.is_complete = Some(false);
    let total = pins.count(&PinQuery::default(), Consistency::Local).await?;
    let unfinished = pins.count(&unfinished, Consistency::Local).await?;
    let rows: Vec<Value> = page.pins.iter().map(to_json).collect();
    let mut body = json!({ "pins": rows, "next": page.next, "total": total, "unfinished": unfinished });
    let scope = [TokenScope::Admin, TokenScope::Pin, TokenScope::Write].into_iter().find(|scope| caller.may(*scope));
    body["scope"] = json!(scope.unwrap_or(TokenScope::Read).to_string());
    if let Some(owner) = caller.owner() {
        let record = served.node.owner(owner, Consistency::Local).await?.value.unwrap_or_default();
        body["owner"] = json!({ "name": owner.as_str(), "used": record.usage.bytes(), "quota": record.quota });
    }
    Ok(([(header::CACHE_CONTROL, "no-store")], answer(StatusCode::OK, &body)).into_response())
}

/// Removes a pin that the web page lists.
pub(super) async fn remove(
    State(served): State<Arc<HandlerState>>,
    Path(id): Path<String>,
    Extension(caller): Extension<Caller>,
    Extension(AuditLogRecord(record)): Extension<AuditLogRecord>,
) -> Result<StatusCode, PinningError> {
    let pins = caller.pins(&served.node);
    let absent = || PinningError::new(StatusCode::NOT_FOUND, "there is no such pin; reload the list");
    for extent in [PinExtent::Direct, PinExtent::Recursive] {
        if let Some(cid) = id.strip_prefix(word(extent)).and_then(|rest| rest.strip_prefix('-')) {
            let options = UnpinOptions::new(UnpinExtentFilter::Only(extent)).named("");
            return pins
                .remove(&parse_cid(cid)?, &options)
                .await?
                .value
                .map(|_| StatusCode::ACCEPTED)
                .ok_or_else(absent);
        }
    }
    let id = parse_id(&id)?;
    let pin = pins.get(id, Consistency::Linearizable).await?.ok_or_else(absent)?;
    record.about(|| [pin.cid.to_string(), pin.ordered_name().to_owned()]);
    record.affects(&pin.owner);
    pins.cancel(id).await?;
    // A pin that keeps a version of a reference survives `cancel`, so report a conflict. Check that the pin really
    // survived: the pin of an interrupted deploy has the same kind of name, but can be removed.
    if let Some(reference) = pin.name.kept_reference()
        && pins.get(id, Consistency::Linearizable).await?.is_some()
    {
        let refusal = format!("the pin keeps a version of the reference {reference:?}; see `blockraft ref keep`");
        return Err(PinningError::new(StatusCode::CONFLICT, refusal));
    }
    Ok(StatusCode::ACCEPTED)
}

fn to_json(pin: &PinRow) -> Value {
    // A pin without an id has neither name nor owner, so its type and CID identify it.
    let id = pin.id.clone().unwrap_or_else(|| format!("{}-{}", word(pin.extent), pin.cid));
    json!({
        "id": id, "cid": pin.cid.to_string(), "type": word(pin.extent), "name": pin.name, "owner": pin.owner,
        "bytes": pin.bytes, "created": pin.created, "expires": pin.expires, "state": pin.state(),
        "reason": pin.obstacle, "reference": pin.reference,
    })
}

fn word(extent: PinExtent) -> &'static str {
    if extent == PinExtent::Direct { "direct" } else { "recursive" }
}

const PAGE: usize = 50;

/// The maximum number of pins that one request scans when it filters by a substring of the CID.
const SCANNED_MAX: usize = 1_000;

const PARAMETERS: &str = "the parameters are search=TEXT, cid_part=TEXT, stuck=true and after=NEXT";
