//! The IPFS gateways: blocks, CAR files, files and directories.

mod block;
mod car;
pub(crate) mod conditions;
mod content;
mod entity;
pub(crate) mod error;
pub(crate) mod fallback;
mod format;
pub(crate) mod headers;
pub(crate) mod health;
mod html;
mod listing;
mod media_type;
pub(crate) mod origin;
pub(crate) mod path_traversal;
mod public_blocks;
mod query;
mod range;
pub(crate) mod record;
pub(crate) mod redirects;
mod request;
mod resolved_name;
mod site;
pub(crate) mod streamed;
mod tar;
mod value_page;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use blockraft_blocks::Cid;
use blockraft_files::BlockAccess;

use crate::gateway::content::{content, is_unixfs};
use crate::gateway::error::GatewayError;
use crate::gateway::fallback::{RedirectAction, fallback};
use crate::gateway::format::{ResponseFormat, is_record};
use crate::gateway::health::MissingDnsLinkMarker;
use crate::gateway::origin::{FORWARDED_HOST, RequestOrigin, redirect_from_uri, root_of};
use crate::gateway::path_traversal::PathProofMode;
use crate::gateway::public_blocks::GatewayBlockAccess;
use crate::gateway::query::GatewayQuery;
use crate::gateway::request::GatewayRequest;
use crate::gateway::resolved_name::{ResolvedName, check_denylist, is_routed, linked_domain};
use crate::handler_state::HandlerState;
use crate::hosts::{HostTarget, LABEL_BYTES_MAX};
use crate::visibility::BlockVisibility;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new()
        .route("/ipfs/", get(serve))
        .route("/ipfs/{*path}", get(serve))
        .route("/ipns/{*path}", get(serve_named))
}

/// Handles the requests whose host name selects content (a site, subdomain or DNSLink domain), and passes the others to
/// `router`.
pub(crate) fn by_host(router: Router<Arc<HandlerState>>, served: &Arc<HandlerState>) -> Router<Arc<HandlerState>> {
    router.layer(from_fn_with_state(Arc::clone(served), dispatch))
}

