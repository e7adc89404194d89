//! A parsed gateway request.

use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use blockraft_blocks::Cid;
use blockraft_files::dag::path::{ContentPath, ParsePathError};
use bytes::Bytes;

use crate::gateway::error::GatewayError;
use crate::gateway::format::{ChosenFormat, is_format};
use crate::gateway::query::GatewayQuery;

/// A request: path, format and conditions.
#[derive(Debug)]
pub(crate) struct GatewayRequest {
    pub(crate) path: ContentPath,
    /// The path as the client wrote it: percent-encoded.
    pub(crate) raw_path: String,
    /// The query as the client wrote it.
    pub(crate) raw_query: Option<String>,
    pub(crate) start: PathRoot,
    pub(crate) query: GatewayQuery,
    pub(crate) chosen: ChosenFormat,
    pub(crate) headers: HeaderMap,
    pub(crate) wants: ResponseBodyPresence,
}

/// The part of a request that identifies the root.
#[derive(Debug)]
pub(crate) enum PathRoot {
    /// `/ipfs/CID`.
    Cid,
    /// The host name selects the root.
    Host,
    /// `/ipns/NAME`. The first `depth` segments of the content path come from the name's value.
    Name { raw_path: String, depth: usize },
}

/// Whether the response has a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseBodyPresence {
    Bytes,
    HeadersOnly,
}

impl GatewayRequest {
    /// A request for `/ipfs/CID/…`.
    pub(crate) fn read(request: Parts) -> Result<Self, GatewayError> {
        let raw_path = request.uri.path().to_owned();
        Self::new(request, PathRoot::Cid, &raw_path.clone(), raw_path)
    }

    /// Parses a request to a host name that maps to `root`.
    pub(crate) fn below(root: &Cid, request: Parts) -> Result<Self, GatewayError> {
        // Keep only one leading slash: in a `Location` header, two would point to another host, and browsers read a
        // backslash as a slash.
        let raw_path = format!("/{}", request.uri.path().trim_start_matches('/').replace('\\', "%5C"));
        Self::new(request, PathRoot::Host, &format!("/ipfs/{root}{raw_path}"), raw_path)
    }

    /// Parses a request whose path begins with `start`, an `/ipns/NAME` that resolves to `value`.
    pub(crate) fn named(start: &str, value: &ContentPath, request: Parts) -> Result<Self, GatewayError> {
        let raw_path = request.uri.path().to_owned();
        let ContentPath { root, names } = value;
        let rest = raw_path.strip_prefix(start).unwrap_or_default();
        let start = PathRoot::Name { raw_path: start.to_owned(), depth: names.len() };
        // Parse the request's own path first, and only then prepend the segments that the IPNS name resolved to, so
        // that `..` can't climb above them.
        let mut gateway_request = Self::new(request, start, &format!("/ipfs/{root}{rest}"), raw_path)?;
        gateway_request.path.names.splice(0..0, names.iter().cloned());
        Ok(gateway_request)
    }

    /// Parses a request to a host name that maps to `value`, a path below a root.
    pub(crate) fn below_path(value: &ContentPath, request: Parts) -> Result<Self, GatewayError> {
        let mut gateway_request = Self::below(&value.root, request)?;
        gateway_request.start = PathRoot::Name { raw_path: String::new(), depth: value.names.len() };
        gateway_request.path.names.splice(0..0, value.names.iter().cloned());
        Ok(gateway_request)
    }

    /// Builds a gateway request. `whole` is the complete percent-encoded content path, starting with `/ipfs/`.
    fn new(request: Parts, start: PathRoot, whole: &str, raw_path: String) -> Result<Self, GatewayError> {
        let Parts { method, uri, headers, .. } = request;
        let below = whole.strip_prefix("/ipfs/").unwrap_or_default();
        let path = format!("ipfs://{below}").parse().map_err(|error: ParsePathError| {
            let text = format!("invalid path {raw_path:?}");
            let GatewayError { text: cause, .. } = GatewayError::of(StatusCode::BAD_REQUEST, &error);
            GatewayError::new(StatusCode::BAD_REQUEST, format!("{text}: {cause}"))
        })?;
        let mut query = GatewayQuery::parse(uri.query().unwrap_or_default());
        // Unknown `format` values are ignored, since they may be meant for the scripts of a page.
        if query.get("format").is_some_and(|name| !is_format(name)) {
            query.remove("format");
        }
        let chosen = ChosenFormat::read(&query, &headers)?;
        let wants =
            if method == Method::HEAD { ResponseBodyPresence::HeadersOnly } else { ResponseBodyPresence::Bytes };
        let gateway_request =
            Self { path, raw_path, start, raw_query: uri.query().map(str::to_owned), query, chosen, headers, wants };
        if gateway_request.headers.contains_key("service-worker")
            && gateway_request.path.names.is_empty()
            && !gateway_request.is_directory()
        {
            // Refuse to serve a service worker script from `/ipfs/CID`, because browsers would give it control over all
            // content under `/ipfs/`.
            return Err(GatewayError::new(
                StatusCode::BAD_REQUEST,
                "a service worker needs a path below a content root",
            ));
        }
        Ok(gateway_request)
    }

    /// The path segments that the client sent, without those from an IPNS name's value.
    pub(crate) fn requested_names(&self) -> &[Bytes] {
        match self.start {
            PathRoot::Name { depth, .. } => self.path.names.get(depth..).unwrap_or_default(),
            PathRoot::Cid | PathRoot::Host => &self.path.names,
        }
    }

    /// Whether the path has a slash at the end.
    pub(crate) fn is_directory(&self) -> bool {
        self.raw_path.ends_with('/')
    }

    /// Whether the client asks for stored content only, without a wait.
    pub(crate) fn only_if_cached(&self) -> bool {
        let values = self.headers.get_all(header::CACHE_CONTROL).iter().filter_map(|value| value.to_str().ok());
        values
            .flat_map(|value| value.split(','))
            .any(|directive| directive.trim().eq_ignore_ascii_case("only-if-cached"))
    }
}
