//! The console's routes for its charts, for quotas and for tokens.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, put};
use axum::{Extension, Router};
use blockraft_catalog::{Label, ReferenceChange};
use blockraft_input::size;
use blockraft_node::{Consistency, Node, Owner, OwnerUpdate, ReferenceError};
use serde_json::{Value, json};

use crate::audit::AuditLogRecord;
use crate::caller::Caller;
use crate::handler_state::HandlerState;
use crate::rpc::error::RpcError;
use crate::rpc::guard::{BY_ADDRESS, CrossOriginReason, cross_origin_reason};
use crate::rpc::json::json as answer;
use crate::token::{TOKENS, Token, TokenName, TokenScope};
use crate::traffic::RouteGroup;

/// Returns the console's routes. Owner and token names are query parameters, because browsers remove the valid names
/// `.` and `..` from a path.
pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new()
        .route("/page/activity", get(activity))
        .route("/page/quota", put(set_quota))
        .route("/page/tokens", get(list_tokens).delete(revoke_token))
}

/// Counters since the node's start, and the cluster's size. Reads no disk, and needs no quorum.
async fn activity(State(served): State<Arc<HandlerState>>) -> Response {
    let node = &served.node;
    // Count only gateway, RPC and pinning requests, so that the web console's own polling isn't included.
    let statuses =
        [RouteGroup::Gateway, RouteGroup::Rpc, RouteGroup::Pins].map(|route| &served.traffic.of(route).statuses);
    let requests: u64 = statuses.into_iter().flatten().map(|count| count.load(Ordering::Relaxed)).sum();
    let stages = node.put_times().stages;
    let puts: u64 = stages.iter().filter(|times| times.stage == "put").flat_map(|times| &times.times.counts).sum();
    let bytes = node.status().catalog.bytes;
    uncached(&json!({ "http_requests": requests, "block_reads": node.gets(), "block_writes": puts, "bytes": bytes }))
}

async fn set_quota(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    request: Parts,
) -> Result<Response, RpcError> {
    require_admin(&request, &caller)?;
    let [Some(owner), Some(quota)] = parameters(request.uri.query(), ["owner", "quota"])? else {
        return Err(RpcError::bad_request("send owner=NAME, and quota=SIZE or quota=none"));
    };
    let owner = Owner::new(owner).map_err(|error| RpcError::bad_request(error.to_string()))?;
    let quota = (quota != "none").then(|| size::parse(&quota)).transpose();
    let quota = quota.map_err(|error| RpcError::bad_request(format!("the quota is invalid: {error}")))?;
    audit(&request, &[owner.to_string(), quota.map_or("no-quota".to_owned(), |bytes| format!("quota:{bytes}"))]);
    // Check that the owner exists, because `set_owner` would otherwise create it.
    if served.node.owner(&owner, Consistency::Linearizable).await?.value.is_none() {
        return Ok(not_found("there is no such owner"));
    }
    let mut update = OwnerUpdate::default();
    update.quota = Some(quota);
    served.node.set_owner(None, owner.clone(), update).await?;
    Ok(uncached(&json!({ "name": owner.as_str(), "quota": quota })))
}

/// A page of the tokens whose names follow the parameter `after`, without the hashes of their secrets.
async fn list_tokens(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    request: Parts,
) -> Result<Response, RpcError> {
    require_admin(&request, &caller)?;
    let [after] = parameters(request.uri.query(), ["after"])?;
    let after = after.map(|name| Label::new(format!("{TOKENS}{name}"))).transpose();
    let after = after.map_err(|error| RpcError::bad_request(error.to_string()))?;
    let node = &served.node;
    let page = node.references(TOKENS.to_owned(), after, PAGE, Consistency::Linearizable).await?.value;
    let mut tokens = Vec::new();
    for (label, reference) in &page.references {
        let Some(name) = label.as_str().strip_prefix(TOKENS).and_then(|name| name.parse::<TokenName>().ok()) else {
            continue;
        };
        // A token that a later release wrote may not decode. List it by name alone, so that it can still be revoked.
        let token = Token::from_target(&reference.target).ok();
        let mut used = None;
        if let Some(token) = token.as_ref().filter(|token| token.quota.is_some()) {
            let usage = node.reference(name.usage_label(), Consistency::Local).await?.value;
            used = token.used(usage.as_ref().map(|usage| &usage.target)).ok();
        }
        let token = token.as_ref();
        tokens.push(json!({
            "name": name.to_string(),
            "scope": token.map(|token| token.scope.to_string()),
            "owner": token.and_then(Token::owner).map(Owner::as_str),
            "quota": token.and_then(|token| token.quota),
            "used": used,
            "end": token.and_then(|token| token.end),
            "current": matches!(&caller, Caller::Holder(own, _) if *own == name),
        }));
    }
    let next = page.next.as_ref().and_then(|label| label.as_str().strip_prefix(TOKENS));
    Ok(uncached(&json!({ "tokens": tokens, "next": next })))
}

