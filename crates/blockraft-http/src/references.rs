//! The references of users, for the web page.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use blockraft_catalog::{Label, ReferencePage, Reserved};
use blockraft_node::{Consistency, Node, Owner, ReadError};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::rpc::failure::Failure;
use crate::rpc::json::json as answer;
use crate::served::Served;

pub(crate) fn routes() -> Router<Arc<Served>> {
    Router::new().route("/references", get(list))
}

/// A page behind the name in the parameter `after`. A page may be empty without being the last.
async fn list(
    State(served): State<Arc<Served>>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let query = query.unwrap_or_default();
    let after = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "after");
    let after = after.map(|(_, name)| Label::new(name)).transpose();
    let after = after.map_err(|error| Failure::bad_request(error.to_string()))?;
    let page = match caller.owner() {
        Some(owner) => granted(&served.node, owner, after.as_ref()).await?,
        None => served.node.references(String::new(), after, PAGE, Consistency::default()).await?.value,
    };
    // The program's own references hold tokens, among other records.
    let shown = page.references.iter().filter(|(name, _)| !Reserved::covers(name.as_str()));
    let shown: Vec<Value> = shown
        .map(|(name, reference)| json!({ "name": name.as_str(), "cid": reference.target.0.to_string() }))
        .collect();
    // A cursor would tell the name of such a reference. The next name of a user comes behind all of them.
    let next = page.next.map(|next| {
        if Reserved::covers(next.as_str()) { format!("{}{}", Reserved::NAMESPACE, char::MAX) } else { next.into() }
    });
    let body = json!({ "references": shown, "next": next });
    Ok(([(header::CACHE_CONTROL, "no-store")], answer(StatusCode::OK, &body)).into_response())
}

/// The references that an owner may move. They fit on one page.
async fn granted(node: &Node, owner: &Owner, after: Option<&Label>) -> Result<ReferencePage, ReadError> {
    let names =
        node.owner(owner, Consistency::default()).await?.value.map(|record| record.references).unwrap_or_default();
    let mut references = Vec::new();
    for name in names.into_iter().filter(|name| after < Some(name)) {
        references.extend(node.reference(name.clone(), Consistency::Local).await?.value.map(|found| (name, found)));
    }
    Ok(ReferencePage { references, next: None })
}

const PAGE: usize = 200;
