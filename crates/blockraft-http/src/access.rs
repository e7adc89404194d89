//! Access to routes: for programs on this machine, for holders of tokens, or for all clients.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use blockraft_catalog::Reference;
use blockraft_node::Consistency;
use blockraft_node::token::parse;
use tokio::time::Instant;

use crate::access::authorization::{bearer, may_be_of_owner, may_be_ours};
use crate::audit;
use crate::caller::{Caller, Reach, is_forwarded};
use crate::connections::admission::is_local;
use crate::connections::crowd::{Client, Crowd};
use crate::connections::source::Source;
use crate::owner_access::allows_route;
use crate::rpc::upload::drain_refused;
use crate::served::Served;
use crate::token::Token;

mod authorization;

/// The clients that may use routes, beside programs on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// All clients.
    Everybody,
    /// Holders of tokens, and all clients if the settings open the gateway for reading.
    Readers,
    /// Holders of tokens.
    Holders,
}

/// Refuses requests from outside the audience, and adds the [`Caller`] to the others.
pub(crate) fn guarded(router: Router, served: &Arc<Served>, reach: Reach, audience: Audience) -> Router {
    let (served, drains) = (Arc::clone(served), Crowd::default());
    router.layer(from_fn(move |request: Request, next: Next| {
        let (served, drains) = (Arc::clone(&served), drains.clone());
        async move {
            let (mut parts, body) = request.into_parts();
            let has_credentials = parts.headers.contains_key(header::AUTHORIZATION);
            let mut response = match caller(&served, reach, audience, &parts).await {
                Ok(caller) => {
                    // The handlers behind can trace no secret.
                    parts.headers.remove(header::AUTHORIZATION);
                    let record = audit::admit(&mut parts, &caller);
                    let is_barred =
                        audience == Audience::Holders && caller.owner().is_some() && !allows_route(parts.uri.path());
                    parts.extensions.insert(caller);
                    let response = if is_barred {
                        refuse(
                            &drains,
                            &parts,
                            body,
                            (
                                StatusCode::FORBIDDEN,
                                "this route requires an operator's token (a token without an owner)\n",
                            ),
                        )
                        .await
                    } else {
                        next.run(Request::from_parts(parts, body)).await
                    };
                    audit::end(&record, response.status());
                    response
                }
                Err(refusal) => refuse(&drains, &parts, body, refusal).await,
            };
            if has_credentials {
                keep_private(response.headers_mut());
            }
            response
        }
    }))
}

/// A shared cache would hand the response to clients without the token, or without the password of a proxy.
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
    served: &Served,
    reach: Reach,
    audience: Audience,
    request: &Parts,
) -> Result<Caller, (StatusCode, &'static str)> {
    let headers = &request.headers;
    // Also on this machine: an owner that clears its list mustn't remove the pins of all.
    if audience == Audience::Holders && may_be_of_owner(request) {
        return holder(served, audience, request).await;
    }
    // A public site often stands behind a proxy, whose requests can look like those of this machine.
    let is_partly_open = audience == Audience::Readers && served.config.public_shared;
    if reach == Reach::Loopback && !is_partly_open && !served.config.tokens_on_loopback && !is_forwarded(headers) {
        // A web page can point a domain name at this machine (DNS rebinding), and the browser would let the page read all
        // answers.
        let is_open = audience == Audience::Readers && (served.config.public_reads || served.config.insecure);
        let is_named = audience == Audience::Readers && has_known_host(served, headers);
        return if is_open || is_named || is_local(headers) {
            Ok(Caller::Local)
        } else if audience == Audience::Readers {
            Err((StatusCode::FORBIDDEN, FOREIGN_NAME))
        } else {
            Err((StatusCode::FORBIDDEN, "this address answers requests to localhost and loopback addresses only\n"))
        };
    }
    if audience == Audience::Everybody {
        return Ok(Caller::Reader);
    }
    let is_read = matches!(request.method, Method::GET | Method::HEAD | Method::OPTIONS);
    let is_public = audience == Audience::Readers && (served.config.public_reads || is_partly_open) && is_read;
    let anonymous = if served.config.insecure { Some(Caller::Anybody) } else { is_public.then_some(Caller::Reader) };
    // Proxies forward their own passwords. Those count as no credentials, wherever a request needs none.
    if headers.contains_key(header::AUTHORIZATION) && (anonymous.is_none() || may_be_ours(request)) {
        return holder(served, audience, request).await;
    }
    anonymous.ok_or((StatusCode::UNAUTHORIZED, "a token is needed, as `Authorization: Bearer …`\n"))
}

