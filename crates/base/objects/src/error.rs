//! Why a request to an object store failed.

/// The kind of an object store failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The store exists, and has no such object.
    NotFound,
    /// The requested byte range extends beyond the end of the object.
    OutOfRange,
    /// The store doesn't exist, or rejects the credentials or the key. Retrying doesn't help.
    Refused,
    /// Any other failure. A failed put or delete may still take effect.
    Unavailable,
    /// The bytes of the requested range failed the store's authenticity check. Other ranges of the object may be
    /// intact.
    Damaged,
}

/// A failed request, with a message for the operator.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct ObjectError {
    kind: ErrorKind,
    message: String,
    is_outage: bool,
}

impl ObjectError {
    /// Creates an error. `message` should identify the object and tell the operator what to do.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), is_outage: false }
    }

    /// Creates an [`Unavailable`](ErrorKind::Unavailable) error that may resolve by itself, unlike a full disk or a
    /// mistyped address.
    pub fn outage(message: impl Into<String>) -> Self {
        Self { is_outage: true, ..Self::new(ErrorKind::Unavailable, message) }
    }

    /// Whether the error is an [`outage`](Self::outage), so that a long job should wait and repeat the request.
    pub fn is_outage(&self) -> bool {
        self.is_outage
    }

    /// The kind of the failure.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}
