//! Access control for routes. A route is open to token holders or to all clients; local programs need no token until
//! the cluster has created one.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use blockraft_catalog::Reference;
use blockraft_node::token::parse;
use blockraft_node::{Consistency, ReadError};
use tokio::time::Instant;

use crate::access::authorization::{bearer, may_be_ours};
use crate::access::first_token::ReplicaFreshness;
use crate::access::host_check::AllowedHosts;
use crate::api_origin::AllowedOriginMarker;
use crate::audit;
use crate::caller::{AddressScope, Caller, is_browser, is_forwarded};
use crate::connections::fair_slots::{ClientShareKey, FairRequestSlots};
use crate::connections::source::RequestSource;
use crate::handler_state::HandlerState;
use crate::no_quorum::explain;
use crate::owner_access::allows_route;
use crate::pinning::error::PinningError;
use crate::position::may_write;
use crate::rpc::error::RpcError;
use crate::rpc::upload::drain_refused;
use crate::token::Token;

mod authorization;
pub(crate) mod first_token;
mod host_check;

/// The clients that may use a group of routes. If the cluster has never had a token, local programs may use the routes
/// as well.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteAudience {
    /// All clients.
    Everybody,
    /// Holders of tokens, and all clients if the settings open the gateway for reading.
    Readers,
    /// Holders of tokens.
    Holders,
}

