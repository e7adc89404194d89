//! The web page at `/`: static files. The scripts use the RPC and the [`overview`](crate::overview).

use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use blockraft_blocks::{HashCode, Multihash};

use crate::gateway::conditions::is_known;
use crate::served::Served;

/// Routes without secrets: browsers show the page before the user gives a token.
pub(crate) fn routes() -> Router<Arc<Served>> {
    FILES.iter().fold(Router::new(), |routes, file| routes.route(file.path, get(async |asked| file.answer(&asked))))
}

/// A part of the page.
struct File {
    path: &'static str,
    media_type: &'static str,
    text: &'static str,
}

impl File {
    fn answer(&self, asked: &HeaderMap) -> Response {
        let etag = format!("\"{}\"", Multihash::of(HashCode::Sha2_256, self.text.as_bytes()));
        let status = if is_known(asked, &etag) { StatusCode::NOT_MODIFIED } else { StatusCode::OK };
        let text = if status == StatusCode::OK { self.text } else { "" };
        let mut response = (status, HEADERS, [(header::CONTENT_TYPE, self.media_type)], text).into_response();
        response.headers_mut().extend(HeaderValue::try_from(etag).map(|etag| (header::ETAG, etag)));
        if self.path == PREVIEW {
            response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(PREVIEW_POLICY));
        }
        response
    }
}

/// The browser runs only scripts of this address, and no foreign page can frame the page.
///
/// Requests of the page keep the referrer for the check in the RPC.
const HEADERS: [(header::HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; form-action \
         'self'; frame-src 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
    (header::CACHE_CONTROL, "no-cache"),
];

const PREVIEW: &str = "/page/preview.html";

/// The frame for stored content has an opaque origin, and can load nothing but the page's own scripts.
const PREVIEW_POLICY: &str = "sandbox allow-scripts; default-src 'none'; script-src 'self'; style-src 'unsafe-inline' \
    data:; img-src data:; font-src data:; form-action 'none'; base-uri 'none'; frame-ancestors 'self'";

const SCRIPT: &str = "text/javascript; charset=utf-8";

const FILES: &[File] = &[
    File { path: "/", media_type: "text/html; charset=utf-8", text: include_str!("page/index.html") },
    File { path: "/page/page.css", media_type: "text/css; charset=utf-8", text: include_str!("page/page.css") },
    File { path: "/page/icon.svg", media_type: "image/svg+xml", text: include_str!("page/icon.svg") },
    File { path: "/page/page.js", media_type: SCRIPT, text: include_str!("page/page.js") },
    File { path: "/page/server.js", media_type: SCRIPT, text: include_str!("page/server.js") },
    File { path: "/page/elements.js", media_type: SCRIPT, text: include_str!("page/elements.js") },
    File { path: "/page/cluster.js", media_type: SCRIPT, text: include_str!("page/cluster.js") },
    File { path: "/page/members.js", media_type: SCRIPT, text: include_str!("page/members.js") },
    File { path: "/page/graphs.js", media_type: SCRIPT, text: include_str!("page/graphs.js") },
    File { path: "/page/tokens.js", media_type: SCRIPT, text: include_str!("page/tokens.js") },
    File { path: "/page/bucket.js", media_type: SCRIPT, text: include_str!("page/bucket.js") },
    File { path: "/page/swarm.js", media_type: SCRIPT, text: include_str!("page/swarm.js") },
    File { path: "/page/files.js", media_type: SCRIPT, text: include_str!("page/files.js") },
    File { path: "/page/upload.js", media_type: SCRIPT, text: include_str!("page/upload.js") },
    File { path: "/page/names.js", media_type: SCRIPT, text: include_str!("page/names.js") },
    File { path: "/page/pins.js", media_type: SCRIPT, text: include_str!("page/pins.js") },
    File { path: "/page/sites.js", media_type: SCRIPT, text: include_str!("page/sites.js") },
    File { path: "/page/owners.js", media_type: SCRIPT, text: include_str!("page/owners.js") },
    File { path: "/page/preview.js", media_type: SCRIPT, text: include_str!("page/preview.js") },
    File { path: "/page/sandbox.js", media_type: SCRIPT, text: include_str!("page/sandbox.js") },
    File { path: PREVIEW, media_type: "text/html; charset=utf-8", text: include_str!("page/preview.html") },
];
