//! Adds the cluster's health verdict to the errors that a missing quorum causes.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, HttpBody, to_bytes};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use blockraft_health::Verdict;
use blockraft_node::Node;
use serde_json::Value;

use crate::caller::Caller;
use crate::served::Served;

/// For routes behind the token check: the verdict names members, which is not for the public or for owners.
pub(crate) fn with_verdict(router: Router<Arc<Served>>, node: &Node) -> Router<Arc<Served>> {
    let node = node.clone();
    router.layer(from_fn(move |request: Request, next: Next| {
        let node = node.clone();
        let caller = request.extensions().get::<Caller>().cloned();
        async move { explain(next.run(request).await, &node, caller.as_ref()).await }
    }))
}

async fn explain(response: Response, node: &Node, caller: Option<&Caller>) -> Response {
    let is_operator = caller.is_some_and(|caller| caller.owner().is_none());
    // As in Kubo, the RPC reports all failures of the node with status 500.
    let has_failed = matches!(response.status(), StatusCode::SERVICE_UNAVAILABLE | StatusCode::INTERNAL_SERVER_ERROR);
    let is_short = response.body().size_hint().exact().is_some_and(|bytes| bytes <= ERROR_BYTES_MAX as u64);
    if !is_operator || !has_failed || !is_short || node.current_leader().is_some() {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let mut error = to_bytes(body, ERROR_BYTES_MAX).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&error).into_owned();
    // Clients match the exact texts of other errors, such as that of an absent block.
    if CONSENSUS_WORDS.iter().any(|words| text.contains(words)) {
        let verdict = Verdict::of(&node.cluster_health().await.observations.without_causes());
        if verdict.explains_failed_writes() {
            error = appended(&text, &verdict.to_string()).into();
            parts.headers.remove(header::CONTENT_LENGTH);
        }
    }
    Response::from_parts(parts, Body::from(error))
}

/// Extends the message in an error of the RPC, of the Pinning Service API, or in plain text.
fn appended(error: &str, verdict: &str) -> String {
    let Ok(mut object) = serde_json::from_str::<Value>(error) else {
        return format!("{}; {verdict}\n", error.trim_end());
    };
    for field in ["/Message", "/error/details"] {
        if let Some(Value::String(message)) = object.pointer_mut(field) {
            *message = format!("{message}; {verdict}");
        }
    }
    format!("{object}\n")
}

/// Errors wrap each other transparently, which hides their types.
const CONSENSUS_WORDS: [&str; 4] = ["leader", "quorum", "up-to-date", "outcome"];

const ERROR_BYTES_MAX: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use axum::http::StatusCode;
    use axum::response::IntoResponse;

    use super::{ERROR_BYTES_MAX, appended, explain};
    use crate::caller::Caller;
    use crate::tests::site::Site;
    use crate::{HttpConfig, Scope, Token, TokenName};

    #[tokio::test]
    async fn only_an_operator_gets_the_verdict() {
        let site = Site::of(3, HttpConfig::new("1.2.3")).await;
        let name: TokenName = "ann".parse().unwrap();
        let (token, _text) = Token::issue_for("ann".parse().unwrap(), &name, [7; 32], Scope::Pin, None);
        for (caller, is_told) in
            [(Some(Caller::Local), true), (Some(Caller::Holder(name, token)), false), (None, false)]
        {
            let error = (StatusCode::SERVICE_UNAVAILABLE, "no leader").into_response();
            let body = explain(error, &site.access.node, caller.as_ref()).await.into_body();
            let text = to_bytes(body, ERROR_BYTES_MAX).await.unwrap();
            assert_eq!(text.starts_with(b"no leader; no quorum"), is_told, "{caller:?}: {text:?}");
        }
    }

    #[test]
    fn the_verdict_joins_the_message_in_each_format() {
        assert_eq!(appended("no leader\n", "V"), "no leader; V\n");
        assert_eq!(appended(r#"{"Message":"no leader"}"#, "V"), "{\"Message\":\"no leader; V\"}\n");
        assert_eq!(appended(r#"{"error":{"details":"a"}}"#, "V"), "{\"error\":{\"details\":\"a; V\"}}\n");
    }
}
