//! The origin that a client asked for, and the redirects to other origins.

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use blockraft_blocks::Cid;
use blockraft_blocks::cid::CidVersion;
use multibase::Base;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::gateway::error::GatewayError;
use crate::gateway::query::GatewayQuery;
use crate::handler_state::HandlerState;
use crate::hosts::{HostTarget, LABEL_BYTES_MAX, VirtualHosts};

/// Scheme, host and port, as the client sent them, before any proxy changed them.
#[derive(Clone, Debug)]
pub(crate) struct RequestOrigin {
    pub(crate) authority: Authority,
    pub(crate) has_tls: bool,
}

impl RequestOrigin {
    /// Determines the origin of a request; `None` if the request has no valid host.
    pub(crate) fn of(request: &Parts, served: &HandlerState) -> Option<Self> {
        // Take a header's first value, since each proxy in a chain appends its own.
        let first = |name| Some(request.headers.get(name)?.to_str().ok()?.split(',').next()?.trim());
        let parse_host = |host: &str| host.parse::<Authority>().ok().filter(|_| !host.contains('@'));
        let direct = match request.headers.get(header::HOST) {
            Some(_) => first(header::HOST).and_then(parse_host),
            None => request.uri.authority().cloned(),
        };
        // Ignore `X-Forwarded-Host` if `Host` is a site or a CID subdomain. Caches store responses by `Host`, so no
        // other header may select different content under that origin.
        let is_of_root = |host: &Authority| {
            let hosts = served.hosts();
            hosts.site(host.host()).is_some() || hosts.find(host.host()).is_some_and(|host| host != HostTarget::Domain)
        };
        let authority = match first(FORWARDED_HOST) {
            Some(host) if !direct.as_ref().is_some_and(is_of_root) => parse_host(host)?,
            Some(_) | None => direct?,
        };
        let has_tls = match first(FORWARDED_PROTO) {
            Some(scheme) => scheme.eq_ignore_ascii_case("https"),
            None => served.has_tls_at_gateway,
        };
        Some(Self { authority, has_tls })
    }

    /// Returns what the origin's host name selects. For browsers, `localhost` is a subdomain gateway, as in Kubo, so
    /// that stored pages never share its origin. Other clients might not follow redirects or resolve such subdomains.
    pub(crate) fn meaning<'a>(&'a self, hosts: &'a VirtualHosts, headers: &HeaderMap) -> Option<HostTarget<'a>> {
        let name = self.authority.host();
        hosts.find(name).or_else(|| {
            // Detect a browser by `Sec-Fetch-Dest` as well as by its user agent: a script can change the user agent,
            // but not that header.
            let is_browser = headers.contains_key("sec-fetch-dest")
                || headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
            (is_browser && name.trim_end_matches('.').eq_ignore_ascii_case("localhost")).then_some(HostTarget::Domain)
        })
    }

    /// The redirect from `/ipfs/CID/…` on this domain to the root's subdomain; `None` for a path without a root.
    pub(crate) fn redirect_from_path(&self, uri: &Uri) -> Option<Result<Response, GatewayError>> {
        let below = uri.path().strip_prefix("/ipfs/")?;
        let (root, path) = below.split_once('/').unwrap_or((below, ""));
        Some(self.redirect(&root.parse().ok()?, &format!("ipfs.{}", self.authority), path, uri.query()))
    }

    /// The redirect from this subdomain to the one with the canonical form of the root CID.
    pub(crate) fn redirect_from_subdomain(&self, root: &Cid, uri: &Uri) -> Result<Response, GatewayError> {
        let parent = self.authority.as_str().split_once('.').unwrap_or_default().1;
        self.redirect(root, parent, uri.path().trim_start_matches('/'), uri.query())
    }

    fn redirect(&self, root: &Cid, parent: &str, path: &str, query: Option<&str>) -> Result<Response, GatewayError> {
        let scheme = if self.has_tls { "https" } else { "http" };
        let query = query.map(|query| format!("?{query}")).unwrap_or_default();
        Ok(redirect(StatusCode::MOVED_PERMANENTLY, &format!("{scheme}://{}.{parent}/{path}{query}", label(root)?)))
    }
}

/// The root in the first label of a subdomain.
pub(crate) fn root_of(label: &str) -> Result<Cid, GatewayError> {
    let root = label.parse().or_else(|_| label.to_ascii_lowercase().parse());
    root.map_err(|error| {
        let text = format!("the subdomain {label:?} is not a valid CID: {error}; use a CIDv1 in base32");
        GatewayError::new(StatusCode::BAD_REQUEST, text)
    })
}

/// An encoding of the root CID that fits into a host name, and survives a change to lower case.
fn label(root: &Cid) -> Result<String, GatewayError> {
    let bytes = match (root.version(), root.multihash()) {
        (CidVersion::V0, Some(multihash)) => Cid::v1(root.codec(), *multihash).to_bytes(),
        (CidVersion::V0 | CidVersion::V1, _) => root.to_bytes(),
    };
    let mut labels = [Base::Base32Lower, Base::Base36Lower].into_iter().map(|base| multibase::encode(base, &bytes));
    labels.find(|label| label.len() <= LABEL_BYTES_MAX).ok_or_else(|| {
        // The gateway conformance tests match on the first words of this message.
        let text = format!(
            "CID incompatible with DNS label length limit of {LABEL_BYTES_MAX}; ask for /ipfs/{root} at a host without subdomains"
        );
        GatewayError::new(StatusCode::BAD_REQUEST, text)
    })
}

/// The redirect from `/ipfs/?uri=ipfs://…`, where browsers send such addresses; `None` for other requests.
pub(crate) fn redirect_from_uri(uri: &Uri) -> Option<Result<Response, GatewayError>> {
    // Redirect only from `/`, `/ipfs` and `/ipns`. On any other path, the `uri` query parameter is meant for the stored
    // page.
    if !matches!(uri.path().trim_end_matches('/'), "" | "/ipfs" | "/ipns") {
        return None;
    }
    let query = GatewayQuery::parse(uri.query()?);
    let address = query.get("uri")?.split('#').next()?;
    let parts = address.split_once("://").map(|(scheme, rest)| (scheme.to_ascii_lowercase(), rest));
    Some(match parts {
        Some((scheme, rest)) if scheme == "ipfs" || scheme == "ipns" => {
            Ok(redirect(StatusCode::MOVED_PERMANENTLY, &format!("/{scheme}/{rest}")))
        }
        Some(_) | None => Err(GatewayError::new(StatusCode::BAD_REQUEST, "uri has to begin with ipfs:// or ipns://")),
    })
}

/// A response that redirects to `location`.
pub(crate) fn redirect(status: StatusCode, location: &str) -> Response {
    (status, [(header::LOCATION, utf8_percent_encode(location, OUTSIDE_ADDRESSES).to_string())]).into_response()
}

pub(crate) const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// The characters to percent-encode in a redirect's `Location`. Browsers read a backslash as a slash.
const OUTSIDE_ADDRESSES: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'\\');
