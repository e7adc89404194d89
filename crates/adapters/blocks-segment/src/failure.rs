//! The store's internal error: the failed operation and the system's error.

use std::io;
use std::sync::Arc;

use blockraft_blocks::WriteError;

/// A failure inside the store. The public interface turns it into a [`WriteError`] or an `OpenError`.
#[derive(Debug)]
pub(crate) struct StoreFailure {
    pub(crate) attempt: String,
    pub(crate) source: io::Error,
    /// Whether the failed operation was on the index rather than on a segment file.
    pub(crate) is_of_index: bool,
}

impl StoreFailure {
    /// Returns a `map_err` closure that adds the description of the failed operation.
    pub(crate) fn to<S: Into<String>>(attempt: impl FnOnce() -> S) -> impl FnOnce(io::Error) -> Self {
        move |source| Self { attempt: attempt().into(), source, is_of_index: false }
    }

    /// Returns a `map_err` closure for a failed index operation. `verb` describes the operation, such as "read".
    pub(crate) fn of_index(verb: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self { attempt: format!("{verb} the block index"), source, is_of_index: true }
    }
}

impl From<StoreFailure> for WriteError {
    fn from(failure: StoreFailure) -> Self {
        Self::Failed { attempt: failure.attempt, source: Arc::new(failure.source) }
    }
}
