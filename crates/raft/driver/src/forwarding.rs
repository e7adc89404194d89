//! Routes a batch of commands to the leader, and builds the leader's response.
//!
//! A batch is sent once and includes the leader's term; in any other term the leader refuses the batch. A late batch is
//! therefore never proposed after its sender has given up.

use blockraft_types::frames::node::{ForwardResult, ProposalRejection};
use blockraft_types::{NodeId, Role, Term};

use crate::gate::GateRefusal;
use crate::proposal::{ProposalRejection as DriverNotProposed, ProposeError};
use crate::status::RoleStatus;

/// Where a batch of commands is sent to be proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardRoute {
    /// This node leads: the batch is proposed here, in this term or not at all.
    Here {
        /// The term of this node.
        term: Term,
    },
    /// Another node leads.
    To {
        /// The leader.
        leader: NodeId,
        /// The term of the leader.
        term: Term,
    },
    /// No leader is known.
    Nowhere,
}

impl ForwardRoute {
    /// Returns where `node` must send a batch, given its current role and known leader.
    #[must_use]
    pub fn of(node: NodeId, role: RoleStatus) -> Self {
        match role {
            RoleStatus { role: Role::Leader, term, .. } => Self::Here { term },
            RoleStatus { leader: Some(leader), term, .. } if leader != node => Self::To { leader, term },
            RoleStatus { .. } => Self::Nowhere,
        }
    }
}

/// The response to a forwarded batch whose proposal failed with `error`.
#[must_use]
pub fn forward_result_of(error: ProposeError) -> ForwardResult {
    match error {
        ProposeError::NotProposed { reason, leader } => {
            ForwardResult::NotProposed { reason: wire_reason(reason), leader }
        }
        ProposeError::Unknown { .. } => ForwardResult::Unknown,
        ProposeError::Stopped => ForwardResult::NotProposed { reason: ProposalRejection::Stopping, leader: None },
    }
}

/// Converts the driver's reason for rejecting a proposal to the one sent between nodes.
const fn wire_reason(reason: DriverNotProposed) -> ProposalRejection {
    match reason {
        DriverNotProposed::OtherTerm { term } => ProposalRejection::OtherTerm { term },
        DriverNotProposed::Transferring { .. } => ProposalRejection::Transferring,
        DriverNotProposed::TooLarge { .. } | DriverNotProposed::Gate(GateRefusal::Never(_)) => {
            ProposalRejection::Invalid
        }
        DriverNotProposed::Full | DriverNotProposed::Gate(GateRefusal::Later(_)) => ProposalRejection::Overloaded,
        DriverNotProposed::Gate(GateRefusal::NoSpace) => ProposalRejection::DiskFull,
        DriverNotProposed::ShuttingDown => ProposalRejection::Stopping,
        // Report all remaining cases as `NotLeader`, including a proposal whose entry was overwritten: that entry will
        // never commit, so its commands may safely be proposed again at the current leader.
        _ => ProposalRejection::NotLeader,
    }
}

#[cfg(test)]
mod tests;
