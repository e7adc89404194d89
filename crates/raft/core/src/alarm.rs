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
        /// The leader that sent the other digest.
        from: NodeId,
        /// Where the logs differ.
        position: Position,
        /// The digest in this log.
        ours: ChainDigest,
        /// The digest in the message.
        theirs: ChainDigest,
    },
    /// A leader sent another entry for an index that is committed here. No entry was truncated.
    CommittedConflict {
        /// The leader.
        from: NodeId,
        /// The index of the conflicting entries.
        index: LogIndex,
        /// The term of the committed entry.
        ours: Term,
        /// The term of the entry sent.
        theirs: Term,
    },
    /// An append that no correct leader sends: a gap, a decreasing term, a term above the leader's, a broken hash
    /// chain, or a non-command entry with a body.
    MalformedAppend {
        /// The sender.
        from: NodeId,
    },
    /// Two members claim to lead one term.
    TwoLeaders {
        /// The term.
        term: Term,
        /// The known leader.
        known: NodeId,
        /// The second member that claims the term.
        other: NodeId,
    },
    /// A follower reported acknowledged entries as missing: the follower's disk lost data. The leader no longer counts
    /// it towards a quorum in this term.
    FollowerRegressed {
        /// The follower.
        peer: NodeId,
        /// The last entry that the follower had acknowledged.
        matched: LogIndex,
        /// The last entry that the follower reports now.
        reported: LogIndex,
    },
    /// The leader announced a commit index beyond the end of this follower's log, so this node has lost acknowledged
    /// data.
    CommitBeyondLog {
        /// The leader.
        from: NodeId,
        /// The announced commit index, which this member had acknowledged.
        commit: LogIndex,
        /// The last entry of this log.
        last: LogIndex,
    },
    /// A follower responds to heartbeats and is behind, but its match index hasn't advanced for the commit stall
    /// timeout.
    FollowerFrozen {
        /// The follower.
        peer: NodeId,
        /// The last entry known to match.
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
        /// The reported index, or the number of the receipt.
        claimed: LogIndex,
        /// The highest allowed value.
        allowed: LogIndex,
    },
}

/// The kind of damage that a [`ConsensusAlarm`] proves, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AlarmDamageKind {
    /// No damage is proved: slow or silent members can cause the alarm.
    Nothing,
    /// Some member's disk has lost acknowledged data.
    Loss,
    /// Two conflicting histories, or a violated caller requirement. The cause is damage that no checksum caught, or a
    /// bug.
    Contradiction,
}

impl ConsensusAlarm {
    /// The kind of damage that this alarm proves, if any.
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
