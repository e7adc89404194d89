//! Handles two logs with different digests at the same position, by verifying the local log.
//!
//! Only one leader writes an entry at a position (term and index), and only once. If a leader sends a different digest
//! for that position, one of the two logs is damaged or belongs to another cluster. To find out which, the local log is
//! read back and hashed again from its compaction point, since a digest covers all earlier entries. Meanwhile nothing
//! is acknowledged and nothing is truncated: the local entries may be the last copy of committed ones. The member then
//! stops, whatever the result. If the local log is intact, it stops only when the leader sends the conflicting digest
//! again.

use blockraft_types::{ChainDigest, LogIndex, NodeId, Position};
use thiserror::Error;

/// A conflict between the local log and another member's log: they have different digests at the same position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("node {from} has the digest {theirs:?} at entry {position}, this log has {ours:?}: {finding}")]
pub struct LogContradiction {
    /// The leader whose digest differs from the local one.
    pub from: NodeId,
    /// The log position at which the two digests differ. Earlier entries may differ as well.
    pub position: Position,
    /// The local log's chain digest at `position`.
    pub ours: ChainDigest,
    /// The leader's chain digest at `position`.
    pub theirs: ChainDigest,
    /// The result of the check of the local log.
    pub finding: LogCheckResult,
}

/// The result of checking a log that contradicts another log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum LogCheckResult {
    /// The local log is wrong: the entry at `index` can't be read, or isn't as written. Replace the node.
    #[error("this log's entry {index} can't be read back as it was written")]
    Damaged {
        /// The first damaged entry.
        index: LogIndex,
    },
    /// The digest of the log on disk differs from the digest in memory, so the memory was wrong. A restart reads the
    /// log again.
    #[error("the digest in memory differs from the one in the log on disk")]
    Misremembered,
    /// The local log passed its hash check, as did the other log, so disk damage isn't the cause. Possible causes are
    /// two clusters with the same name, or a bug.
    #[error("the local log passed its hash check: suspect two clusters with one id, or a bug")]
    Intact,
}
