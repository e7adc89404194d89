//! The header `Range`: a part of a file or block.

use std::ops::Range;

use axum::http::{HeaderMap, StatusCode, header};
use bytes::Bytes;

use crate::gateway::conditions::allows_range;
use crate::gateway::headers::ResponseHeaders;

/// Sets the headers for content of `bytes` bytes. Returns the status, and the range to send.
///
/// Of several ranges, the first one within the content is sent. Other units and malformed ranges are ignored.
pub(crate) fn announce(request: &HeaderMap, response: &mut ResponseHeaders, bytes: u64) -> (StatusCode, Range<u64>) {
    let text = request.get(header::RANGE).and_then(|value| value.to_str().ok());
    // Ignore the range for an empty file: some clients send a range with every request, and can't know that the file is
    // empty.
    let text = text.filter(|_| bytes > 0 && allows_range(request, response));
    let (status, range) = match text.and_then(|text| ranges(text, bytes)).map(|ranges| ranges.into_iter().next()) {
        None => (StatusCode::OK, 0..bytes),
        Some(Some(range)) => {
            response.set(header::CONTENT_RANGE, &format!("bytes {}-{}/{bytes}", range.start, range.end - 1));
            (StatusCode::PARTIAL_CONTENT, range)
        }
        Some(None) => {
            response.set(header::CONTENT_RANGE, &format!("bytes */{bytes}"));
            response.remove(&header::CACHE_CONTROL);
            (StatusCode::RANGE_NOT_SATISFIABLE, 0..0)
        }
    };
    response.set(header::ACCEPT_RANGES, "bytes");
    response.set(header::CONTENT_LENGTH, &(range.end - range.start).to_string());
    (status, range)
}

/// Slices `range`, as returned by `announce`, out of content that is in memory.
pub(crate) fn part(bytes: &Bytes, range: Range<u64>) -> Bytes {
    bytes.get(range.start as usize..range.end as usize).map_or_else(Bytes::new, |part| bytes.slice_ref(part))
}

/// The ranges within the content; `None` if the whole content is to be sent.
fn ranges(text: &str, bytes: u64) -> Option<Vec<Range<u64>>> {
    let texts = text.trim().strip_prefix("bytes=")?.split(',').filter(|text| !text.trim().is_empty());
    let mut ranges: Vec<_> = texts.map(|text| range(text, bytes)).collect::<Option<_>>()?;
    if ranges.is_empty() {
        return None;
    }
    ranges.retain(|range| !range.is_empty());
    let sum = ranges.iter().map(|range| range.end - range.start).fold(0, u64::saturating_add);
    (sum <= bytes).then_some(ranges)
}

fn range(text: &str, bytes: u64) -> Option<Range<u64>> {
    let (first, last) = text.split_once('-')?;
    let number = |text: &str| text.bytes().all(|digit| digit.is_ascii_digit()).then(|| text.parse().ok())?;
    match (first.trim(), last.trim()) {
        ("", last) => Some(bytes.saturating_sub(number(last)?)..bytes),
        (first, "") => Some(number(first)?..bytes),
        (first, last) => {
            let first: u64 = number(first)?;
            let last: u64 = number(last)?;
            (first <= last).then(|| first..bytes.min(last.saturating_add(1)))
        }
    }
}
