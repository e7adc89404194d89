//! The table of the index: a [`blockraft_table::Table`] that may lose its latest writes.
//!
//! Since the index can be rebuilt from the segments, its table has no write-ahead log. After a crash the table holds a
//! prefix of the written batches, with at least all flushed batches.

mod memory;
mod rocks;

use std::io;

use blockraft_table::table::Cause;

pub use memory::MemoryTable;
pub use rocks::RocksTable;

/// The smallest key after `key`.
pub(crate) fn next_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Converts a table's error to the error type of this crate.
pub(crate) fn io_error(cause: Cause) -> io::Error {
    match cause.downcast::<io::Error>() {
        Ok(error) => *error,
        Err(cause) => io::Error::other(cause),
    }
}
