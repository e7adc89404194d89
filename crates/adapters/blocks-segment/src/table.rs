//! The key-value storage for the block index: a [`blockraft_table::Table`] that may lose its latest writes.
//!
//! Since the index can be rebuilt from the segments, its table has no write-ahead log. After a crash the table holds a
//! prefix of the written batches, with at least all flushed batches.

pub(crate) mod directory;
pub(crate) mod engine;
pub(crate) mod error;
mod memory;

pub use memory::MemoryTable;

/// The smallest key after `key`.
pub(crate) fn next_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
