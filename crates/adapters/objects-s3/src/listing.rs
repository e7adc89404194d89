//! Checks that each page of a listing is complete, because callers delete and restore objects based on what a listing
//! lacks.
//!
//! `object_store` treats any unexpected XML as an empty list, and ignores `IsTruncated`.

use blockraft_objects::{ErrorKind, ObjectError};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse};
use reqwest::StatusCode;

use crate::failure::element;
use crate::short_body;

pub(crate) fn is_requested(request: &HttpRequest) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "list-type=2"))
}

/// Validates a successful listing response. It must be a complete XML listing, and either the last page or one with a
/// continuation token.
pub(crate) async fn checked(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    // Report an invalid listing as `Unavailable` rather than `Refused`, because callers may ignore a `Refused` error
    // and continue.
    let fail = |text: &str| Err(HttpError::new(HttpErrorKind::Unknown, ObjectError::new(ErrorKind::Unavailable, text)));
    let (mut head, body) = response.into_parts();
    let body = short_body::read_up_to(body.bytes_stream(), PAGE_BYTES_MAX).await?;
    let xml = String::from_utf8_lossy(&body);
    let content = |tag: &str| xml.split_once(tag).and_then(|(_, rest)| rest.split('<').next()).unwrap_or("").trim();
    if !xml.contains("</ListBucketResult>") {
        if element(&xml, "Code").is_none() {
            return fail("the endpoint doesn't respond like an S3 server; check the endpoint and its port");
        }
        // The body is an S3 error, so the server failed after it had sent a success status. Treat it as a 500, which is
        // retried.
        head.status = StatusCode::INTERNAL_SERVER_ERROR;
    } else if content("<IsTruncated>").eq_ignore_ascii_case("true") && content("<NextContinuationToken>").is_empty() {
        return fail(
            "the listing is truncated and has no continuation token; check that the server and any proxy support \
             ListObjectsV2",
        );
    }
    Ok(HttpResponse::from_parts(head, body.into()))
}

/// The maximum size of a listing response: several times that of a page with 1,000 keys of 1,024 escaped bytes each.
const PAGE_BYTES_MAX: usize = 32 << 20;
