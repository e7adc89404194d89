//! A request to the driver to send a range of log entries to a follower, and the checks that it sends exactly those
//! entries.
//!
//! The core stores neither entry bodies nor old entry headers, so the request only describes the range, with the terms
//! and digests that the core knows. The log may be truncated or compacted before the driver reads the entries, so
//! [`AppendRange::fill`] refuses entries that don't match the range.

use alloc::vec::Vec;

use blockraft_types::message::{AppendEntries, ReplicationStreamEpoch};
use blockraft_types::{ChainDigest, EntryMetadata, LogIndex, NodeId, Position, Term};
use thiserror::Error;

use crate::log_point::PositionWithDigest;

/// An AppendEntries for the driver to build: the entries after `prev` up to `last`, as many as fit.
///
/// Read the entries from `prev.index + 1` on, and give the longest run whose bodies take at most `bytes_max` bytes (at
/// least one entry if `last` lies after `prev`) to [`fill`](Self::fill). Send the message, and tell the core with
/// [`Input::AppendSent`](crate::Input). If any step fails, send no message and submit
/// [`Input::Unreachable`](crate::Input).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppendRange {
    /// The follower.
    pub to: NodeId,
    /// The leader's term.
    pub term: Term,
    /// Identifies the leader's current replication attempt to this follower, so that stale responses can be recognized.
    pub stream: ReplicationStreamEpoch,
    /// The position of the entry before the range.
    pub prev: Position,
    /// The chain digest at `prev`, if the core has it in memory. Otherwise read it from the entry at `prev`, or from
    /// the log's compaction point if that is `prev`.
    pub prev_chain: Option<ChainDigest>,
    /// The last entry that may be sent; equal to `prev.index` for a probe without entries.
    pub last: LogIndex,
    /// The position of the first entry of each term within the range (after `prev`, up to `last`), in ascending order.
    pub terms: Vec<Position>,
    /// An entry in the range whose chain digest the core has in memory, preferably the last. `fill` checks the supplied
    /// entries against it.
    pub known: Option<PositionWithDigest>,
    /// The maximum total size of the entry bodies in this message, in bytes. A single larger entry is sent alone.
    pub bytes_max: u64,
    /// The leader's commit index.
    pub leader_commit: LogIndex,
}

/// An append that was handed to the transport, for [`Input::AppendSent`](crate::Input).
///
/// Only [`AppendRange::fill`] creates this value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SentAppendReport {
    pub(crate) to: NodeId,
    pub(crate) term: Term,
    pub(crate) stream: ReplicationStreamEpoch,
    pub(crate) prev: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) bytes: u64,
}

/// Why entries don't match an [`AppendRange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FillAppendError {
    /// The range isn't empty, but no entries were supplied.
    #[error("no entries were supplied for a non-empty range")]
    Empty,
    /// More entries were given than the range has.
    #[error("entry {index} is beyond the range of entries to append")]
    Beyond {
        /// The index of the first excess entry.
        index: LogIndex,
    },
    /// An entry doesn't have the expected position: a different term, a gap, or a reordering.
    #[error("expected the entry {expected}, found {found}")]
    OtherEntry {
        /// The position that the range expects.
        expected: Position,
        /// The position of the given entry.
        found: Position,
    },
    /// An entry's chain digest isn't the expected one: the log is damaged, or comes from a different history.
    #[error("the hash chain doesn't match at {position}")]
    OtherChain {
        /// The first position at which the chain digest differs from the expected one.
        position: Position,
    },
}

impl AppendRange {
    /// The term that the entry at `index` must have, if `index` lies in the range.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index <= self.prev.index || self.last < index {
            return None;
        }
        self.terms.iter().rev().find(|first| first.index <= index).map(|first| first.term)
    }

    /// Builds the AppendEntries message from `heads`, the headers of the entries after `prev`. `prev_chain` is the
    /// chain digest at `prev`.
    ///
    /// # Errors
    ///
    /// Returns the first mismatch between the supplied entries and the range. No message may be sent then.
    pub fn fill(
        &self,
        prev_chain: ChainDigest,
        heads: Vec<EntryMetadata>,
    ) -> Result<(AppendEntries, SentAppendReport), FillAppendError> {
        if heads.is_empty() && self.prev.index < self.last {
            return Err(FillAppendError::Empty);
        }
        if self.prev_chain.is_some_and(|known| known != prev_chain) {
            return Err(FillAppendError::OtherChain { position: self.prev });
        }
        let mut previous = prev_chain;
        let mut index = self.prev.index;
        let mut bytes = 0_u64;
        for head in &heads {
            index = index.next();
            let term = self.term_at(index).ok_or(FillAppendError::Beyond { index })?;
            let expected = Position { term, index };
            if head.position != expected {
                return Err(FillAppendError::OtherEntry { expected, found: head.position });
            }
            let known_to_differ =
                self.known.is_some_and(|known| known.position == expected && known.chain != head.chain);
            if known_to_differ || !head.follows(previous) {
                return Err(FillAppendError::OtherChain { position: expected });
            }
            previous = head.chain;
            bytes = bytes.saturating_add(u64::from(head.body_bytes));
        }
        let message = AppendEntries {
            term: self.term,
            stream: self.stream,
            prev: self.prev,
            prev_chain,
            heads,
            leader_commit: self.leader_commit,
        };
        let to = self.to;
        let term = self.term;
        let stream = self.stream;
        let prev = self.prev.index;
        Ok((message, SentAppendReport { to, term, stream, prev, last: index, bytes }))
    }
}

#[cfg(test)]
mod tests;
