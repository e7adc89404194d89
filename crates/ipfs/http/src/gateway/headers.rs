//! Response headers, the same for all formats.

use std::time::{Duration, UNIX_EPOCH};

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::dag::unixfs::UnixFsTime;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::gateway::path_traversal::PathTraversal;
use crate::gateway::request::GatewayRequest;

/// The headers of a response that is being built.
#[derive(Debug)]
pub(crate) struct ResponseHeaders(HeaderMap);

impl ResponseHeaders {
    /// Starts with the headers for the path, the CIDs along the path, and the `ETag`.
    pub(crate) fn begin(gateway_request: &GatewayRequest, traversal: &PathTraversal, etag: &str) -> Self {
        let mut headers = Self(HeaderMap::new());
        let roots: Vec<String> = traversal.roots.iter().map(Cid::to_string).collect();
        headers.set(PATH, &gateway_request.raw_path);
        headers.set(ROOTS, &roots.join(","));
        headers.set(header::ETAG, etag);
        headers.set(header::CACHE_CONTROL, IMMUTABLE);
        headers.set(header::VARY, "Accept");
        if let Some(missing) = &gateway_request.chosen.missing_in_query {
            headers.set(
                header::CONTENT_LOCATION,
                &format!("{}?{}", gateway_request.raw_path, gateway_request.query.with(missing)),
            );
        }
        headers
    }

    /// Sets a header, unless `value` isn't a valid header value.
    pub(crate) fn set(&mut self, name: HeaderName, value: &str) {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            self.0.insert(name, value);
        }
    }

    pub(crate) fn get(&self, name: &HeaderName) -> Option<&str> {
        self.0.get(name)?.to_str().ok()
    }

    pub(crate) fn remove(&mut self, name: &HeaderName) {
        self.0.remove(name);
    }

    /// Sets `Last-Modified` to a stored time, if it is after the start of 1970 and has a four-digit year.
    pub(crate) fn set_modified(&mut self, time: Option<UnixFsTime>) {
        if let Some(seconds @ 1..YEAR_10000) = time.and_then(|time| u64::try_from(time.seconds).ok()) {
            self.set(header::LAST_MODIFIED, &httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(seconds)));
        }
    }

    /// Tells browsers to save the content, and under which name.
    pub(crate) fn attach(&mut self, gateway_request: &GatewayRequest, name: &str) {
        self.dispose("attachment", gateway_request.query.filled("filename").unwrap_or(name));
        self.set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    }

    /// Sets `Content-Disposition` according to the query parameters `download` and `filename`.
    pub(crate) fn dispose_as_asked(&mut self, gateway_request: &GatewayRequest, name: &str) {
        let is_download = is_download(gateway_request);
        let chosen_name = gateway_request.query.filled("filename");
        if is_download || chosen_name.is_some() {
            self.dispose(if is_download { "attachment" } else { "inline" }, chosen_name.unwrap_or(name));
        }
    }

    /// Tells browsers how to treat the content: `inline` or `attachment`.
    pub(crate) fn dispose(&mut self, treatment: &str, name: &str) {
        self.set(header::CONTENT_DISPOSITION, &disposition(treatment, name));
    }

    pub(crate) fn finish(self, status: StatusCode, body: Body) -> Response {
        let mut response = Response::new(body);
        *response.status_mut() = status;
        *response.headers_mut() = self.0;
        response
    }

    /// The response to a request whose precondition doesn't hold.
    pub(crate) fn unmet(mut self, status: StatusCode) -> Response {
        self.remove(&header::CONTENT_TYPE);
        self.remove(&header::LAST_MODIFIED);
        if status != StatusCode::NOT_MODIFIED {
            self.remove(&header::CACHE_CONTROL);
        }
        self.finish(status, Body::empty())
    }
}

/// Whether the client wants browsers to save the content.
pub(crate) fn is_download(gateway_request: &GatewayRequest) -> bool {
    gateway_request.query.get("download") == Some("true")
}

/// The value of `Content-Disposition`, with a file name that may contain any characters.
pub(crate) fn disposition(treatment: &str, name: &str) -> String {
    let plain = |letter: char| matches!(letter, ' '..='~') && !matches!(letter, '"' | '\\');
    let ascii: String = name.chars().map(|letter| if plain(letter) { letter } else { '_' }).collect();
    let mut disposition = format!("{treatment}; filename=\"{ascii}\"");
    if ascii != name {
        disposition += &format!("; filename*=UTF-8''{}", utf8_percent_encode(name, OUTSIDE_NAMES));
    }
    disposition
}

const PATH: HeaderName = HeaderName::from_static("x-ipfs-path");
const ROOTS: HeaderName = HeaderName::from_static("x-ipfs-roots");

/// The `Cache-Control` value for content addressed by CID, which never changes.
const IMMUTABLE: &str = "public, max-age=29030400, immutable";

/// The start of the year 10000, in seconds since 1970.
const YEAR_10000: u64 = 253_402_300_800;

/// The characters that are percent-encoded in a file name: all that RFC 8187 requires, and a few more.
const OUTSIDE_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
