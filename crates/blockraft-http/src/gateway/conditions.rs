//! The headers `If-…`, in the order of RFC 9110, section 13.2.2.

use std::time::SystemTime;

use axum::http::{HeaderMap, HeaderName, StatusCode, header};

use crate::gateway::headers::{Headers, is_known};

/// The status in place of the content, if a condition of the request doesn't hold for the answer.
pub(crate) fn unmet(request: &HeaderMap, answer: &Headers) -> Option<StatusCode> {
    let etag = answer.get(&header::ETAG).unwrap_or_default();
    let is_newer_than = |name| Some(date(request, name)? < modified(answer)?);
    let is_changed = if request.contains_key(header::IF_MATCH) {
        let wanted = request.get_all(header::IF_MATCH).iter().filter_map(|value| value.to_str().ok());
        !wanted.flat_map(|value| value.split(',')).any(|tag| tag.trim() == "*" || is_same(tag, etag))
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

/// Whether a part of the answer fits the parts that the client has.
pub(crate) fn allows_range(request: &HeaderMap, answer: &Headers) -> bool {
    let Some(version) = request.get(header::IF_RANGE) else { return true };
    is_same(version.to_str().unwrap_or_default(), answer.get(&header::ETAG).unwrap_or_default())
        || date(request, header::IF_RANGE).is_some_and(|date| Some(date) == modified(answer))
}

/// The strong comparison.
fn is_same(tag: &str, etag: &str) -> bool {
    tag.trim() == etag && etag.starts_with('"')
}

fn date(request: &HeaderMap, name: HeaderName) -> Option<SystemTime> {
    httpdate::parse_http_date(request.get(name)?.to_str().ok()?).ok()
}

fn modified(answer: &Headers) -> Option<SystemTime> {
    httpdate::parse_http_date(answer.get(&header::LAST_MODIFIED)?).ok()
}
