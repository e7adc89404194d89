//! Why a request failed, and the HTTP response for that.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use blockraft_raft::ErrorKind;
use blockraft_raft_blocks::BlockError;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("the path must end with /ac/HASH or /cas/HASH; for ccache, add |layout=bazel to the URL")]
    BadPath,
    #[error("the hash must have 64 lower-case hexadecimal digits")]
    BadHash,
    #[error("the body has the SHA-256 hash {0}, which is not the hash in the path")]
    WrongHash(String),
    #[error("the body broke off, or doesn't have the announced length")]
    BadBody,
    #[error("an upload needs a Content-Length")]
    NoLength,
    #[error("an object of {0} bytes doesn't fit into the cache's size limit")]
    TooLarge(u64),
    #[error("the client has stalled")]
    Stalled,
    #[error("not in the cache")]
    NotFound,
    #[error("running transfers hold the cache's space; try again later")]
    Full,
    #[error("the transfer's lease has expired; try again")]
    Expired,
    #[error(transparent)]
    Group(#[from] BlockError),
}

impl Error {
    /// Whether a member still runs a program that lacks the command.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(self, Self::Group(BlockError::Raft(error)) if error.kind() == ErrorKind::Unsupported)
    }
}

impl From<blockraft_raft::Error> for Error {
    fn from(error: blockraft_raft::Error) -> Self {
        Self::Group(error.into())
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = match &self {
            Self::BadHash | Self::WrongHash(_) | Self::BadBody => StatusCode::BAD_REQUEST,
            Self::NoLength => StatusCode::LENGTH_REQUIRED,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Stalled => StatusCode::REQUEST_TIMEOUT,
            Self::BadPath | Self::NotFound => StatusCode::NOT_FOUND,
            Self::Group(BlockError::Raft(error)) if error.kind() == ErrorKind::StorageFull => {
                StatusCode::INSUFFICIENT_STORAGE
            }
            Self::Full | Self::Expired | Self::Group(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, format!("{self}\n")).into_response()
    }
}
