//! Liveness and readiness checks.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;

use crate::handler_state::HandlerState;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new().route("/health", get("alive\n")).route("/ready", get(ready))
}

pub(crate) fn is_check(path: &str) -> bool {
    matches!(path, "/health" | "/ready")
}

async fn ready(State(served): State<Arc<HandlerState>>) -> (StatusCode, String) {
    match served.node.check_readiness().await {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")),
    }
}