async fn dispatch(State(served): State<Arc<HandlerState>>, request: Request, next: Next) -> Response {
    let (mut request, body) = request.into_parts();
    let origin = RequestOrigin::of(&request, &served);
    let hosts = served.hosts();
    let host = origin.as_ref().and_then(|origin| {
        let name = origin.authority.host();
        let host = origin.meaning(&hosts, &request.headers)?;
        // If the host is both a subdomain gateway's domain and a site, the gateway handles its own paths, and the site
        // gets all others.
        let front_page = hosts.site(name).filter(|_| !is_routed(&request.uri));
        Some((origin, front_page.map_or(host, HostTarget::Site)))
    });
    let is_chosen_by_header = request.headers.contains_key(FORWARDED_HOST);
    let is_read = matches!(request.method, Method::GET | Method::HEAD);
    let mut response = match host {
        None | Some((_, HostTarget::Domain)) => {
            let unknown = origin.as_ref().filter(|_| is_read && host.is_none());
            let to_subdomain = || host.and_then(|(origin, _)| origin.redirect_from_path(&request.uri));
            let domain = unknown.and_then(|origin| linked_domain(origin, &request));
            match (redirect_from_uri(&request.uri).or_else(to_subdomain).filter(|_| is_read), domain) {
                (Some(redirect), _) => redirect.into_response(),
                (None, Some(domain)) => for_ttl(serve_domain(&served, domain, request).await),
                (None, None) => next.run(Request::from_parts(request, body)).await,
            }
        }
        Some(_) if !is_read => (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET,HEAD")]).into_response(),
        Some((_, HostTarget::Mutable)) => {
            let text = "subdomains for mutable names are not supported; ask for /ipns/NAME";
            GatewayError::new(StatusCode::NOT_IMPLEMENTED, text).into_response()
        }
        Some((origin, HostTarget::Subdomain { root: label })) => match root_of(label) {
            Ok(root) if label.len() <= LABEL_BYTES_MAX => {
                // Set `Host` to the host that the client used, because links in directory listings are built from it.
                if let Ok(host) = origin.authority.as_str().parse() {
                    request.headers.insert(header::HOST, host);
                }
                let visibility = BlockVisibility::of(&served, &request);
                serve_root(&served, visibility, &root, HostRootMapping::Subdomain(label), request).await.into_response()
            }
            root => root.and_then(|root| origin.redirect_from_subdomain(&root, &request.uri)).into_response(),
        },
        Some((origin, HostTarget::Site(reference))) => {
            let host = HostRootMapping::Domain(origin.authority.host());
            site::ignore_dates(&mut request.headers);
            let mut response = match site::root(&served.node, reference).await {
                // Serve a site's blocks to every client, even if they aren't marked for sharing: the operator chose the
                // site's root, and no path leads above it.
                Ok(root) => serve_root(&served, BlockVisibility::All, &root, host, request).await.into_response(),
                Err(refusal) => refusal.into_response(),
            };
            site::limit_age(response.headers_mut(), Duration::ZERO);
            response
        }
    };
    if is_chosen_by_header {
        // `X-Forwarded-Host` may come from the client itself, passed on by a proxy, so a shared cache must not give
        // this response to other clients.
        response.headers_mut().append(header::VARY, HeaderValue::from_static("X-Forwarded-Host"));
    }
    response
}

/// Serves a request to a host name that is dedicated to one root CID: a subdomain, a site or a DNSLink domain.
/// `_redirects` files apply only to such requests.
async fn serve_root(
    served: &Arc<HandlerState>,
    visibility: BlockVisibility,
    root: &Cid,
    host: HostRootMapping<'_>,
    request: Parts,
) -> Result<Response, GatewayError> {
    let mut gateway_request = GatewayRequest::below(root, request)?;
    let access = GatewayBlockAccess::below(root, served, visibility).await?;
    let (access, root) = match host {
        HostRootMapping::Subdomain(label) => (access, label.to_owned()),
        HostRootMapping::Domain(domain) => (access.named(domain, 0), root.to_string()),
    };
    let wants_page = match gateway_request.chosen.form {
        ResponseFormat::Value(form) => form.is_common() && gateway_request.query.get("format").is_none(),
        ref form => matches!(form, ResponseFormat::Content),
    };
    let mut response = match respond(&access, &gateway_request).await {
        Err(absent) if wants_page && absent.is_about_a_name() => match fallback(&access, &mut gateway_request).await? {
            Some(RedirectAction::Redirect(response)) => response,
            Some(RedirectAction::Page(status)) => {
                let mut response = respond(&access, &gateway_request).await?;
                if response.status() == StatusCode::OK && status != StatusCode::OK {
                    *response.status_mut() = status;
                    response.headers_mut().remove(header::ACCEPT_RANGES);
                    response.headers_mut().remove("x-ipfs-roots");
                }
                response
            }
            None => return Err(absent),
        },
        result => result?,
    };
    if let Ok(path) = HeaderValue::try_from(format!("/ipfs/{root}{}", gateway_request.raw_path)) {
        response.headers_mut().insert("x-ipfs-path", path);
    }
    Ok(response)
}

/// How a request's host name determines the root CID of the content.
enum HostRootMapping<'a> {
    /// The host is a subdomain, and this DNS label is the root's CID.
    Subdomain(&'a str),
    /// This domain is a configured site, or has a DNSLink record.
    Domain(&'a str),
}

async fn serve(State(served): State<Arc<HandlerState>>, request: Request) -> Result<Response, GatewayError> {
    let request = request.into_parts().0;
    let visibility = BlockVisibility::of(&served, &request);
    let gateway_request = GatewayRequest::read(request)?;
    respond(&GatewayBlockAccess::below(&gateway_request.path.root, &served, visibility).await?, &gateway_request).await
}

/// Serves `/ipns/NAME/…`. Caches may keep content and redirects for the name's TTL.
async fn serve_named(State(served): State<Arc<HandlerState>>, request: Request) -> Result<Response, GatewayError> {
    let mut request = request.into_parts().0;
    let visibility = BlockVisibility::of(&served, &request);
    if is_record(&GatewayQuery::parse(request.uri.query().unwrap_or_default()), &request.headers) {
        let name = request.uri.path().strip_prefix("/ipns/").unwrap_or_default().trim_end_matches('/');
        return Ok(record::serve(&served, name, &request).await);
    }
    let below = request.uri.path().strip_prefix("/ipns/").unwrap_or_default();
    let (name, path) = below.split_at(below.find('/').unwrap_or(below.len()));
    if let Err(refusal) = check_denylist(&served, name, path) {
        return Ok(for_ttl(Err(refusal)));
    }
    let named = match ResolvedName::of(&served.node, name).await {
        Ok(named) => named,
        // This client may read only shared content, so hide why the name didn't resolve: the real error would reveal
        // which IPNS names belong to the cluster.
        Err(_) if visibility == BlockVisibility::Shared => return Err(GatewayError::unshared()),
        Err(refusal) if served.node.swarm().is_some() => return Ok(for_ttl(Err(refusal))),
        Err(refusal) => return Err(refusal),
    };
    let access =
        GatewayBlockAccess::below(&named.value.root, &served, visibility).await?.named(name, named.value.names.len());
    let is_domain = RequestOrigin::of(&request, &served)
        .is_some_and(|origin| origin.meaning(&served.hosts(), &request.headers) == Some(HostTarget::Domain));
    let result = if is_domain {
        // Redirect, because a subdomain gateway never serves content under the origin of its base domain.
        Ok(named.redirect(&request.uri))
    } else {
        site::ignore_dates(&mut request.headers);
        respond(&access, &GatewayRequest::named(&named.start, &named.value, request)?).await
    };
    Ok(for_ttl(result.map(|response| (response, named.ttl))))
}

/// Serves a domain according to its DNSLink record, and returns the record's TTL.
async fn serve_domain(
    served: &Arc<HandlerState>,
    domain: &str,
    mut request: Parts,
) -> Result<(Response, Duration), GatewayError> {
    check_denylist(served, domain, request.uri.path())?;
    // Anybody can point a DNSLink record at any CID, so serve only the content that the client could also request by
    // CID.
    let visibility = BlockVisibility::of(served, &request);
    let is_passing = |status| matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT);
    let ResolvedName { value, ttl, .. } = match ResolvedName::of(&served.node, domain).await {
        Ok(named) if visibility.includes_root(served, &named.value.root).await.unwrap_or(false) => named,
        Err(refusal) if visibility == BlockVisibility::All && is_passing(refusal.status) => return Err(refusal),
        Ok(_) | Err(_) => {
            let text =
                "this host has no site: add it to http_sites, or set swarm_dnslink and link it to public content";
            let response =
                (Extension(MissingDnsLinkMarker), GatewayError::new(StatusCode::NOT_FOUND, text)).into_response();
            return Ok((response, Duration::ZERO));
        }
    };
    site::ignore_dates(&mut request.headers);
    let response = if value.names.is_empty() {
        serve_root(served, visibility, &value.root, HostRootMapping::Domain(domain), request).await?
    } else {
        let access = GatewayBlockAccess::below(&value.root, served, visibility).await?.named(domain, value.names.len());
        respond(&access, &GatewayRequest::below_path(&value, request)?).await?
    };
    Ok((response, ttl))
}

/// Lets caches keep a response for the name's TTL, but not an error.
fn for_ttl(result: Result<(Response, Duration), GatewayError>) -> Response {
    let (mut response, ttl) = result.unwrap_or_else(|refusal| (refusal.into_response(), Duration::ZERO));
    let is_refused = response.status().is_client_error() || response.status().is_server_error();
    site::limit_age(response.headers_mut(), if is_refused { Duration::ZERO } else { ttl });
    response
}

async fn respond(access: &GatewayBlockAccess, gateway_request: &GatewayRequest) -> Result<Response, GatewayError> {
    if let Some(denial) = access.denial_of(&gateway_request.path.root, &gateway_request.path.names) {
        return Err(GatewayError::denied(&denial));
    }
    if gateway_request.only_if_cached()
        && let Some(root) = gateway_request.path.root.multihash()
        && access.has_blocks(std::slice::from_ref(root)).await? != [true]
    {
        return Err(GatewayError::new(
            StatusCode::PRECONDITION_FAILED,
            format!("no block {}", gateway_request.path.root),
        ));
    }
    let proof = if matches!(gateway_request.chosen.form, ResponseFormat::Car(_)) {
        PathProofMode::Kept
    } else {
        PathProofMode::Dropped
    };
    let traversal = match path_traversal::follow(access, &gateway_request.path, proof).await {
        Err(absent) if gateway_request.only_if_cached() && absent.status == StatusCode::NOT_FOUND => {
            return Err(GatewayError::new(StatusCode::PRECONDITION_FAILED, absent.text));
        }
        traversal => traversal?,
    };
    if let Some(denial) = traversal.roots.iter().find_map(|cid| access.denial_of_inline(cid)) {
        return Err(GatewayError::denied(&denial));
    }
    match gateway_request.chosen.form {
        ResponseFormat::Raw => block::raw(access, gateway_request, &traversal).await,
        ResponseFormat::Car(form) => car::car(access, gateway_request, traversal, form).await,
        ResponseFormat::Tar => tar::tar(access, gateway_request, &traversal).await,
        // Scripts in web pages send `Accept: application/json`, and must still get UnixFS files such as `*.json`.
        ResponseFormat::Value(form) if form.is_common() && is_unixfs(traversal.end.codec()) => {
            content(access, gateway_request, &traversal).await
        }
        ResponseFormat::Value(form) => block::value(access, gateway_request, &traversal, form).await,
        ResponseFormat::Content => content(access, gateway_request, &traversal).await,
    }
}

#[cfg(test)]
mod tests;
