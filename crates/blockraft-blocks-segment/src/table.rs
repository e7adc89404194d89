//! The table of the index: a [`blockraft_table::Table`] that may lose its latest writes.
//!
//! Since the index can be rebuilt from the segments, its table has no write-ahead log. After a crash the table holds a
//! prefix of the written batches, with at least all flushed batches.

mod memory;
mod released;
mod rocks;

pub use memory::MemoryTable;
pub use released::{Change, Table};
pub use rocks::RocksTable;

pub(crate) use released::{Adapted, io_error, next_key};
