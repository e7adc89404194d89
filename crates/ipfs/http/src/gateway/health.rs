//! Health checks on the gateway's port, for the hosts that have no content of their own under those paths.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;

use crate::gateway::origin::RequestOrigin;
use crate::gateway::resolved_name::linked_domain;
use crate::handler_state::HandlerState;
use crate::health::is_check;
use crate::hosts::HostTarget;

/// Passes health checks to `checks`, and all other requests to `gateway`. So the checks need no token, take no user
/// request slot, and don't wait for the cluster's settings.
pub(crate) fn with_checks(gateway: Router, checks: Router, served: &Arc<HandlerState>) -> Router {
    gateway.layer(from_fn_with_state((Arc::clone(served), checks), dispatch))
}

/// Marks the response for a domain without a DNSLink site.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MissingDnsLinkMarker;

async fn dispatch(
    State((served, checks)): State<(Arc<HandlerState>, Router)>,
    request: Request,
    next: Next,
) -> Response {
    if !is_check(request.uri().path()) || !matches!(*request.method(), Method::GET | Method::HEAD) {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    if let Some(origin) = RequestOrigin::of(&parts, &served) {
        let hosts = served.hosts();
        let name = origin.authority.host();
        let is_of_content = hosts.find(name).map(|host| host != HostTarget::Domain || hosts.site(name).is_some());
        let may_be_linked = served.node.swarm().is_some() && linked_domain(&origin, &parts).is_some();
        if is_of_content.unwrap_or(may_be_linked) {
            let response = next.run(Request::from_parts(parts.clone(), body)).await;
            // The health check gets this request if the host turns out to have no DNSLink site. Assume so after a 401
            // or 403 too: a private gateway refuses a load balancer's request before it looks for the DNSLink record.
            let is_refused = matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
            let is_unlinked = response.extensions().get::<MissingDnsLinkMarker>().is_some() || is_refused;
            if is_of_content.is_some() || !is_unlinked {
                return response;
            }
        }
    }
    let checked = TowerToHyperService::new(checks).call(Request::from_parts(parts, Body::empty()));
    let mut response = checked.await.into_response();
    // Forbid caching, because the host may later become a site with its own content at this path.
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
