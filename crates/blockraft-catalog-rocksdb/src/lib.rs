//! The catalog's table on RocksDB.
//!
//! The table is a separate database with one column family and without a write-ahead log: the Raft log has this role. A
//! batch costs no sync; a flush writes the write-behind buffers and the memtable out.
//!
//! The crate is not a general key-value store, and not suited for writes that must be durable at once.
//!
//! # Place in the workspace
//!
//! Floor 3, an adapter for the [`Table`](blockraft_catalog::Table) of `blockraft-catalog`. The adapter knows neither
//! rows nor commands.
//!
//! # Example
//!
//! ```
//! use blockraft_catalog::Catalog;
//! use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
//! use blockraft_types::{ChainDigest, GroupId};
//!
//! let directory = tempfile::tempdir()?;
//! let path = directory.path().join("catalog");
//! RocksTable::create(&path, &RocksTableOptions::default())?;
//!
//! let table = RocksTable::open(&path, &RocksTableOptions::default())?;
//! let catalog = Catalog::open(table, GroupId(0), ChainDigest::from_bytes([7; 16]))?;
//! assert_eq!(catalog.state().blocks, 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The contract
//!
//! 1. [`create`](RocksTable::create) formats an empty place, and [`open`](RocksTable::open) refuses an unformatted
//!    place: an emptied directory never passes for an empty catalog.
//! 2. A place is open once, in one process.
//! 3. After a crash the table shows the state after one of its batches, and never an older state than the last flush.
//!    Dropping the table flushes as much as possible.
//! 4. The database shares its place with no other data, least of all with a log that recycles its write-ahead logs: in
//!    such a database, RocksDB refuses writes without a write-ahead log.
//!
//! # Errors
//!
//! [`OpenError`] and [`CreateError`] describe the problem with the place. A failed write or flush is final: RocksDB is
//! configured not to resume on its own.
//!
//! # Limits
//!
//! [`RocksTableOptions`] limits the memory to two memtables, the write-behind buffers, a key filter of up to 16 memtables
//! and the cache, plus a few MiB for RocksDB itself.
//!
//! Memory doesn't grow with the catalog. A cache of 32 MiB has room for the filters of about ten
//! million blocks; with more blocks, a look-up of an absent block reads a few KiB. [`RocksTable::open_bounded`] limits
//! the number of open files.

pub mod options;
pub mod place;
pub mod table;

pub use options::RocksTableOptions;
pub use place::{CreateError, OpenError};
pub use table::RocksTable;

#[cfg(test)]
mod tests;
