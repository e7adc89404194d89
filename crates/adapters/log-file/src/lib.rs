//! A durable Raft log in append-only files, in pure Rust.
//!
//! # Dependencies
//!
//! The crate implements the traits of `blockraft-log`. Pass [`FileLog::opener`] to a `RaftNode`, or
//! [`FileLog::migrating_from`] if the member has used another engine so far.
//!
//! # Example
//!
//! ```
//! use blockraft_log::LogStore;
//! use blockraft_log_file::{FileLog, OpenError};
//!
//! let directory = tempfile::tempdir()?;
//! let log = FileLog::open(directory.path())?;
//! assert!(log.groups().is_empty());
//! assert!(matches!(FileLog::open(directory.path()), Err(OpenError::Locked)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Guarantees
//!
//! 1. A receipt means that the batch is on disk. All batches of a call form one *frame*, which takes one vectored write
//!    and one sync. Only a torn last frame is ever discarded.
//! 2. A failed write or sync is fatal, also on a full disk. The store and its readers then return `Poisoned`. Opening
//!    again is safe, and creates no file: on Linux, it first writes the cached pages that the disk lacks (see
//!    `blockraft-page-cache`).
//! 3. Corruption is reported. Opening verifies everything that the log still needs, and each later read is verified
//!    again. A damaged log is left unchanged.
//! 4. Lost frames and segments are detected. A frame was acknowledged if another frame or segment follows it, or if the
//!    frame count in the *watermark* file includes it.
//!
//! The watermark is written before each receipt. It takes a second sync for each new term, vote or segment, and for every
//! 32nd frame. After a power failure (but not a process crash) it may therefore lag, as in the other engines. If the disk
//! also destroys the end of the log within that window, the loss goes undetected.
//!
//! # Limits
//!
//! - A segment is closed once it holds a quarter of the log, but at least 4 and at most 64 MiB. It keeps one file
//!   descriptor. Memory holds the location of each entry, and no bodies.
//!   Opening reads all entries, and on Linux the last segment two more times.
//! - Compaction frees whole segments, oldest first. Each frame is followed by at most one deletion, so the space of a
//!   reset or a large compaction comes back over the next writes, or at the next start.
//! - If a few entries, such as those of an idle group, prevent the deletion of several segments that are three quarters
//!   garbage, compactions copy those entries to the end of the log. A call copies up to 4 MiB, or a quarter of what it
//!   drops if that is more.
//! - One process per directory. The disk must write a sector of 512 bytes atomically.
//! - There is no repair: replace the member instead. The members of a group may use different log engines.
//!
//! # Stored format
//!
//! The file `FORMAT` holds the version, and `log.watermark` the number of acknowledged frames. In **format 1**, frames
//! are numbered from 1. A segment is named `FIRST-SALT.segment`, after its first frame and a random number, each in 16
//! hexadecimal digits. It holds consecutive frames without padding; the bytes after them have no meaning.
//!
//! | part of a frame | content |
//! |---|---|
//! | header | four little-endian `u64`: the salt, the frame's number, the first frame of the oldest needed segment, and the length of the table with its seal; then a seal |
//! | table | in postcard encoding, for each changed group: id, term and vote, anchor, last entry, and the index, head length and body length of each entry in the frame; then a seal |
//! | each entry | its head in postcard encoding, a seal, and the body, whose digest is in the head |
//!
//! A seal is the 16-byte XXH3 digest of the salt and the sealed bytes, so neither stale data nor a user's bytes pass for a
//! frame. An entry replaces an earlier one with the same index, and a table drops all entries outside its range.
//!
//! A sync that lengthens a file must also write metadata. So when a frame of up to 128 KiB reaches the end of the file,
//! zeros are written after it, and the next frames overwrite them. There are as many zeros as the frames since the last
//! larger one had bytes, up to 1 MiB. Larger frames are simply appended.
//!
//! # Why not an existing engine
//!
//! - `raft-log` 0.4.6 takes some corruption for the end of its log. With one bit flipped in the length of the 51st of 100
//!   synced entries, it opened without an error and kept 50. The option that turns this off also refuses a torn write.
//!   Its files use `std::os::unix` unconditionally, which rules out Windows.
//! - `raft-engine` 0.4.2 needs a C compiler for LZ4, and 80 packages.

mod appender;
mod error;
mod frame;
mod index;
mod reader;
mod reclaim;
mod recovery;
mod segment;
mod store;

pub use error::OpenError;
pub use store::FileLog;

#[cfg(test)]
mod tests;