/// Whether `Host` is below `localhost` or in the configuration. Strangers can't point such a name anywhere.
fn has_known_host(served: &Served, headers: &HeaderMap) -> bool {
    headers
        .get_all(header::HOST)
        .iter()
        .all(|host| Authority::try_from(host.as_bytes()).is_ok_and(|host| served.hosts().find(host.host()).is_some()))
}

/// Checks the request's token. The local replica may accept a token, but only a linearizable read may reject one.
async fn holder(served: &Served, audience: Audience, request: &Parts) -> Result<Caller, (StatusCode, &'static str)> {
    let unknown = (StatusCode::UNAUTHORIZED, "the token is unknown, revoked or expired\n");
    let text = bearer(&request.headers).ok_or((StatusCode::UNAUTHORIZED, OTHER_SCHEME))?;
    let (name, secret) = parse(text).ok_or((StatusCode::UNAUTHORIZED, MALFORMED))?;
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
    let reference = read.map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, UNVERIFIED))?.value;
    // Overwriting the later time of a concurrent check only shortens the lease.
    *served.tokens_confirmed.lock() = Some(started);
    reference.and_then(valid).map(|token| Caller::Holder(name, token)).ok_or(unknown)
}

/// Whether a token may be accepted without a quorum round. Never for writes, so a revoked token changes nothing.
fn trusts_replica(served: &Served, audience: Audience, request: &Parts) -> bool {
    // Operators need these routes most when there is no quorum.
    let is_diagnostic =
        audience == Audience::Holders && matches!(request.uri.path(), "/metrics" | "/overview" | "/page/activity");
    let has_lease = served.tokens_confirmed.lock().is_some_and(|started| started.elapsed() < TOKEN_LEASE);
    matches!(request.method, Method::GET | Method::HEAD) && (is_diagnostic || has_lease)
}

async fn refuse(drains: &Crowd, request: &Parts, body: Body, (status, text): (StatusCode, &'static str)) -> Response {
    let client = Client::of(None, Source::of(&request.extensions).address);
    if let Some(_drain) = drains.admit(&client, DRAINS_MAX) {
        drain_refused(&request.headers, body).await;
    }
    let mut response = (status, text).into_response();
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    } else if status == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

/// The most refused uploads that a group of routes reads at a time. They take no request slot, so without a limit a
/// client without a token could keep all connections of a trusted proxy busy.
const DRAINS_MAX: usize = 32;

/// How long reads trust the local replica after a linearizable token check, and so how long a partitioned member can
/// accept a revoked token.
const TOKEN_LEASE: Duration = Duration::from_secs(30);

const UNVERIFIED: &str = "this node can't verify the token with a quorum now; retry later, or use another node\n";

const MALFORMED: &str =
    "the token is malformed: send the whole text that begins with blockraft_, without quotes or a prefix\n";

const OTHER_SCHEME: &str = "send the token as `Authorization: Bearer TOKEN`; with `ipfs`, as --api-auth bearer:TOKEN\n";

const FOREIGN_NAME: &str = "this gateway answers requests to localhost and loopback addresses only: use such an address, \
    add the name to http_sites or http_subdomain_hosts, or write http_public_reads = true into blockraft.toml if everybody may read\n";

#[cfg(test)]
mod tests {
    use std::io;

    use axum::body::Body;
    use axum::http::{Request, StatusCode};
    use futures::{FutureExt, stream};

    use super::{DRAINS_MAX, refuse};
    use crate::connections::crowd::Crowd;

    #[tokio::test]
    async fn stalled_uploads_beyond_the_share_of_an_address_are_refused_at_once() {
        let (drains, (parts, ())) = (Crowd::default(), Request::new(()).into_parts());
        let mut waiting = Vec::new();
        for _ in 0..DRAINS_MAX {
            let body = Body::from_stream(stream::pending::<io::Result<Vec<u8>>>());
            let mut refusal = Box::pin(refuse(&drains, &parts, body, (StatusCode::UNAUTHORIZED, "")));
            if refusal.as_mut().now_or_never().is_none() {
                waiting.push(refusal);
            }
        }
        assert_eq!(waiting.len(), 24);
    }
}
