//! Converts the errors of the index's key-value table to I/O errors.

use std::io;

use blockraft_table::table::Cause;

/// Converts the cause of a table error to an `io::Error`.
pub(crate) fn io_error(cause: Cause) -> io::Error {
    match cause.downcast::<io::Error>() {
        Ok(error) => *error,
        Err(cause) => io::Error::other(cause),
    }
}
