//! A durable Raft log in RocksDB.
//!
//! [`RocksLog`] stores the logs of all of a node's groups in one database, and persists all their pending batches with
//! one synced write. The database holds nothing but these logs.
//!
//! # Dependencies
//!
//! The crate implements the traits of `blockraft-log` and depends on no other adapter. Use it with `blockraft-node`, or
//! pass [`RocksLog::opener`] to a `RaftNode`.
//!
//! # Example
//!
//! ```
//! use blockraft_log::{Anchor, LogStore};
//! use blockraft_log_rocksdb::{OpenError, RocksLog};
//! use blockraft_types::{ChainDigest, GroupId, Position};
//!
//! let directory = tempfile::tempdir()?;
//! RocksLog::format(directory.path())?;
//! let mut log = RocksLog::open(directory.path())?;
//! log.create_group(GroupId(0), Anchor { position: Position::ZERO, chain: ChainDigest::from_bytes([7; 16]) })?;
//! assert!(matches!(RocksLog::open(directory.path()), Err(OpenError::Locked { .. })));
//! # Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
//! ```
//!
//! # Guarantees
//!
//! 1. A receipt means that the batch is on disk. A call's hard state, truncation and entries form one write to
//!    RocksDB's write-ahead log, which is synced before the call returns.
//! 2. A failed write or sync is fatal. The store and its readers then return `Poisoned`, and RocksDB's automatic
//!    recovery is disabled.
//! 3. Corruption is reported, and never mistaken for the end of the log. Each record has a checksum of its key and
//!    value, and each entry has a digest of its body and all earlier entries. Data is verified on
//!    [`open`](RocksLog::open) and on every read.
//! 4. Lost entries are detected. RocksDB silently stops replaying its write-ahead log at the first corrupt record, so
//!    each group has a *watermark* file outside the database with the acknowledged term, vote and position. It is
//!    compared with a read-only view of the database before RocksDB can modify any file. If the log is intact but too
//!    short, the caller may allow opening it with the watermark's term and vote; the log then [reports the
//!    loss](blockraft_log::LogState::lost_tail) until it is repaired. Any other mismatch is an error.
//!
//! # What the watermark can detect
//!
//! The term and vote are synced to the watermark before the receipt is returned. The position is lowered and synced
//! before a truncation. It is raised after every batch but synced only every 32nd time, so after a power failure (but
//! not a process crash) it may lag by 32 batches. A loss within that window goes undetected: the leader still finds the
//! entries that a quorum has, but this node can't tell what it acknowledged.
//!
//! The watermark file tolerates one corrupt slot. If the file is missing or two slots are corrupt, the log doesn't
//! open. When no other member has a copy of the log, [`salvage`](RocksLog::salvage) recovers the entries before the
//! corruption.
//!
//! # Errors
//!
//! [`FormatError`], [`OpenError`], [`SalvageError`], and the errors of `blockraft-log`.
//!
//! # Limits
//!
//! About 30 MiB of memory for three memtables (see [`RocksLogConfig`]) and a cache, plus a
//! [`LogState`](blockraft_log::LogState) per group. One process per directory. An entry's index is below `u64::MAX`.
//! The log needs regular compaction: opening reads all of it.

mod audit;
pub mod config;
mod damaged_log;
mod directory;
mod engine;
mod key;
pub mod open;
mod opener;
mod reader;
mod record;
pub mod salvage;
pub mod store;
mod table_eviction;
mod watermark;

pub use config::RocksLogConfig;
pub use open::{FormatError, OpenError};
pub use salvage::SalvageError;
pub use store::RocksLog;

#[cfg(test)]
mod tests;
