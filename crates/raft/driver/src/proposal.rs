//! The outcome of a proposal, which also says whether the proposal may be retried.

use blockraft_core::ready::ProposalRefusal;
use blockraft_types::{NodeId, Position, Term};
use thiserror::Error;

use crate::gate::GateRefusal;

/// A proposal that is committed and applied on this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedProposal<O> {
    /// The position in the log.
    pub position: Position,
    /// The output of the state machine.
    pub output: O,
}

/// Why a proposal isn't known to be committed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// The proposal is not in the log and never will be. It is safe to retry, at `leader` if known.
    #[error("not proposed: {reason}")]
    NotProposed {
        /// Why the proposal didn't enter the log.
        reason: ProposalRejection,
        /// The leader, as far as this member knows.
        leader: Option<NodeId>,
    },
    /// The proposal may be committed, now or later, or never. A retry may execute the command twice.
    #[error("outcome unknown: {reason}")]
    Unknown {
        /// Why the outcome is unknown.
        reason: Unknown,
    },
    /// The driver had stopped before the proposal entered the log: it never will.
    #[error("the driver has stopped; nothing was proposed")]
    Stopped,
}

/// Why a proposal isn't in the log and never will be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProposalRejection {
    /// This member is not the leader.
    #[error("this member does not lead")]
    NotLeader,
    /// The proposal was restricted to a term other than the current one.
    #[error("the proposal was made for a term other than the current term {term}")]
    OtherTerm {
        /// The member's present term.
        term: Term,
    },
    /// The leader is handing over to another voter.
    #[error("leadership is being handed over to node {to}")]
    Transferring {
        /// The next leader.
        to: NodeId,
    },
    /// Too many proposals wait or are uncommitted, or the log is at its limit. Retry later.
    #[error("too many proposals are waiting to be committed")]
    Full,
    /// The body is larger than the driver ever accepts.
    #[error("the body of {bytes} bytes is over the limit of {bytes_max}")]
    TooLarge {
        /// The size of the body.
        bytes: u64,
        /// The maximum size of a body, in bytes.
        bytes_max: u64,
    },
    /// The gate refused the proposal.
    #[error("the append gate refused the proposal")]
    Gate(#[source] GateRefusal),
    /// The proposal was in the log of a leader that lost the leadership before the commit, and another entry has
    /// replaced the proposal for good.
    #[error("another leader's entry overwrote the proposal")]
    Overwritten,
    /// This member is shutting down.
    #[error("this member is shutting down")]
    ShuttingDown,
}

impl ProposalRejection {
    pub(crate) fn by_core(reason: ProposalRefusal) -> Self {
        match reason {
            ProposalRefusal::NotLeader { .. } => Self::NotLeader,
            ProposalRefusal::Transferring { to } => Self::Transferring { to },
            ProposalRefusal::Full => Self::Full,
            _ => Self::Gate(GateRefusal::Never("the Raft core refused the proposal")),
        }
    }
}

/// Why the outcome of a proposal is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Unknown {
    /// This member lost the leadership. It then applied no entry at the proposal's index before the timeout, or
    /// installed a snapshot that covers that index.
    #[error("leadership was lost before the entry was known to be committed")]
    LeadershipLost,
    /// The driver stopped while the entry's outcome was undecided.
    #[error("the driver stopped before the entry was known to be committed")]
    Stopped,
}
