//! The owners with their usage, for the web page.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use blockraft_catalog::Label;
use blockraft_node::{Consistency, Owner};
use serde_json::json;

use crate::handler_state::HandlerState;
use crate::rpc::error::RpcError;
use crate::rpc::json::json as answer;

/// A page of the owners whose names follow the parameter `after`. Owners' tokens can't use this route.
pub(super) async fn list(
    State(served): State<Arc<HandlerState>>,
    RawQuery(query): RawQuery,
) -> Result<Response, RpcError> {
    let mut after = None;
    for (key, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        let owner = Owner::new(value).ok().filter(|_| key == "after");
        after = Some(owner.ok_or_else(|| RpcError::bad_request("the only parameter is after=OWNER"))?);
    }
    let page = served.node.owners(after, PAGE, Consistency::default()).await?.value;
    let owners = page.items.iter().map(|(owner, record)| {
        json!({
            "name": owner.as_str(), "used": record.usage.bytes(), "quota": record.quota, "pins": record.usage.pins,
            "may_share": record.may_share, "references": Vec::from_iter(record.references.iter().map(Label::as_str)),
        })
    });
    let body = json!({ "owners": Vec::from_iter(owners), "next": page.next.as_ref().map(Owner::as_str) });
    Ok(([(header::CACHE_CONTROL, "no-store")], answer(StatusCode::OK, &body)).into_response())
}

const PAGE: usize = 100;
