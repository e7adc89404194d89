//! The error of a call that consists of several requests, of which some have taken effect.

use crate::error::{Error, ErrorKind};

impl Error {
    /// Converts this error of one request into the error of a call whose other requests have made `changes` changes.
    ///
    /// Kinds that would suggest that a plain retry is safe become [`ErrorKind::Unknown`]. The others are kept, since
    /// they indicate a cause that the caller must fix.
    #[doc(hidden)]
    #[must_use]
    pub fn after_changes(self, changes: usize) -> Self {
        let kind = match self.kind() {
            _ if changes == 0 => return self,
            ErrorKind::Unavailable | ErrorKind::Stopped | ErrorKind::Removed => ErrorKind::Unknown,
            kind => kind,
        };
        kind.saying(format_args!("the call made {changes} of its changes, but another part of it failed: {self}"))
    }
}
