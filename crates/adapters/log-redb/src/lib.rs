//! A durable Raft log in pure Rust, on redb.
//!
//! # Dependencies
//!
//! The crate implements the traits of `blockraft-log`. Pass [`RedbLog::opener`] to a `RaftNode`.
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
//! 2. A failed write or sync is fatal. The store and its readers then return `Poisoned`. Opening again is safe: on
//!    Linux, it first writes the cached pages that the disk lacks (see `blockraft-page-cache`).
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
//! reads the whole log, on Linux three times. New entries reuse the space of compacted ones. The disk must write a sector
//! of 512 bytes atomically. There is no repair: replace the member instead. The members of a group may use
//! different log engines, and [`RedbLog::migrating_from`] converts the log of another engine.
//!
//! redb doubles the length of its file when the file is full, up to 4 GiB, and then adds 4 GiB at a time. The unused
//! part is a hole, so measure a log with `du`, not with `ls -l`.
//!
//! # Stored format
//!
//! The file `FORMAT` holds the version. In **format 1**, the database has the table `log`, whose key is the group and
//! the log index. Index 0 holds the group's record. Every other row holds an entry: its head in postcard encoding, a
//! 16-byte digest of that encoding, and the body.
//!
//! **Format 2** adds the table `pieces`, because redb rounds a large row up to a power of two. If a row holds fewer body
//! bytes than its head states, they are the end of the body, and the bytes before them are in `pieces`. The key of a
//! piece is the group, the log index and the piece's offset in the body (a `u32`); its value is the plain bytes. The
//! pieces of an entry are not empty and leave no gap. The length and digest in the head cover the whole body, so a
//! missing or damaged piece makes the entry damaged. A row and its pieces are written and removed in one transaction.
//!
//! The writer cuts pieces that fill pages of 4 to 64 KiB, and only where that saves space. It cuts none in a
//! transaction of less than 16,000 bytes, so a log of single 4 KiB entries takes twice their size. Readers accept
//! pieces of any size.
//!
//! A new log has format 1. The version is raised to 2 just before the first piece is written, which takes two more
//! syncs once, and is never lowered. An entry of less than 4,076 bytes, including its head and digest, has no pieces.
//! Releases up to 0.5.0 refuse format 2 with [`OpenError::Newer`], and change no file.
//!
//! # Why redb
//!
//! fjall is about twice as fast, but takes some corruption for the end of its journal. With one bit flipped after the
//! 51st of 100 synced entries, it opened without an error and kept 50. It also needs 42 packages, and redb needs 2.
//!
//! | median µs per synced append | 1 × 100 B | 64 × 100 B | 1 × 1 KiB | 64 × 1 KiB |
//! |---|---|---|---|---|
//! | redb 5.0.1 | 260 | 451 | 270 | 963 |
//! | redb with two-phase commit, which the watermark replaces | 352 | 531 | 363 | 1,075 |
//! | fjall 3.1.13 | 104 | 216 | 114 | 506 |
//! | a plain file | 120 | 175 | 128 | 355 |
//!
//! These are the engines alone, with default options at `opt-level = 2`, alternating in one run of 300 appends each.
//! The machine had two shared cores of an AMD EPYC, and ext4 on a virtual disk.

mod checked;
mod directory;
mod engine;
mod error;
mod pieces;
mod record;
mod store;
mod tables;

pub use error::OpenError;
pub use store::RedbLog;

#[cfg(test)]
mod tests;
