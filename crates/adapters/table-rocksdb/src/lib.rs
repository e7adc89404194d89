//! An ordered table on RocksDB.
//!
//! The database has one column family and no write-ahead log, because its users can recover their latest writes from a
//! log or from segments. Writing a batch doesn't sync; a flush persists the memtable.
//!
//! Wrap the table in a [`BufferedTable`] to speed up small batches of random keys and lookups of missing keys.
//!
//! The table is not a general key-value store, and unsuitable if every write must be durable at once.
//!
//! # Dependencies
//!
//! The crate implements [`blockraft_table::Table`]. The IPFS node's catalog and block index use this table, in
//! separate directories with their own rules about other files.
//!
//! # Example
//!
//! ```
//! use blockraft_table::{Change, Table, WriteBatch};
//! use blockraft_table_rocksdb::{MissingDatabasePolicy, Options, RocksTable};
//!
//! let directory = tempfile::tempdir()?;
//! let table = RocksTable::open(directory.path(), &Options::default(), MissingDatabasePolicy::Made)?;
//! table.write(WriteBatch { changes: vec![Change::Set { key: b"a key".to_vec(), value: vec![7] }] })?;
//! assert_eq!(table.get(b"a key")?, Some(vec![7]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The contract
//!
//! 1. A directory can be open only once, in a single process.
//! 2. After a crash the table recovers to a batch boundary no older than the last flush. Dropping the table flushes as
//!    much as possible.
//! 3. The database needs a directory of its own. In particular, it can't share a database with a log that recycles its
//!    write-ahead log files: RocksDB then refuses writes without a write-ahead log.
//!
//! # Limits
//!
//! [`Options`] limits the memory: two memtables and the cache, plus a few MiB used by RocksDB itself, independent of
//! the size of the table. A cache of 32 MiB fits the filters of about ten million keys; with more keys, a look-up of an
//! absent key reads a few KiB. The number of open files is limited too. A [`BufferedTable`] adds its buffers and its
//! filter.

mod bloom;
mod buffer;
pub mod buffered;
mod buffered_view;
mod health;
mod key_filter;
pub mod options;
pub mod table;
mod watched;
mod worker;

pub use blockraft_platform::DatabaseHealth;
pub use buffered::BufferedTable;
pub use health::{classify_failure, health_of};
pub use options::{BackgroundErrorPolicy, Options};
pub use table::{MissingDatabasePolicy, RocksTable};
pub use watched::HealthTrackingTable;

#[cfg(test)]
mod tests;
