//! Keeps the gateway from responding while its copy of the cluster's settings is outdated.

use axum::Router;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use blockraft_node::Node;
use tracing::debug;

/// Adds middleware that responds with status 503 if this node's copy of the cluster's settings can't be confirmed as
/// current. It must run before the access check, which needs the sites' host names from those settings.
pub(crate) fn gated(router: Router, node: Node) -> Router {
    router.layer(from_fn(move |request: Request, next: Next| {
        let node = node.clone();
        async move {
            let Err(error) = node.until_settings_hold().await else { return next.run(request).await };
            debug!(%error, "http_settings_not_confirmed");
            let headers = [(header::RETRY_AFTER, "1"), (header::CACHE_CONTROL, "no-store")];
            let text = "this node isn't up to date; retry later, or use another node\n";
            (StatusCode::SERVICE_UNAVAILABLE, headers, text).into_response()
        }
    }))
}
