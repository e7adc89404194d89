//! The gateway's error responses.

use std::error::Error;
use std::fmt::Write;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use blockraft_files::{BlockAccessError, CatError, FetchError, ListError, OpenRootError};
use blockraft_node::ReadError;

use crate::active_denylist::DenylistMatch;
use crate::denylist::DenialReason;
use crate::gateway::public_blocks::{DeniedBlock, PrivateBlockError};

/// An HTTP status, and a human-readable message.
#[derive(Debug)]
pub(crate) struct GatewayError {
    pub(crate) status: StatusCode,
    pub(crate) text: String,
    cause: GatewayErrorCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GatewayErrorCause {
    /// A block isn't stored in the cluster. The content may still exist elsewhere.
    AbsentBlock,
    /// A block exists only in the bucket, which failed.
    Bucket,
    /// Reading a block failed.
    Access,
    Other,
}

impl GatewayError {
    pub(crate) fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into(), cause: GatewayErrorCause::Other }
    }

    /// Whether the error means that the requested path doesn't exist in the content.
    pub(crate) fn is_about_a_name(&self) -> bool {
        self.status == StatusCode::NOT_FOUND && self.cause != GatewayErrorCause::AbsentBlock
    }

    /// Whether a block couldn't be read, so that nothing is known about the content.
    pub(crate) fn is_about_a_block(&self) -> bool {
        self.cause != GatewayErrorCause::Other
    }

    /// The error response for a block that exists only in a failing bucket, if that is the error.
    ///
    /// The text leaves out the failure, which may name the bucket's address.
    pub(crate) fn of_bucket(error: &BlockAccessError) -> Option<Self> {
        let Some(error @ ReadError::Bucket { multihash, .. }) = error.source.downcast_ref() else { return None };
        tracing::debug!(error = error as &dyn Error, "http_cold_read_failed");
        let text = format!("block {multihash} exists, but can't be read now; retry later");
        Some(Self { cause: GatewayErrorCause::Bucket, ..Self::new(StatusCode::SERVICE_UNAVAILABLE, text) })
    }

    /// The same error for all content that isn't public, whether stored or not.
    pub(crate) fn unshared() -> Self {
        Self::of(StatusCode::UNAUTHORIZED, &PrivateBlockError)
    }

    /// The error for content on a denylist. It says which list, because an exception only works in the same list.
    pub(crate) fn denied(denial: &DenylistMatch) -> Self {
        let (status, text) = match denial.reason {
            DenialReason::Choice => (StatusCode::GONE, "the operator doesn't serve this content"),
            DenialReason::Legal => {
                (StatusCode::UNAVAILABLE_FOR_LEGAL_REASONS, "this content isn't served for legal reasons")
            }
        };
        let list = match denial.list.as_deref() {
            None => "this node's own list",
            Some("") => "http_denylist",
            // Identify the denylist by the key of its setting. Strip the suffix from `KEY:PART`, under which a list's
            // appended rules and its own blocks are stored, because that isn't a setting.
            Some(key) => key.split_once(':').map_or(key, |(key, _)| key),
        };
        Self::new(status, format!("{text}\ndenied by {list}"))
    }

    /// An error response with the message of `error` and of its causes.
    pub(crate) fn of(status: StatusCode, error: &dyn Error) -> Self {
        let mut text = error.to_string();
        let mut cause = error.source();
        while let Some(error) = cause {
            // Writing to a string can't fail.
            let _written = write!(text, ": {error}");
            cause = error.source();
        }
        Self::new(status, text)
    }
}

impl IntoResponse for GatewayError {
    fn into_response(self) -> Response {
        let is_temporary = matches!(self.status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS);
        let headers =
            [(header::CONTENT_TYPE, "text/plain; charset=utf-8"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
        let is_bucket = self.cause == GatewayErrorCause::Bucket;
        // Ask clients to wait longer after a bucket failure, which usually lasts longer than a leader election.
        let retry = is_temporary.then_some([(header::RETRY_AFTER, if is_bucket { "10" } else { "1" })]);
        let needs_token = self.status == StatusCode::UNAUTHORIZED;
        let challenge = needs_token.then_some([(header::WWW_AUTHENTICATE, "Bearer")]);
        // Always send `Cache-Control`, or browsers would keep a cached 410 after the takedown is lifted.
        let caching = [(header::CACHE_CONTROL, if is_bucket || needs_token { "no-store" } else { "public, no-cache" })];
        (self.status, headers, retry, challenge, caching, self.text + "\n").into_response()
    }
}

impl From<BlockAccessError> for GatewayError {
    fn from(error: BlockAccessError) -> Self {
        if error.source.is::<PrivateBlockError>() {
            return Self::unshared();
        }
        if let Some(DeniedBlock { denial, .. }) = error.source.downcast_ref() {
            return Self::denied(denial);
        }
        let status = error.source.downcast_ref().map_or(StatusCode::INTERNAL_SERVER_ERROR, status);
        Self::of_bucket(&error).unwrap_or_else(|| Self { cause: GatewayErrorCause::Access, ..Self::of(status, &error) })
    }
}

impl From<FetchError> for GatewayError {
    fn from(error: FetchError) -> Self {
        match error {
            FetchError::Access(error) => error.into(),
            error => Self { cause: GatewayErrorCause::AbsentBlock, ..Self::of(StatusCode::NOT_FOUND, &error) },
        }
    }
}

impl From<CatError> for GatewayError {
    fn from(error: CatError) -> Self {
        match error {
            CatError::Fetch(error) => error.into(),
            error => Self::of(StatusCode::NOT_IMPLEMENTED, &error),
        }
    }
}

impl From<ListError> for GatewayError {
    fn from(error: ListError) -> Self {
        match error {
            ListError::Fetch(error) => error.into(),
            error => Self::of(StatusCode::NOT_IMPLEMENTED, &error),
        }
    }
}

impl From<OpenRootError> for GatewayError {
    fn from(error: OpenRootError) -> Self {
        match error {
            OpenRootError::Fetch(error) => error.into(),
            error => Self::of(StatusCode::NOT_IMPLEMENTED, &error),
        }
    }
}

/// Maps a read error to an HTTP status. It is never 404, because no read error means that a block is absent.
fn status(error: &ReadError) -> StatusCode {
    match error {
        ReadError::NotConfirmed { .. } | ReadError::NoCopy { .. } | ReadError::Stopping => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
