//! Evaluates the conditional request headers (`If-…`) in the order of RFC 9110, section 13.2.2.

use std::iter::once;
use std::time::SystemTime;

use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use headers::{ETag, Header, IfMatch, IfNoneMatch, IfRange};

use crate::gateway::headers::ResponseHeaders;

/// The status to send instead of the content, if a precondition of the request doesn't hold for the response.
pub(crate) fn unmet(request: &HeaderMap, response: &ResponseHeaders) -> Option<StatusCode> {
    let etag = response.get(&header::ETAG).unwrap_or_default();
    let is_newer_than = |name| Some(date(request, name)? < modified(response)?);
    let is_changed = if request.contains_key(header::IF_MATCH) {
        !holds(request, etag, IfMatch::precondition_passes)
    } else {
        is_newer_than(header::IF_UNMODIFIED_SINCE) == Some(true)
    };
    if is_changed {
        return Some(StatusCode::PRECONDITION_FAILED);
    }
    let is_current = if request.contains_key(header::IF_NONE_MATCH) {
        is_known(request, etag)
    } else {
        is_newer_than(header::IF_MODIFIED_SINCE) == Some(false)
    };
    is_current.then_some(StatusCode::NOT_MODIFIED)
}

/// Whether a range may be sent: the request has no `If-Range`, or its value matches this response.
pub(crate) fn allows_range(request: &HeaderMap, response: &ResponseHeaders) -> bool {
    let etag = response.get(&header::ETAG).unwrap_or_default();
    // Compare dates separately: the type `IfRange` would accept any later date, but RFC 9110 demands an equal one.
    !request.contains_key(header::IF_RANGE)
        || holds(request, etag, |wanted: &IfRange, etag| !wanted.is_modified(Some(etag), None))
        || date(request, header::IF_RANGE).is_some_and(|date| Some(date) == modified(response))
}

/// Whether the client has the version `etag` already.
pub(crate) fn is_known(request: &HeaderMap, etag: &str) -> bool {
    holds(request, etag, |known: &IfNoneMatch, etag| !known.precondition_passes(etag))
}

/// Whether `compare` returns true for `etag` and any of the entity tags in the request's header `H`.
fn holds<H: Header>(request: &HeaderMap, etag: &str, compare: impl Fn(&H, &ETag) -> bool) -> bool {
    let lists = request.get_all(H::name()).iter().filter_map(|value| value.to_str().ok());
    // Skip tags that contain white space: they are invalid, and make the header parser panic in a debug build.
    let tags = lists.flat_map(|list| list.split(',')).map(str::trim).filter(|tag| !tag.contains([' ', '\t']));
    tags.filter_map(|tag| H::decode(&mut once(&HeaderValue::from_str(tag).ok()?)).ok())
        .any(|sent| etag.parse().is_ok_and(|etag| compare(&sent, &etag)))
}

fn date(request: &HeaderMap, name: HeaderName) -> Option<SystemTime> {
    httpdate::parse_http_date(request.get(name)?.to_str().ok()?).ok()
}

fn modified(response: &ResponseHeaders) -> Option<SystemTime> {
    httpdate::parse_http_date(response.get(&header::LAST_MODIFIED)?).ok()
}
