//! Turns errors into HTTP responses that tell a client whether to retry.

use std::io;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use blockraft_raft::{Error, ErrorKind, RequestError};
use serde_json::json;

/// The result of an HTTP handler.
pub type HttpResult<T> = Result<T, HttpError>;

/// A status code and a message.
#[derive(Debug)]
pub struct HttpError(StatusCode, String);

impl HttpError {
    pub(crate) fn new(status: StatusCode, message: impl ToString) -> Self {
        Self(status, message.to_string())
    }
}

impl From<Error> for HttpError {
    fn from(error: Error) -> Self {
        let status = match error.kind() {
            // The command had no effect. Retry it on any member.
            ErrorKind::Unavailable | ErrorKind::Stopped | ErrorKind::Removed => StatusCode::SERVICE_UNAVAILABLE,
            // The command may have taken effect. Retry it with the same idempotency key.
            ErrorKind::Unknown => StatusCode::GATEWAY_TIMEOUT,
            // Retry once all members are upgraded.
            ErrorKind::Unsupported => StatusCode::NOT_IMPLEMENTED,
            ErrorKind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            ErrorKind::Invalid => StatusCode::BAD_REQUEST,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, error)
    }
}

impl From<RequestError> for HttpError {
    fn from(error: RequestError) -> Self {
        let status = match error {
            RequestError::Conflict => StatusCode::UNPROCESSABLE_ENTITY,
            RequestError::Expired | RequestError::ReplyDropped => StatusCode::GONE,
            RequestError::Overloaded => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::BAD_REQUEST,
        };
        Self::new(status, error)
    }
}

impl From<io::Error> for HttpError {
    fn from(error: io::Error) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, error)
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let Self(status, message) = self;
        (status, Json(json!({ "error": message }))).into_response()
    }
}
