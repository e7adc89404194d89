//! Adds the cluster's health verdict to the errors that a missing quorum causes.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::header;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use blockraft_node::Node;
use blockraft_protocol::health::HealthVerdict;

use crate::caller::Caller;
use crate::handler_state::HandlerState;
use crate::quorum_failure::QuorumFailure;

/// Adds middleware that appends the cluster's health verdict to no-quorum errors. Use it only on routes behind the
/// token check: the verdict names members, which the public and owners must not see.
pub(crate) fn with_verdict(router: Router<Arc<HandlerState>>, node: &Node) -> Router<Arc<HandlerState>> {
    let node = node.clone();
    router.layer(from_fn(move |request: Request, next: Next| {
        let node = node.clone();
        let caller = request.extensions().get::<Caller>().cloned();
        async move { explain(next.run(request).await, &node, caller.as_ref()).await }
    }))
}

/// Adds the verdict to a response that a missing quorum caused, if the caller is an operator.
pub(crate) async fn explain(mut response: Response, node: &Node, caller: Option<&Caller>) -> Response {
    let is_operator = caller.is_some_and(|caller| caller.owner().is_none());
    let Some(failure) = response.extensions_mut().remove::<QuorumFailure>() else { return response };
    if !is_operator || node.current_leader().is_some() {
        return response;
    }
    let verdict = HealthVerdict::of(&node.cluster_health().await.observations.without_causes());
    if verdict.explains_failed_writes() {
        *response.body_mut() = failure.explained(&verdict.to_string()).into_body();
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use axum::response::{IntoResponse, Response};
    use blockraft_node::WriteError;

    use super::explain;
    use crate::caller::Caller;
    use crate::pinning::error::PinningError;
    use crate::rpc::error::RpcError;
    use crate::tests::site::Site;
    use crate::{HttpConfig, Token, TokenName, TokenScope};

    const UNKNOWN: WriteError = WriteError::Unknown { reason: "why" };

    async fn has_verdict(error: Response, site: &Site, caller: Option<&Caller>) -> bool {
        let body = explain(error, &site.access.node, caller).await.into_body();
        String::from_utf8_lossy(&to_bytes(body, 16 << 10).await.unwrap()).contains("why; no quorum")
    }

    #[tokio::test]
    async fn only_an_operator_gets_the_verdict() {
        let site = Site::of(3, HttpConfig::new("1.2.3")).await;
        let name: TokenName = "ann".parse().unwrap();
        let (token, _text) = Token::issue_for("ann".parse().unwrap(), &name, [7; 32], TokenScope::Pin, None);
        for (caller, is_told) in
            [(Some(Caller::Local), true), (Some(Caller::Holder(name, token)), false), (None, false)]
        {
            for error in [RpcError::from(UNKNOWN).into_response(), PinningError::from(UNKNOWN).into_response()] {
                assert_eq!(has_verdict(error, &site, caller.as_ref()).await, is_told, "{caller:?}");
            }
        }
    }

    #[tokio::test]
    async fn words_in_a_message_bring_no_verdict() {
        let site = Site::of(3, HttpConfig::new("1.2.3")).await;
        let error = RpcError::new("/leader/quorum is not a directory: why").into_response();
        assert!(!has_verdict(error, &site, Some(&Caller::Local)).await);
    }
}
