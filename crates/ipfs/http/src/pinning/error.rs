//! Errors in the format of the Pinning Service API: `{"error":{"reason","details"}}`.

use std::error::Error;

use axum::Router;
use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use blockraft_node::ErrorKind;
use serde_json::json;

use crate::quorum_failure::marked;
use crate::rpc::error::RpcError;
use crate::rpc::json::json as answer;

/// A refused or failed request.
#[derive(Debug)]
pub(crate) struct PinningError {
    status: StatusCode,
    kind: ErrorKind,
    details: String,
}

impl PinningError {
    pub(crate) fn new(status: StatusCode, details: impl Into<String>) -> Self {
        Self { status, kind: ErrorKind::Failed, details: details.into() }
    }

    pub(crate) fn bad_request(details: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, details)
    }
}

/// Reports that the cluster can't respond now, with the message of the error and all its causes.
impl<E: Error + Send + Sync + 'static> From<E> for PinningError {
    fn from(error: E) -> Self {
        let failure = RpcError::from(error);
        Self { kind: failure.kind(), ..Self::new(StatusCode::SERVICE_UNAVAILABLE, failure.message()) }
    }
}

impl IntoResponse for PinningError {
    fn into_response(self) -> Response {
        // Derive the reason from the status, in the specification's style, such as `NOT_FOUND`.
        let status = self.status;
        let reason = status.canonical_reason().unwrap_or("error").to_uppercase().replace([' ', '-'], "_");
        marked(self.kind, self.details, move |details| {
            answer(status, &json!({ "error": { "reason": reason, "details": details } }))
        })
    }
}

/// Converts error responses from the middleware to the same format.
pub(crate) fn explained(router: Router) -> Router {
    router.layer(from_fn(async |request: Request, next: Next| {
        let response = next.run(request).await;
        let is_refusal = response.status().is_client_error() || response.status().is_server_error();
        if !is_refusal || is_json(response.headers()) {
            return response;
        }
        let (mut parts, body) = response.into_parts();
        let text = to_bytes(body, TEXT_BYTES_MAX).await.unwrap_or_default();
        let details = String::from_utf8_lossy(&text).trim().to_owned();
        let mut explained = PinningError::new(parts.status, details).into_response();
        parts.headers.remove(CONTENT_TYPE);
        parts.headers.remove(CONTENT_LENGTH);
        explained.headers_mut().extend(parts.headers);
        explained
    }))
}

fn is_json(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/json"))
}

const TEXT_BYTES_MAX: usize = 4 << 10;