/// Why a request isn't served.
#[derive(Debug)]
enum AccessDenial {
    Refused(StatusCode, &'static str),
    /// This member couldn't determine whether the cluster has ever had a token, and so whether one is required.
    Undecided(ReadError),
}

/// Adds middleware that rejects requests from clients outside `audience`, and attaches the [`Caller`] to all other
/// requests.
pub(crate) fn guarded(
    router: Router,
    served: &Arc<HandlerState>,
    address_scope: AddressScope,
    audience: RouteAudience,
) -> Router {
    let served = Arc::clone(served);
    let drains = FairRequestSlots::default();
    router.layer(from_fn(move |request: Request, next: Next| {
        let served = Arc::clone(&served);
        let drains = drains.clone();
        async move {
            let freshness = freshness_for(&request);
            let (mut parts, body) = request.into_parts();
            let has_credentials = parts.headers.contains_key(header::AUTHORIZATION);
            let mut response = match caller(&served, address_scope, audience, &parts, freshness).await {
                Ok(caller) => {
                    // Remove the credentials, so that the inner handlers can't log them.
                    parts.headers.remove(header::AUTHORIZATION);
                    let record = audit::admit(&mut parts, &caller);
                    let is_barred = audience == RouteAudience::Holders
                        && caller.owner().is_some()
                        && !allows_route(parts.uri.path());
                    let is_provisional = matches!(caller, Caller::Local)
                        && freshness != ReplicaFreshness::Current
                        && !is_always_open(&served, audience);
                    parts.extensions.insert(caller);
                    let response = if is_barred {
                        drain(&drains, &parts, body).await;
                        refusal(StatusCode::FORBIDDEN, FOR_OPERATORS)
                    } else if is_provisional {
                        unless_token_arrived(&served, next.run(Request::from_parts(parts, body)).await).await
                    } else {
                        next.run(Request::from_parts(parts, body)).await
                    };
                    audit::end(&record, response.status());
                    response
                }
                Err(denial) => {
                    drain(&drains, &parts, body).await;
                    denial.explained(&served, &parts).await
                }
            };
            if has_credentials {
                keep_private(response.headers_mut());
            }
            response
        }
    }))
}

fn freshness_for(request: &Request) -> ReplicaFreshness {
    if may_write(request) {
        ReplicaFreshness::Current
    } else if request.method().is_safe() {
        ReplicaFreshness::Local
    } else {
        ReplicaFreshness::Recent
    }
}

/// Replaces the response to a tokenless read with an error if the local replica learned of the cluster's first token
/// while the request ran.
async fn unless_token_arrived(served: &HandlerState, response: Response) -> Response {
    match served.first_token.was_created(&served.node, ReplicaFreshness::Local).await {
        Ok(false) => response,
        Ok(true) => refusal(StatusCode::UNAUTHORIZED, MISSING),
        Err(_) => refusal(StatusCode::SERVICE_UNAVAILABLE, UNDECIDED),
    }
}

/// Marks a response as private in `Cache-Control`. Otherwise a shared cache could serve it to clients that lack the
/// token or the proxy's password.
fn keep_private(headers: &mut HeaderMap) {
    let control = headers.get(header::CACHE_CONTROL).and_then(|control| control.to_str().ok()).unwrap_or("private");
    let mut control = control.replace("public", "private");
    if !["private", "no-store", "no-cache"].iter().any(|directive| control.contains(directive)) {
        control.insert_str(0, "private, ");
    }
    if let Ok(control) = HeaderValue::try_from(control) {
        headers.insert(header::CACHE_CONTROL, control);
    }
}

async fn caller(
    served: &HandlerState,
    address_scope: AddressScope,
    audience: RouteAudience,
    request: &Parts,
    freshness: ReplicaFreshness,
) -> Result<Caller, AccessDenial> {
    let config = &served.config;
    let has_credentials = request.headers.contains_key(header::AUTHORIZATION);
    // Ignore credentials that aren't a blockraft token on routes that need none: proxies forward their own passwords,
    // and pinning clients always send some token.
    let has_token = match audience {
        RouteAudience::Everybody => false,
        RouteAudience::Readers => has_credentials && may_be_ours(request),
        RouteAudience::Holders => may_be_ours(request),
    };
    if has_token {
        return holder(served, audience, request).await;
    }
    let check_host = |hosts: AllowedHosts| {
        hosts.check(served, request).map_err(|text| AccessDenial::Refused(StatusCode::FORBIDDEN, text))
    };
    // If the gateway is partly public, don't trust loopback connections: a public site is often behind a proxy, whose
    // requests can look local.
    let is_partly_open = audience == RouteAudience::Readers && config.public_shared;
    let is_public = audience == RouteAudience::Readers && (config.public_reads || is_partly_open);
    let is_direct = address_scope == AddressScope::Loopback
        && !is_partly_open
        && !config.tokens_on_loopback
        && !is_forwarded(&request.headers);

    if audience == RouteAudience::Everybody {
        // These routes (health checks and the web console's static files) expose no data. So apply the host name check
        // against DNS rebinding only until the cluster has a token, which then protects the other routes.
        if is_direct
            && let Err(denial) = check_host(AllowedHosts::Loopback)
            && !matches!(served.first_token.was_created(&served.node, ReplicaFreshness::Local).await, Ok(true))
        {
            return Err(denial);
        }
        return Ok(Caller::Reader);
    }
    if is_direct {
        let needs_token = if is_always_open(served, audience) {
            Ok(false)
        } else {
            served.first_token.was_created(&served.node, freshness).await
        };
        if !matches!(needs_token, Ok(true)) {
            if audience == RouteAudience::Holders {
                check_host(AllowedHosts::Loopback)?;
            } else if !is_public {
                check_host(if config.insecure { AllowedHosts::Network } else { AllowedHosts::Gateway })?;
            }
            return needs_token.map(|_| Caller::Local).map_err(AccessDenial::Undecided);
        }
    }
    if config.insecure {
        // The host check against DNS rebinding isn't needed with TLS, since the certificate doesn't match an attacker's
        // name. Nor is it needed for a write without browser headers, since browsers add such headers to every request
        // that isn't a plain read.
        let has_tls = address_scope == AddressScope::Elsewhere && config.tls.is_some();
        let is_of_program = !request.method.is_safe() && !is_browser(&request.headers);
        if !(is_public || has_tls || is_of_program || request.extensions.get::<AllowedOriginMarker>().is_some()) {
            check_host(AllowedHosts::Network)?;
        }
        return Ok(Caller::Anybody);
    }
    if is_public && matches!(request.method, Method::GET | Method::HEAD | Method::OPTIONS) {
        return Ok(Caller::Reader);
    }
    if has_credentials {
        return holder(served, audience, request).await;
    }
    Err(AccessDenial::Refused(StatusCode::UNAUTHORIZED, MISSING))
}

/// Whether the routes need no token even in a cluster that has tokens.
fn is_always_open(served: &HandlerState, audience: RouteAudience) -> bool {
    served.config.insecure || (audience == RouteAudience::Readers && served.config.public_reads)
}

/// Checks the request's token. The local replica may accept a token, but only a linearizable read may reject one.
async fn holder(served: &HandlerState, audience: RouteAudience, request: &Parts) -> Result<Caller, AccessDenial> {
    let unknown = AccessDenial::Refused(StatusCode::UNAUTHORIZED, "the token is unknown, revoked or expired\n");
    let text = bearer(&request.headers).ok_or(AccessDenial::Refused(StatusCode::UNAUTHORIZED, OTHER_SCHEME))?;
    let (name, secret) = parse(text).ok_or(AccessDenial::Refused(StatusCode::UNAUTHORIZED, MALFORMED))?;
    let valid = |reference: Reference| {
        let now = served.node.cluster_time().now() / 1_000;
        Token::from_target(&reference.target).ok().filter(|token| token.is_proven_by(secret) && !token.has_ended(now))
    };
    if trusts_replica(served, audience, request)
        && let Ok(local) = served.node.reference(name.token_label(), Consistency::Local).await
        && let Some(token) = local.value.and_then(valid)
    {
        return Ok(Caller::Holder(name, token));
    }
    let started = Instant::now();
    let read = served.node.reference(name.token_label(), Consistency::Linearizable).await;
    let reference = read.map_err(|_| AccessDenial::Refused(StatusCode::SERVICE_UNAVAILABLE, UNVERIFIED))?.value;
    // Renew the lease during which reads may check tokens against the local replica. Overwriting a later time from a
    // concurrent check is harmless: it only shortens the lease.
    *served.tokens_confirmed.lock() = Some(started);
    reference.and_then(valid).map(|token| Caller::Holder(name, token)).ok_or(unknown)
}

/// Whether the local replica may accept a token without a linearizable read. Never true for writes, so a revoked token
/// can't change anything.
fn trusts_replica(served: &HandlerState, audience: RouteAudience, request: &Parts) -> bool {
    // Diagnostic routes always check tokens against the local replica, because operators need these routes most when
    // there is no quorum.
    let is_diagnostic =
        audience == RouteAudience::Holders && matches!(request.uri.path(), "/metrics" | "/overview" | "/page/activity");
    let has_lease = served.tokens_confirmed.lock().is_some_and(|started| started.elapsed() < TOKEN_LEASE);
    matches!(request.method, Method::GET | Method::HEAD) && (is_diagnostic || has_lease)
}

impl AccessDenial {
    async fn explained(self, served: &HandlerState, request: &Parts) -> Response {
        let path = request.uri.path();
        // If the token couldn't be checked, respond in the error format that the requested API uses for a missing
        // quorum.
        let failure = match self {
            Self::Refused(status, text) => return refusal(status, text),
            Self::Undecided(_) if request.method.is_safe() => {
                return refusal(StatusCode::SERVICE_UNAVAILABLE, UNDECIDED);
            }
            Self::Undecided(error) if path.starts_with("/pins") => PinningError::from(error).into_response(),
            Self::Undecided(error) => RpcError::from(error).into_response(),
        };
        explain(failure, &served.node, Some(&Caller::Local)).await
    }
}

/// Reads and discards the body of a rejected request, so that the client can finish sending and receive the error
/// response.
async fn drain(drains: &FairRequestSlots, request: &Parts, body: Body) {
    let client = ClientShareKey::of(None, RequestSource::of(&request.extensions).address);
    if let Some(_drain) = drains.admit(&client, DRAINS_MAX) {
        drain_refused(&request.headers, body).await;
    }
}

fn refusal(status: StatusCode, text: &'static str) -> Response {
    let mut response = (status, text).into_response();
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    } else if status == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

/// The maximum number of refused uploads whose bodies a group of routes reads and discards at a time. They take no
/// request slot, so without a limit a client without a token could keep all connections of a trusted proxy busy.
const DRAINS_MAX: usize = 32;

/// How long reads trust the local replica after a linearizable token check, and so how long a partitioned member can
/// accept a revoked token.
const TOKEN_LEASE: Duration = Duration::from_secs(30);

const UNVERIFIED: &str = "this node can't verify the token with a quorum now; retry later, or use another node\n";

const MALFORMED: &str =
    "the token is malformed: send the whole text that begins with blockraft_, without quotes or a prefix\n";

const OTHER_SCHEME: &str = "send the token as `Authorization: Bearer TOKEN`; with `ipfs`, as --api-auth bearer:TOKEN\n";

const MISSING: &str = "a token is needed: create one with `blockraft token add NAME --scope SCOPE`, and send it as \
    `Authorization: Bearer TOKEN`; with `ipfs`, as --api-auth bearer:TOKEN\n";

const UNDECIDED: &str = "this node can't tell now whether a token is needed; retry later, or use another node\n";

const FOR_OPERATORS: &str = "this route requires an operator's token (a token without an owner)\n";

#[cfg(test)]
mod tests {
    use std::io;

    use axum::body::Body;
    use axum::http::Request;
    use futures::{FutureExt, stream};

    use super::{DRAINS_MAX, drain};
    use crate::connections::fair_slots::FairRequestSlots;

    #[tokio::test]
    async fn stalled_uploads_beyond_the_share_of_an_address_are_refused_at_once() {
        let drains = FairRequestSlots::default();
        let (parts, ()) = Request::new(()).into_parts();
        let mut waiting = Vec::new();
        for _ in 0..DRAINS_MAX {
            let body = Body::from_stream(stream::pending::<io::Result<Vec<u8>>>());
            let mut refusal = Box::pin(drain(&drains, &parts, body));
            if refusal.as_mut().now_or_never().is_none() {
                waiting.push(refusal);
            }
        }
        assert_eq!(waiting.len(), 24);
    }
}
