//! The web pages and browser extensions that may use the RPC.

use std::str::FromStr;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use thiserror::Error;

use crate::gateway_url::{GatewayUrl, is_host_and_port};

/// Scheme, host and port of a page, such as `http://localhost:3000` or `chrome-extension://ID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiOrigin {
    /// The origin in the form that browsers send.
    text: String,
}

/// A string that isn't a single valid origin. The error doesn't quote the string, since it may contain a password.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("an origin must be SCHEME://HOST or SCHEME://HOST:PORT, without wildcard, user or path")]
#[non_exhaustive]
pub struct ParseApiOriginError;

impl ApiOrigin {
    /// The origin as the address of a server; `None` for an extension.
    pub(crate) fn url(&self) -> Option<GatewayUrl> {
        self.text.parse().ok()
    }
}

impl FromStr for ApiOrigin {
    type Err = ParseApiOriginError;

    fn from_str(text: &str) -> Result<Self, ParseApiOriginError> {
        let read = || {
            let uri: Uri = text.to_ascii_lowercase().parse().ok()?;
            let scheme = uri.scheme_str()?;
            let authority = uri.authority()?;
            let host = authority.host();
            let port = match (scheme, authority.port_u16()) {
                _ if !is_host_and_port(authority) => return None,
                (_, None) | ("http", Some(80)) | ("https", Some(443)) => String::new(),
                (_, Some(port)) => format!(":{port}"),
            };
            let is_bare = !host.is_empty() && uri.path() == "/" && !text.contains(['?', '#', '@', '*', ',']);
            is_bare.then(|| Self { text: format!("{scheme}://{host}{port}") })
        };
        read().ok_or(ParseApiOriginError)
    }
}

/// Marks an RPC request that comes from one of the allowed origins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AllowedOriginMarker;

/// Lets pages from `origins` call the RPC. This middleware wraps the token check, because a preflight request has no
/// token, and a page must be able to read an error response too.
pub(crate) fn admitting(router: Router, origins: &[ApiOrigin]) -> Router {
    if origins.is_empty() {
        return router;
    }
    let origins: Arc<[ApiOrigin]> = origins.into();
    router.layer(from_fn(move |mut request: Request, next: Next| {
        let is_rpc = request.uri().path().starts_with("/api/v0/");
        let sent = request.headers().get(header::ORIGIN);
        let origin = sent
            .filter(|sent| is_rpc && origins.iter().any(|listed| listed.text.as_bytes() == sent.as_bytes()))
            .cloned();
        async move {
            let Some(origin) = origin else { return next.run(request).await };
            request.extensions_mut().insert(AllowedOriginMarker);
            let mut response = if request.method() == Method::OPTIONS {
                preflight(request.headers())
            } else {
                next.run(request).await
            };
            let headers = response.headers_mut();
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED));
            headers.append(header::VARY, HeaderValue::from_static("Origin"));
            response
        }
    }))
}

fn preflight(request: &HeaderMap) -> Response {
    let allowed = [
        ("access-control-allow-methods", "POST"),
        ("access-control-allow-private-network", "true"),
        ("access-control-max-age", "600"),
    ];
    let asked = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS).cloned();
    (StatusCode::NO_CONTENT, allowed, asked.map(|names| [(header::ACCESS_CONTROL_ALLOW_HEADERS, names)]), ())
        .into_response()
}

const EXPOSED: &str =
    "Blockraft-Ignored, Blockraft-Position, Retry-After, X-Chunked-Output, X-Content-Length, X-Stream-Output";
