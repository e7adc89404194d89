//! The references of users, for the web page.

use std::collections::BTreeMap;
use std::iter::once;
use std::sync::Arc;

use axum::extract::{Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use blockraft_catalog::{Label, Reference, ReferencePage, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::{Consistency, Node, Owner, ReadError};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::handler_state::HandlerState;
use crate::rpc::error::RpcError;
use crate::rpc::json::json as answer;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new().route("/references", get(list))
}

/// A page of the references that follow the name in the parameter `after`. A page may be empty without being the last.
async fn list(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, RpcError> {
    let query = query.unwrap_or_default();
    let after = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "after");
    let after = after.map(|(_, name)| Label::new(name)).transpose();
    let after = after.map_err(|error| RpcError::bad_request(error.to_string()))?;
    let page = match caller.owner() {
        Some(owner) => granted(&served.node, owner, after.as_ref()).await?,
        None => served.node.references(String::new(), after, PAGE, Consistency::default()).await?.value,
    };
    // Hide the reserved references, which hold tokens and other internal records.
    let shown = page.references.iter().filter(|(name, _)| !ReservedReferenceKind::covers(name.as_str()));
    let hosts = served.hosts();
    let shown: Vec<Value> = shown
        .map(|(name, reference)| {
            let sites = hosts.sites().filter(|(_, served)| *served == name.as_str()).map(|(host, _)| host);
            json!({ "name": name.as_str(), "cid": reference.target.0.to_string(), "hosts": Vec::from_iter(sites) })
        })
        .collect();
    // The cursor must not reveal the name of a reserved reference, so replace such a name with one that sorts after all
    // reserved names.
    let next = page.next.map(|next| {
        if ReservedReferenceKind::covers(next.as_str()) {
            format!("{}{}", ReservedReferenceKind::NAMESPACE, char::MAX)
        } else {
            next.into()
        }
    });
    let body = json!({ "references": shown, "next": next });
    Ok(([(header::CACHE_CONTROL, "no-store")], answer(StatusCode::OK, &body)).into_response())
}

/// Lists the current and earlier targets of a reference, the current one first. An owner can't see the references of
/// other owners.
pub(crate) async fn history(
    State(served): State<Arc<HandlerState>>,
    Path(name): Path<String>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, RpcError> {
    let node = &served.node;
    let name = Label::new(name).map_err(|error| RpcError::bad_request(error.to_string()))?;
    let mut found = node.reference(name.clone(), Consistency::default()).await?.value;
    if let Some(owner) = caller.owner() {
        let record = node.owner(owner, Consistency::Local).await?.value;
        found = found.filter(|_| record.is_some_and(|record| record.references.contains(&name)));
    }
    let Some(reference) = found.filter(|_| !ReservedReferenceKind::covers(name.as_str())) else {
        return Ok(answer(StatusCode::NOT_FOUND, &RpcError::new("there is no such reference").to_json()));
    };
    if query.is_some_and(|query| !query.is_empty()) {
        return Err(RpcError::bad_request("GET takes no parameters; use PUT to change the reference"));
    }
    let mut times = BTreeMap::new();
    if let Some(name) = name.times_reference() {
        let records = node.reference(name, Consistency::Local).await?.value.into_iter().flat_map(targets);
        times.extend(records.filter_map(|(record, _)| record.record::<(u64, u64)>().ok()));
    }
    let mut versions = Vec::new();
    for (ReferenceTarget(cid), index) in targets(reference) {
        let pins = node.pin_set().of(&cid).await?;
        // Hide earlier versions that the calling owner hasn't pinned: a CID is enough to read content, and the
        // reference may have belonged to another owner.
        let is_foreign = caller.owner().is_some_and(|owner| pins.iter().all(|pin| pin.owner.as_ref() != Some(owner)));
        if is_foreign && !versions.is_empty() {
            continue;
        }
        let keeper = pins.iter().rfind(|pin| {
            let is_visible = caller.owner().is_none_or(|owner| pin.owner.as_ref() == Some(owner));
            pin.keeps_dag() && (is_visible || pin.name.kept_reference() == Some(name.as_str()))
        });
        let is_pinned = match keeper.and_then(|pin| pin.id) {
            Some(id) => node.lost_blocks_of_pin(id, 1).await?.is_empty(),
            None => keeper.is_some(),
        };
        versions.push(json!({ "cid": cid.to_string(), "time": times.get(&index), "pinned": is_pinned }));
    }
    let body = json!({ "versions": versions });
    Ok(([(header::CACHE_CONTROL, "no-store")], answer(StatusCode::OK, &body)).into_response())
}

/// Returns the current and earlier targets of a reference, each with the log index that set it.
fn targets(reference: Reference) -> Vec<(ReferenceTarget, u64)> {
    let all = once((reference.target, reference.set)).chain(reference.history);
    all.map(|(target, set)| (target, set.index.0)).collect()
}

/// Lists the references that an owner may update. They fit on one page.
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