async fn revoke_token(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    request: Parts,
) -> Result<Response, RpcError> {
    require_admin(&request, &caller)?;
    let [name] = parameters(request.uri.query(), ["name"])?;
    let name =
        name.unwrap_or_default().parse::<TokenName>().map_err(|error| RpcError::bad_request(error.to_string()))?;
    audit(&request, &[name.to_string()]);
    let existed = delete_reference(&served.node, name.token_label()).await?;
    // Ignore a failure to delete the usage record: the token is already revoked, and a later token of the same name
    // ignores the old record.
    let _leftover_is_harmless = delete_reference(&served.node, name.usage_label()).await;
    Ok(if existed { StatusCode::NO_CONTENT.into_response() } else { not_found("there is no such token") })
}

/// Deletes a reference, and returns whether it existed.
async fn delete_reference(node: &Node, name: Label) -> Result<bool, RpcError> {
    for _ in 0..DELETE_ATTEMPTS_MAX {
        let Some(found) = node.reference(name.clone(), Consistency::Linearizable).await?.value else {
            return Ok(false);
        };
        let change = ReferenceChange { name: name.clone(), expected: Some(found.target), target: None };
        match node.change_reference(change).await {
            Ok(_) => return Ok(true),
            Err(ReferenceError::Differs { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(RpcError::new("another client keeps changing the token; try again"))
}

fn require_admin(request: &Parts, caller: &Caller) -> Result<(), RpcError> {
    match cross_origin_reason(request, caller) {
        Some(CrossOriginReason::Page) => {
            Err(RpcError::forbidden("cross-origin browser requests are not allowed on this route"))
        }
        Some(CrossOriginReason::Name) => Err(RpcError::forbidden(BY_ADDRESS)),
        None if caller.may(TokenScope::Admin) => Ok(()),
        None => Err(RpcError::forbidden("this requires a token with the scope admin")),
    }
}

/// The values of the query's parameters `names`. Any other parameter, or a repeated one, is an error.
fn parameters<const N: usize>(query: Option<&str>, names: [&str; N]) -> Result<[Option<String>; N], RpcError> {
    let mut values = [const { None }; N];
    for (key, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match names.iter().zip(&mut values).find(|(name, _)| **name == key) {
            Some((_, slot @ None)) => *slot = Some(value.into_owned()),
            _ => return Err(RpcError::bad_request(format!("send only {}, at most once", names.join(" and ")))),
        }
    }
    Ok(values)
}

fn audit(request: &Parts, objects: &[String]) {
    if let Some(AuditLogRecord(record)) = request.extensions.get() {
        record.about(|| objects);
    }
}

fn uncached(body: &Value) -> Response {
    ([(header::CACHE_CONTROL, "no-store")], answer(StatusCode::OK, body)).into_response()
}

fn not_found(message: &str) -> Response {
    answer(StatusCode::NOT_FOUND, &RpcError::new(message).to_json())
}

const PAGE: usize = 100;

const DELETE_ATTEMPTS_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::parameters;

    #[test]
    fn mutated_console_queries_never_drop_a_parameter() {
        check_parser(&["owner=ann&quota=1GiB", "quota=none"], |bytes| {
            let query = String::from_utf8_lossy(bytes);
            let Ok(values) = parameters(Some(&query), ["owner", "quota"]) else { return false };
            assert_eq!(form_urlencoded::parse(query.as_bytes()).count(), values.iter().flatten().count());
            true
        });
    }
}
