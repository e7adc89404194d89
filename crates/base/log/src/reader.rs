//! Reading entries back, from any thread.

use core::fmt;

use blockraft_types::{Entry, GroupId, LogIndex, Position};
use thiserror::Error;

use crate::cause::Cause;

/// Reads entries of the log concurrently with the writer.
///
/// Any thread may call a reader, at any time. A batch is visible at the latest when its
/// [`persist`](crate::LogStore::persist) call has returned; until then only the writer's own cache is sure to have the
/// entries. Every call sees the log at a single moment: never half of a batch, never a mixture of before and after a
/// truncation.
///
/// An implementation must never return an unverified entry, never end early because of damage, and never continue
/// reading after a failed write: after the failure, the operating system's cache may differ from the disk.
pub trait LogReader: fmt::Debug + Send + Sync + 'static {
    /// The entries from `first` up to `last` or the end of the log, contiguous, in order, verified (body and chain).
    ///
    /// Stops before the entry that would exceed `bytes_max`, where an entry counts as its body and
    /// [`ENTRY_OVERHEAD_BYTES`], but always returns the first entry if there is one. Empty only if `first` is beyond
    /// `last` or beyond the log's end.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    fn entries(&self, group: GroupId, first: LogIndex, last: LogIndex, bytes_max: u64)
    -> Result<Vec<Entry>, ReadError>;
}

/// Why entries couldn't be read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The group has no log here.
    #[error("this store has no log for group {group}")]
    UnknownGroup {
        /// The group asked for.
        group: GroupId,
    },
    /// The entries are compacted: a follower that needs them needs a snapshot.
    #[error("entry {first} of group {group} is compacted away; the log begins after {anchor}")]
    Compacted {
        /// The group asked for.
        group: GroupId,
        /// The first index asked for.
        first: LogIndex,
        /// The position of the last compacted entry.
        anchor: Position,
    },
    /// An entry that must exist is missing, or isn't as written. Repair the entry from a peer.
    #[error("entry {index} of group {group} is damaged: {what}")]
    Damaged {
        /// The group asked for.
        group: GroupId,
        /// The damaged entry.
        index: LogIndex,
        /// The kind of damage.
        what: &'static str,
    },
    /// The device or the database couldn't read.
    #[error("the log of group {group} can't be read")]
    Failed {
        /// The group asked for.
        group: GroupId,
        /// The error of the store.
        source: Cause,
    },
    /// An earlier write failed, so reads are refused: the page cache may differ from the disk.
    #[error("an earlier write failed, so nothing more is read from this log")]
    Poisoned,
}

/// The number of bytes that [`LogReader::entries`] counts against `bytes_max` for each entry, in addition to the size
/// of its body.
pub const ENTRY_OVERHEAD_BYTES: u64 = 64;
