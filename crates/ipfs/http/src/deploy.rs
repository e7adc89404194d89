//! `PUT /references/NAME`: pins content whose blocks are all stored, and points the reference at it.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use axum::routing::put;
use axum::{Extension, Router};
use blockraft_blocks::Cid;
use blockraft_catalog::{Label, ReservedReferenceKind};
use blockraft_input::escape::escaped;
use blockraft_node::{Consistency, Node, PinError, PinExtent};
use serde_json::json;

use crate::audit::AuditLogRecord;
use crate::caller::Caller;
use crate::handler_state::HandlerState;
use crate::node_access::NodeAccess;
use crate::references::history;
use crate::rpc::error::RpcError;
use crate::rpc::guard::cross_origin_reason;
use crate::rpc::json::json as answer;
use crate::rpc::pins::explained;
use crate::site_check::{is_symbolic_link, redirects_warnings};
use crate::token::TokenScope;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new().route("/references/{*name}", put(deploy).get(history))
}

async fn deploy(
    State(served): State<Arc<HandlerState>>,
    Path(name): Path<String>,
    Extension(caller): Extension<Caller>,
    request: Parts,
) -> Result<Response, RpcError> {
    if cross_origin_reason(&request, &caller).is_some() {
        return Err(RpcError::forbidden("cross-origin browser requests are not allowed on this route"));
    }
    let node = &served.node;
    let name = Label::new(name).map_err(|error| RpcError::bad_request(error.to_string()))?;
    check_right(node, &caller, &name).await?;
    if escaped(&name).to_string() != name.as_str() || name.as_str().trim() != name.as_str() {
        return Err(RpcError::bad_request("the name has invisible characters, or leading or trailing white space"));
    }
    let (cid, expected) = parse(request.uri.query().unwrap_or_default())?;
    if let Some(AuditLogRecord(record)) = request.extensions.get() {
        record.about(|| [name.to_string(), cid.to_string()]);
    }
    let access = NodeAccess { node: node.clone(), consistency: Consistency::default() };
    if is_symbolic_link(&access, &cid).await {
        return Err(RpcError::bad_request(format!("{cid} is a symbolic link, so the reference wasn't changed")));
    }
    if let Some(account) = caller.account(node) {
        account.pay_for_roots(std::slice::from_ref(&cid)).await?;
    }
    let expects = |before: Option<&Cid>| match &expected {
        ExpectedCid::Anything => true,
        ExpectedCid::Exactly(expected) => expected.as_ref() == before,
    };
    let refused =
        |status, failure: RpcError| Ok(answer(status, &failure.about("the reference wasn't changed").to_json()));
    let pins = caller.pins(node);
    let before = match Box::pin(pins.deploy(&name, &cid, &expects)).await {
        Err(error) if error.is_unfit() || matches!(error, PinError::Incomplete { .. }) => {
            return refused(StatusCode::CONFLICT, error.into());
        }
        before => explained(&pins, Some((&cid, PinExtent::Recursive)), before, RpcError::from).await?,
    };
    if !expects(before.as_ref()) {
        let found = before.map_or_else(|| "it doesn't exist".to_owned(), |before| format!("its CID is {before}"));
        return refused(StatusCode::PRECONDITION_FAILED, RpcError::new(found));
    }
    let warnings = Box::pin(redirects_warnings(&access, &cid)).await;
    let before = before.as_ref().map(Cid::to_string);
    let body = json!({ "name": name.as_str(), "cid": cid.to_string(), "before": before, "warnings": warnings });
    Ok(answer(StatusCode::OK, &body))
}

/// Checks that the caller may update the reference `name`. The catalog checks this too, but only after the deployment
/// has added its pin. Checking first also keeps later errors from revealing the CID of another owner's reference.
async fn check_right(node: &Node, caller: &Caller, name: &Label) -> Result<(), RpcError> {
    if ReservedReferenceKind::covers(name.as_str()) {
        return Err(RpcError::forbidden("names that begin with blockraft/ are reserved"));
    }
    let may_move = match caller.owner() {
        Some(owner) => {
            let record = node.owner(owner, Consistency::default()).await?.value;
            caller.may(TokenScope::Write) && record.is_some_and(|record| record.references.contains(name))
        }
        None => caller.may(TokenScope::Admin),
    };
    may_move.then_some(()).ok_or_else(|| {
        RpcError::forbidden(
            "this needs a token with the scope write whose owner was given the reference (`blockraft owner set OWNER \
             --ref NAME`), or the scope admin",
        )
    })
}

/// The CID that the reference must currently point to for the update to succeed.
enum ExpectedCid {
    Anything,
    /// The reference must point to this CID; with `None`, it must not exist.
    Exactly(Option<Cid>),
}

fn parse(query: &str) -> Result<(Cid, ExpectedCid), RpcError> {
    let usage = || RpcError::bad_request("send cid=CID, and optionally expect=CID or expect=none, each once");
    let mut cid = None;
    let mut expected = ExpectedCid::Anything;
    for (key, value) in form_urlencoded::parse(query.as_bytes()) {
        let parsed =
            value.parse::<Cid>().map_err(|_| RpcError::bad_request(format!("{key}: {value:?} is not a valid CID")));
        match (&*key, &expected) {
            ("cid", _) if cid.is_none() => cid = Some(parsed?),
            ("expect", ExpectedCid::Anything) => {
                expected = ExpectedCid::Exactly((value != "none").then_some(parsed).transpose()?);
            }
            _ => return Err(usage()),
        }
    }
    Ok((cid.ok_or_else(usage)?, expected))
}

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::{ExpectedCid, parse};

    #[test]
    fn mutated_deploy_queries_never_drop_a_parameter() {
        check_parser(&["cid=bafkqaaa", "expect=none&cid=bafkqaaa", "cid=bafkqaaa&expect=bafkqaaa"], |bytes| {
            let Ok((_, expected)) = parse(&String::from_utf8_lossy(bytes)) else { return false };
            let is_conditional = matches!(expected, ExpectedCid::Exactly(_));
            assert_eq!(form_urlencoded::parse(bytes).count(), 1 + usize::from(is_conditional));
            true
        });
    }
}
