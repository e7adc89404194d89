//! The web page at `/`: static files. The scripts use the RPC and the [`overview`](crate::overview).

use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use blockraft_blocks::{HashCode, Multihash};

use crate::gateway::conditions::is_known;
use crate::handler_state::HandlerState;

/// The routes of the page's static files. They need no token: they contain no secrets, and a browser must show the page
/// before the user can enter a token.
pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    FILES.iter().fold(Router::new(), |routes, file| routes.route(file.path, get(async |asked| file.respond(&asked))))
}

/// A part of the page.
struct PageAsset {
    path: &'static str,
    media_type: &'static str,
    text: &'static str,
}

impl PageAsset {
    fn respond(&self, asked: &HeaderMap) -> Response {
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

/// Security headers: the browser runs only scripts from this origin, and no other page can frame this one.
///
/// The page's requests keep their referrer, which the RPC's cross-origin check needs.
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

const FILES: &[PageAsset] = &[
    PageAsset { path: "/", media_type: "text/html; charset=utf-8", text: include_str!("page/index.html") },
    PageAsset { path: "/page/page.css", media_type: "text/css; charset=utf-8", text: include_str!("page/page.css") },
    PageAsset { path: "/page/icon.svg", media_type: "image/svg+xml", text: include_str!("page/icon.svg") },
    PageAsset { path: "/page/page.js", media_type: SCRIPT, text: include_str!("page/page.js") },
    PageAsset { path: "/page/server.js", media_type: SCRIPT, text: include_str!("page/server.js") },
    PageAsset { path: "/page/elements.js", media_type: SCRIPT, text: include_str!("page/elements.js") },
    PageAsset { path: "/page/cluster.js", media_type: SCRIPT, text: include_str!("page/cluster.js") },
    PageAsset { path: "/page/members.js", media_type: SCRIPT, text: include_str!("page/members.js") },
    PageAsset { path: "/page/graphs.js", media_type: SCRIPT, text: include_str!("page/graphs.js") },
    PageAsset { path: "/page/tokens.js", media_type: SCRIPT, text: include_str!("page/tokens.js") },
    PageAsset { path: "/page/bucket.js", media_type: SCRIPT, text: include_str!("page/bucket.js") },
    PageAsset { path: "/page/swarm.js", media_type: SCRIPT, text: include_str!("page/swarm.js") },
    PageAsset { path: "/page/files.js", media_type: SCRIPT, text: include_str!("page/files.js") },
    PageAsset { path: "/page/upload.js", media_type: SCRIPT, text: include_str!("page/upload.js") },
    PageAsset { path: "/page/names.js", media_type: SCRIPT, text: include_str!("page/names.js") },
    PageAsset { path: "/page/pins.js", media_type: SCRIPT, text: include_str!("page/pins.js") },
    PageAsset { path: "/page/sites.js", media_type: SCRIPT, text: include_str!("page/sites.js") },
    PageAsset { path: "/page/owners.js", media_type: SCRIPT, text: include_str!("page/owners.js") },
    PageAsset { path: "/page/preview.js", media_type: SCRIPT, text: include_str!("page/preview.js") },
    PageAsset { path: "/page/sandbox.js", media_type: SCRIPT, text: include_str!("page/sandbox.js") },
    PageAsset { path: PREVIEW, media_type: "text/html; charset=utf-8", text: include_str!("page/preview.html") },
];
