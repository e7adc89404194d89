//! A durable Raft log in pure Rust, on redb.
//!
//! # Dependencies
//!
//! Layer 2. It implements the traits of `blockraft-log`. Pass [`RedbLog::opener`] to a `RaftNode`.
//!
//! # Example
//!
//! ```
//! use blockraft_log::LogStore;
//! use blockraft_log_redb::{OpenError, RedbLog};
//!
//! let directory = tempfile::tempdir()?;
//! let log = RedbLog::open(directory.path())?;
//! assert!(log.groups().is_empty());
//! assert!(matches!(RedbLog::open(directory.path()), Err(OpenError::Locked)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Guarantees
//!
//! 1. A receipt means that the batch is on disk. All batches of a call form one synced transaction.
//! 2. A failed write or sync is fatal. The store and its readers then return `Poisoned`.
//! 3. Corruption is reported. Opening verifies every page and entry, and each later read from the file is verified again.
//! 4. Lost transactions are detected. After a crash, redb can't tell a damaged last transaction from a torn one, and
//!    discards it. So a *watermark* file counts the acknowledged transactions, and a database with fewer never opens.
//!
//! The watermark is written before each receipt, and synced for each new term or vote and for every 32nd transaction.
//! After a power failure (but not a process crash) it may therefore lag, as that of `blockraft-log-rocksdb` does. If the
//! disk also damages or loses synced transactions within that window, the loss goes undetected.
//!
//! # Limits
//!
//! The cache takes at most 16 MiB, and page digests about 1 % of the file's size. One process per directory. Opening
//! reads the whole log. New entries reuse the space of compacted ones. The disk must write a sector of 512 bytes
//! atomically. There is no repair, and no conversion from or to a RocksDB log: replace the member instead. The members
//! of a group may use different log engines.
//!
//! # Why redb
//!
//! fjall is about twice as fast, but takes some corruption for the end of its journal. With one bit flipped behind the
//! 51st of 100 synced entries, it opened without an error and kept 50. It also needs 42 packages, and redb needs 2.
//!
//! | median µs per synced append | 1 × 100 B | 64 × 100 B | 1 × 1 KiB | 64 × 1 KiB |
//! |---|---|---|---|---|
//! | redb 5.0.1 | 260 | 451 | 270 | 963 |
//! | redb with two-phase commit, which the watermark replaces | 352 | 531 | 363 | 1,075 |
//! | fjall 3.1.13 | 104 | 216 | 114 | 506 |
//! | a plain file | 120 | 175 | 128 | 355 |
//!
//! These are the engines alone, with default options at `opt-level = 2`, taking turns in one run of 300 appends each.
//! The machine had two shared cores of an AMD EPYC, and ext4 on a virtual disk.

mod checked;
mod directory;
mod engine;
mod error;
mod record;
mod store;

pub use error::OpenError;
pub use store::RedbLog;

#[cfg(test)]
mod tests;
