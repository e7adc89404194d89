//! The errors of writes, grouped by the possible reactions of the caller.

use core::time::Duration;

use blockraft_blocks::error_kind::ErrorKind;
use blockraft_blocks::limits::BlockTooLarge;
use blockraft_catalog::{MismatchedCommandOutcome, Outcome};
use blockraft_types::NodeId;
use thiserror::Error;

/// Why a put or a delete isn't known to have happened.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The request itself is invalid, and was not and never will be carried out. Don't repeat it.
    #[error(transparent)]
    Refused(#[from] BlockTooLarge),
    /// The write did not happen and won't. Repeat it freely, later or at another node.
    #[error("not written{}: {reason}", time_limit(*.within, *.reason))]
    NotProposed {
        /// How long the node tried.
        within: Duration,
        /// Why the last attempt failed.
        reason: NotProposedReason,
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The write may have happened, or may still happen. Check before you repeat it.
    #[error("outcome unknown: {reason}")]
    Unknown {
        /// Why the outcome is unknown.
        reason: &'static str,
    },
    /// The session of the command has expired, and this call wrote no data. An earlier call with the same request id
    /// may have written, if its outcome was unknown.
    #[error("the session has expired; nothing was written")]
    SessionExpired,
    /// The request id was already used for a command of another kind. This command was not executed, and never will be
    /// under this id. A session records the outcomes of its requests but not their blocks, so a client must never use
    /// one request id for two different commands of one kind.
    #[error("the sequence number was used for another command, with the outcome {outcome:?}; nothing was written")]
    RequestIdTaken {
        /// The outcome of the earlier command.
        outcome: Outcome,
    },
    /// The command needs a higher cluster version, and a member isn't known to run a release that supports it: the member
    /// is older, or not connected. The write did not happen.
    #[error("member {node} isn't known to run a release with this command: upgrade or start it; nothing was written")]
    MemberTooOld {
        /// The member.
        node: NodeId,
    },
    /// This node is stopping or has stopped. The write did not happen.
    #[error("this node is stopping; nothing was written")]
    Stopping,
}

impl WriteError {
    /// The kind of the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Refused(_) | Self::RequestIdTaken { .. } => ErrorKind::Invalid,
            Self::NotProposed { reason, .. } => match reason {
                NotProposedReason::NoLeader
                | NotProposedReason::Overloaded
                | NotProposedReason::LeaderChanging
                | NotProposedReason::NoQuorum => ErrorKind::TimedOut,
                NotProposedReason::DiskFull => ErrorKind::StorageFull,
                NotProposedReason::StoreFailed => ErrorKind::Failed,
                NotProposedReason::Invalid => ErrorKind::Unsupported,
                NotProposedReason::Replaced | NotProposedReason::Superseded => ErrorKind::Stopped,
            },
            Self::Unknown { .. } => ErrorKind::Unknown,
            Self::SessionExpired => ErrorKind::Expired,
            Self::MemberTooOld { .. } => ErrorKind::Unsupported,
            Self::Stopping => ErrorKind::Stopped,
        }
    }
}

impl From<MismatchedCommandOutcome> for WriteError {
    /// Reports the write's outcome as unknown, because the response contained the outcome of a different command.
    fn from(_: MismatchedCommandOutcome) -> Self {
        Self::Unknown { reason: "the response contains the outcome of a different command" }
    }
}

/// Formats the timeout for the error message. Returns an empty string for failures that are reported without waiting
/// for the timeout.
fn time_limit(within: Duration, reason: NotProposedReason) -> String {
    if matches!(reason, NotProposedReason::DiskFull | NotProposedReason::Replaced | NotProposedReason::Superseded) {
        String::new()
    } else {
        format!(" within {within:?}")
    }
}

/// Why a write was not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Error)]
#[non_exhaustive]
pub enum NotProposedReason {
    /// No leader is known.
    #[error("no leader is known: a majority of the members must be up and connected")]
    NoLeader,
    /// The leader is overloaded and refused the proposal for now.
    #[error("the leader's proposal queue is full")]
    Overloaded,
    /// The leader was changing.
    #[error("leadership was changing")]
    LeaderChanging,
    /// The bytes did not become durable on a quorum, or no quorum confirmed in time that the block is already present.
    #[error("no quorum stored the block")]
    NoQuorum,
    /// The disk of a required node is full.
    #[error(
        "a member's disk is full; remove pins and collect garbage, or enlarge the disk. With a bucket, the backlog of \
         uploads may use up the space: see `blockraft bucket status`"
    )]
    DiskFull,
    /// A required block store has accepted no writes since a write failed.
    #[error("a required block store no longer accepts writes")]
    StoreFailed,
    /// The leader permanently refuses the command, or another command in its entry. The leader may run an older
    /// release.
    #[error("the leader rejected the entry with the command; all nodes may have to run the same release")]
    Invalid,
    /// Another cluster has taken over the bucket, or the bucket holds a newer history than this cluster's.
    #[error("this cluster was replaced, and accepts no writes: see `blockraft bucket status`")]
    Replaced,
    /// A voter reports this node as removed, usually after a forced recovery.
    #[error("a voter reports that this node was removed from the cluster: see `blockraft status`")]
    Superseded,
}
