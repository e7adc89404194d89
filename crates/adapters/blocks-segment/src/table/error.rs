//! The errors of a table as I/O errors.

use std::io;

use blockraft_table::table::Cause;

/// Converts a table's error to the error type of this crate.
pub(crate) fn io_error(cause: Cause) -> io::Error {
    match cause.downcast::<io::Error>() {
        Ok(error) => *error,
        Err(cause) => io::Error::other(cause),
    }
}
