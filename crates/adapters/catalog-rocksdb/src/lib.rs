//! RocksDB storage for the catalog.
//!
//! The table is a separate database with one column family. It has no write-ahead log, because the Raft log serves that
//! purpose. Writing a batch doesn't sync; a flush persists the write-behind buffers and the memtable.
//!
//! The crate is not a general key-value store, and not suited for writes that must be durable at once.
//!
//! # Dependencies
//!
//! The crate implements the [`Table`](blockraft_table::Table) trait used by `blockraft-catalog`, and doesn't interpret
//! rows or commands.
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
//! 1. [`create`](RocksTable::create) initializes an empty directory, and [`open`](RocksTable::open) rejects an
//!    uninitialized one, so a wiped directory is never mistaken for an empty catalog.
//! 2. A directory can be open only once, in one process.
//! 3. After a crash, the table recovers to a batch boundary no older than the last flush. Dropping the table flushes as
//!    much as possible.
//! 4. The database must not be shared with other data. In particular, RocksDB rejects writes that bypass the
//!    write-ahead log in a database that recycles its write-ahead log files, as a Raft log may.
//!
//! # Errors
//!
//! [`OpenError`] and [`CreateTableError`] describe problems with the directory. A failed write or flush is fatal, and
//! RocksDB's automatic recovery is disabled.
//!
//! # Limits
//!
//! [`RocksTableOptions`] limits the memory to two memtables, the write-behind buffers, a key filter of up to 16 memtables
//! and the cache, plus a few MiB for RocksDB itself.
//!
//! Memory doesn't grow with the catalog. A cache of 32 MiB fits the filters of about ten million blocks; with more
//! blocks, a look-up of an absent block reads a few KiB. [`RocksTable::open_bounded`] limits the number of open files.

pub mod directory;
pub mod options;
pub mod table;

pub use directory::{CreateTableError, OpenError};
pub use options::RocksTableOptions;
pub use table::RocksTable;

#[cfg(test)]
mod tests;
