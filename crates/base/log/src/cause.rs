//! The error of a database or a device.

use core::error::Error;

/// The source of a log error, with a type chosen by the store.
pub type Cause = Box<dyn Error + Send + Sync + 'static>;

/// Marks a cause as damaged or lost stored data, which no retry restores. Its text and source are those of the cause.
///
/// A member that fails with a `DataDamageError` among its causes reports that it must be replaced. So when your own log engine
/// fails to open, include one in the error if the log is corrupt, but not if it is locked, full or of a newer format.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct DataDamageError(Cause);

impl DataDamageError {
    /// Marks `cause`.
    pub fn new(cause: impl Into<Cause>) -> Self {
        Self(cause.into())
    }
}

impl From<String> for DataDamageError {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl From<&str> for DataDamageError {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}
