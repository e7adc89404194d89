//! A durable Raft log in RocksDB.
//!
//! [`RocksLog`] keeps the logs of all groups of a node in one database, and writes all waiting batches, of all groups,
//! with one synced write. The database is not a general store: only the log of `blockraft-log` goes in.
//!
//! # Where it stands
//!
//! Floor 2, an adapter: the crate implements the seam of `blockraft-log` and knows no other adapter. `blockraft-node`
//! makes it part of a member, and a `RaftNode` takes it as [`RocksLog::opener`].
//!
//! # Example
//!
//! ```
//! use blockraft_log::{Anchor, LogStore};
//! use blockraft_log_rocksdb::{OpenError, RocksLog};
//! use blockraft_types::{ChainDigest, GroupId, Position};
//!
//! let folder = tempfile::tempdir()?;
//! RocksLog::format(folder.path())?;
//! let mut log = RocksLog::open(folder.path())?;
//! log.create_group(GroupId(0), Anchor { position: Position::ZERO, chain: ChainDigest::from_bytes([7; 16]) })?;
//! assert!(matches!(RocksLog::open(folder.path()), Err(OpenError::Locked { .. })));
//! # Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
//! ```
//!
//! # What it promises
//!
//! 1. A receipt means that the batch is on the device: hard state, truncation and entries of a call are one write to
//!    RocksDB's write-ahead log. The file is synced before the call returns.
//! 2. A failed write or sync is final. From then on the store and its readers answer `Poisoned`, and RocksDB is told
//!    not to resume by itself.
//! 3. Damage is reported, never taken for the end of the log. Each value carries a checksum over key and value, each
//!    entry a digest of its body and of all earlier entries. All data is verified at [`open`](RocksLog::open) and again
//!    at every read.
//! 4. Loss is noticed. RocksDB's replay ends in silence at the first record of its write-ahead log that doesn't verify.
//!    So a *watermark* file per group records, outside the database, the acknowledged term, vote and position. The
//!    watermark is compared with a read-only view of the database, before RocksDB may change or remove a file. If a
//!    sound log ends too early, the caller may allow opening it with the term and vote of the watermark; the log then
//!    [reports the loss](blockraft_log::LogState::lost_tail) until it is made good. Every other contradiction is
//!    refused.
//!
//! # How far the watermark sees
//!
//! Term and vote are synced to the watermark before the caller gets the receipt. Before a truncation, the position is
//! lowered and synced. After each batch the position is raised, and only every 32nd raise waits for the device. So
//! after a power cut (not after the mere death of the process) the position may lag 32 batches. A loss entirely inside
//! the lag goes unnoticed here: the leader still finds entries that a quorum holds, but the node can't know what it
//! acknowledged.
//!
//! One damaged slot of the file is survived. With a missing file or two damaged slots, the log isn't opened.
//! [`salvage`](RocksLog::salvage) saves the entries before the damage, for a member whose log no other member holds.
//!
//! # Errors
//!
//! [`FormatError`], [`OpenError`], [`SalvageError`], and the errors of the seam.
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
