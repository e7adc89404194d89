//! The error of a database or a device.

use core::error::Error;

/// The source of a log error, with a type chosen by the store.
pub type Cause = Box<dyn Error + Send + Sync + 'static>;

/// Wraps an error to indicate that stored data is damaged or lost, so that retrying won't help. Its message and source
/// are those of the wrapped error.
///
/// A member that fails with a `DataDamageError` among its causes reports that it must be replaced. So when your own log engine
/// fails to open, include one in the error if the log is corrupt, but not if it is locked, full or of a newer format.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct DataDamageError(Cause);

impl DataDamageError {
    /// Wraps `cause` to mark it as data damage.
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
