//! Alarms for conditions that never occur among correct, healthy members.
//!
//! Alarms are returned as values: the core continues, and an operator must investigate.

use blockraft_types::{ChainDigest, LogIndex, NodeId, Position, Term};

/// An event that never occurs in a healthy cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ConsensusAlarm {
    /// Two logs have an entry at the same position with different digests: one log is damaged or foreign. No entry was
    /// acknowledged. Hash the local entry again to find out which log is wrong.
    ChainMismatch {
        /// The leader whose digest differs from the local one.
        from: NodeId,
        /// Where the logs differ.
        position: Position,
        /// The entry's chain digest in the local log.
        ours: ChainDigest,
        /// The entry's chain digest in the leader's message.
        theirs: ChainDigest,
    },
    /// A leader sent a different entry for an index that is already committed on this member. No entry was truncated.
    CommittedConflict {
        /// The leader that sent the conflicting entry.
        from: NodeId,
        /// The index of the conflicting entries.
        index: LogIndex,
        /// The term of the committed entry.
        ours: Term,
        /// The term of the entry that the leader sent.
        theirs: Term,
    },
    /// An append that no correct leader sends: a gap, a decreasing term, a term above the leader's, a broken hash
    /// chain, or a non-command entry with a body.
    MalformedAppend {
        /// The member that sent the malformed append.
        from: NodeId,
    },
    /// Two members claim to lead one term.
    TwoLeaders {
        /// The term that both members claim to lead.
        term: Term,
        /// The member that was already known as the term's leader.
        known: NodeId,
        /// The second member that claims the term.
        other: NodeId,
    },
    /// A follower reported acknowledged entries as missing: the follower's disk lost data. The leader no longer counts
    /// it towards a quorum in this term.
    FollowerRegressed {
        /// The follower that lost acknowledged entries.
        peer: NodeId,
        /// The last entry that the follower had acknowledged.
        matched: LogIndex,
        /// The last entry that the follower reports now.
        reported: LogIndex,
    },
    /// The leader announced a commit index beyond the end of this follower's log, so this node has lost acknowledged
    /// data.
    CommitBeyondLog {
        /// The leader that announced the commit index.
        from: NodeId,
        /// The commit index that the leader announced. This member had acknowledged the entries up to it.
        commit: LogIndex,
        /// The last entry of this log.
        last: LogIndex,
    },
    /// A follower responds to heartbeats and is behind, but its match index hasn't advanced for the commit stall
    /// timeout.
    FollowerFrozen {
        /// The follower that makes no progress.
        peer: NodeId,
        /// The last entry in the follower's log that is known to match the leader's log.
        match_index: LogIndex,
    },
    /// A leader's commit index isn't advancing, although followers respond to heartbeats. The leader steps down if the
    /// other members could elect a successor without its vote.
    CommitStalled {
        /// The stalled commit index.
        commit_index: LogIndex,
        /// The last entry of the log.
        last_index: LogIndex,
    },
    /// The driver violated a caller requirement: it reported more entries as applied or compacted than allowed, or a
    /// receipt that was never issued.
    DriverOverreached {
        /// The log index that the driver reported, or the batch number of the receipt that it returned.
        claimed: LogIndex,
        /// The highest value that `claimed` was allowed to have.
        allowed: LogIndex,
    },
}

/// The kind of damage that a [`ConsensusAlarm`] implies, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AlarmDamageKind {
    /// The alarm doesn't imply damage: slow or unresponsive members can cause it.
    Nothing,
    /// Some member's disk has lost acknowledged data.
    Loss,
    /// Two conflicting histories, or a violated caller requirement. The cause is damage that no checksum caught, or a
    /// bug.
    Contradiction,
}

impl ConsensusAlarm {
    /// Returns the kind of damage that this alarm implies, if any.
    ///
    /// As long as every disk keeps its durable data, the result is always [`AlarmDamageKind::Nothing`].
    #[must_use]
    pub const fn proves(&self) -> AlarmDamageKind {
        match self {
            Self::FollowerFrozen { .. } | Self::CommitStalled { .. } => AlarmDamageKind::Nothing,
            Self::FollowerRegressed { .. } | Self::CommitBeyondLog { .. } => AlarmDamageKind::Loss,
            Self::ChainMismatch { .. }
            | Self::CommittedConflict { .. }
            | Self::MalformedAppend { .. }
            | Self::TwoLeaders { .. }
            | Self::DriverOverreached { .. } => AlarmDamageKind::Contradiction,
        }
    }
}
