//! The common parts of the gateway's HTML pages: headers, frame and links.

use std::fmt::Write;

use axum::http::uri::Authority;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use blockraft_blocks::Cid;
use blockraft_input::escape::escaped;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_encode, utf8_percent_encode};

use crate::gateway::headers::ResponseHeaders;
use crate::gateway::path_traversal::PathTraversal;
use crate::gateway::request::{GatewayRequest, PathRoot};

/// The headers of a page. `kind` distinguishes its `ETag` from those of other responses for the same content.
pub(crate) fn page_headers(gateway_request: &GatewayRequest, traversal: &PathTraversal, kind: &str) -> ResponseHeaders {
    let mut headers = ResponseHeaders::begin(
        gateway_request,
        traversal,
        &format!("\"{kind}-{}_CID-{}\"", env!("CARGO_PKG_VERSION"), traversal.end),
    );
    // The page isn't marked immutable, because another release may generate a different one.
    headers.set(header::CACHE_CONTROL, "public, max-age=604800, stale-while-revalidate=2678400");
    headers.set(header::CONTENT_TYPE, "text/html");
    headers.set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    headers.set(header::CONTENT_SECURITY_POLICY, POLICY);
    headers
}

/// The redirect to the address with a slash at the end. Browsers resolve relative links against the last slash.
pub(crate) fn add_slash(gateway_request: &GatewayRequest) -> Response {
    let query = gateway_request.raw_query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
    (StatusCode::MOVED_PERMANENTLY, [(header::LOCATION, directory(gateway_request) + &query)]).into_response()
}

/// Returns the client's path with exactly one slash at each end. In a URL, two leading slashes would point to another
/// host.
pub(crate) fn directory(gateway_request: &GatewayRequest) -> String {
    let names = gateway_request.raw_path.split('/').filter(|name| !name.is_empty());
    names.fold("/".to_owned(), |path, name| format!("{path}{}/", utf8_percent_encode(name, OUTSIDE_PATHS)))
}

/// The text to put before `/ipfs/CID` in links to other content: empty on a path gateway, and `//DOMAIN` on a
/// subdomain. `None` at a host that serves only one site.
pub(crate) fn gateway(gateway_request: &GatewayRequest) -> Option<String> {
    let root =
        gateway_request.raw_path.strip_prefix("/ipfs/").and_then(|below| below.split('/').next()?.parse::<Cid>().ok());
    if root.as_ref() == Some(&gateway_request.path.root) || matches!(gateway_request.start, PathRoot::Name { .. }) {
        return Some(String::new());
    }
    let host: Authority = gateway_request.headers.get(header::HOST)?.to_str().ok()?.parse().ok()?;
    Some(format!("//{}", escape(host.as_str().split_once(".ipfs.")?.1)))
}

/// The start of a page, up to a heading with the path, in which each name is a link.
pub(crate) fn opening(gateway_request: &GatewayRequest, title: &str) -> String {
    let (mut address, space, top) = if let PathRoot::Name { raw_path, .. } = &gateway_request.start {
        (escape(raw_path), "ipns", visible(raw_path.trim_start_matches("/ipns/")))
    } else {
        let root = &gateway_request.path.root;
        (
            gateway(gateway_request).map(|gateway| format!("{gateway}/ipfs/{root}")).unwrap_or_default(),
            "ipfs",
            root.to_string(),
        )
    };
    let mut path = format!("/{space}/<a href=\"{}\">{top}</a>", if address.is_empty() { "/" } else { &address });
    for name in gateway_request.requested_names() {
        address += &format!("/{}", encode(name));
        path += &format!("/<a href=\"{address}\">{}</a>", visible(&String::from_utf8_lossy(name)));
    }
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head><meta charset=\"utf-8\"><title>{}</title></head>\n\
         <body>\n<h1>{title} {path}</h1>\n",
        visible(&gateway_request.path.to_string())
    )
}

/// Percent-encodes a file name for use in a URL.
pub(crate) fn encode(name: &[u8]) -> String {
    percent_encode(name, OUTSIDE_NAMES).to_string()
}

/// Prepares untrusted text for display in a page, with hidden characters made visible. Not for URLs.
pub(crate) fn visible(text: &str) -> String {
    escape(&escaped(text).to_string())
}

/// Escapes text for use in HTML, between tags and in attributes.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '<' | '>' | '&' | '"' | '\'' => {
                // Writing to a string can't fail.
                let _written = write!(escaped, "&#{};", u32::from(letter));
            }
            _ => escaped.push(letter),
        }
    }
    escaped
}

pub(crate) const CLOSING: &str = "</body>\n</html>\n";

/// The Content Security Policy of generated pages: they may not run scripts, load resources, or be framed by another
/// page.
const POLICY: &str = "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const OUTSIDE_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The characters to escape in a path that is already percent-encoded. Browsers read a backslash as a slash.
const OUTSIDE_PATHS: &AsciiSet = &CONTROLS.add(b'\\').add(b'"');
