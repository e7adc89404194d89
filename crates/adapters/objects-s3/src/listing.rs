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

/// Lets a successful response pass only if it is the last page or leads to the next one.
pub(crate) async fn checked(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    // Not reported as a refusal, because callers may skip those.
    let fail = |text: &str| Err(HttpError::new(HttpErrorKind::Unknown, ObjectError::new(ErrorKind::Unavailable, text)));
    let (mut head, body) = response.into_parts();
    let body = short_body::read_up_to(body.bytes_stream(), PAGE_BYTES_MAX).await?;
    let xml = String::from_utf8_lossy(&body);
    let content = |tag: &str| xml.split_once(tag).and_then(|(_, rest)| rest.split('<').next()).unwrap_or("").trim();
    if !xml.contains("</ListBucketResult>") {
        if element(&xml, "Code").is_none() {
            return fail("the endpoint doesn't respond like an S3 server; check the endpoint and its port");
        }
        // The server failed after it had sent the status.
        head.status = StatusCode::INTERNAL_SERVER_ERROR;
    } else if content("<IsTruncated>").eq_ignore_ascii_case("true") && content("<NextContinuationToken>").is_empty() {
        return fail(
            "the listing is truncated and has no continuation token; check that the server and any proxy support \
             ListObjectsV2",
        );
    }
    Ok(HttpResponse::from_parts(head, body.into()))
}

/// Several times the size of a page with 1,000 keys of 1,024 escaped bytes.
const PAGE_BYTES_MAX: usize = 32 << 20;
