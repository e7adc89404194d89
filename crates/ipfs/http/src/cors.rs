//! CORS: lets web pages from other origins read from a gateway.

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;

use crate::handler_state::HttpConfig;

/// Tells browsers to let pages of all origins read the responses, if the configuration allows that.
pub(crate) fn readable(router: Router, config: &HttpConfig) -> Router {
    let (preflight, own_header) = match (config.cors, config.public_reads || config.public_shared) {
        // With CORS enabled, send exactly the status and headers that Kubo sends.
        (true, _) => (StatusCode::OK, None),
        (false, true) => (StatusCode::NO_CONTENT, Some("Blockraft-Position")),
        (false, false) => return router,
    };
    let list = |names: &[&str]| {
        let names: Vec<&str> = own_header.into_iter().chain(names.iter().copied()).collect();
        HeaderValue::try_from(names.join(", ")).expect("names of headers are ASCII")
    };
    let allowed: [(HeaderName, HeaderValue); 4] = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*")),
        (header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, HEAD, OPTIONS")),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, list(&SENT)),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, list(&EXPOSED)),
    ];
    router.layer(from_fn(move |request: Request, next: Next| {
        let allowed = allowed.clone();
        async move {
            let is_preflight = request.method() == Method::OPTIONS;
            let mut response = if is_preflight { preflight.into_response() } else { next.run(request).await };
            response.headers_mut().extend(allowed);
            response
        }
    }))
}

/// The headers that pages may send to IPFS gateways.
const SENT: [&str; 4] = ["Content-Type", "Range", "User-Agent", "X-Requested-With"];

/// The headers that pages may read from IPFS gateways.
const EXPOSED: [&str; 6] =
    ["Content-Length", "Content-Range", "X-Chunked-Output", "X-Ipfs-Path", "X-Ipfs-Roots", "X-Stream-Output"];
