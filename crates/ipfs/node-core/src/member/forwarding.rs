//! Interprets the leader's response to a batch of commands.

use blockraft_catalog::AnyOutcome;
use blockraft_driver::forwarding::forward_result_of;
use blockraft_driver::proposal::{CommittedProposal, ProposeError, Unknown};
use blockraft_driver::status::RoleStatus;
use blockraft_types::frames::node::{ForwardResult, ProposalRejection};
use blockraft_types::{NodeId, Position, Role};

use crate::member::write_machine::{CommandOutcome, CompletedWrite};

/// The result of a batch of commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchOutcome {
    /// The batch is committed, and applied at the leader.
    Committed {
        /// The position of the batch's entry.
        position: Position,
        /// The outcome of each command.
        outcomes: Vec<AnyOutcome>,
    },
    /// The batch is in no log and never will be.
    NotProposed {
        /// Why the batch was rejected.
        reason: ProposalRejection,
        /// The leader, as far as the refusing node knows.
        leader: Option<NodeId>,
    },
    /// The batch may or may not be committed.
    Unknown {
        /// Why the outcome is unknown.
        reason: &'static str,
    },
}

impl BatchOutcome {
    /// The outcome of a batch that wasn't sent, because no leader is known or reachable.
    #[must_use]
    pub const fn unsent(leader: Option<NodeId>) -> Self {
        Self::NotProposed { reason: ProposalRejection::NotLeader, leader }
    }

    /// Checks whether a node in this role can propose a forwarded batch.
    ///
    /// # Errors
    /// The response to the sender, if the node doesn't lead.
    pub const fn refused_by(role: RoleStatus) -> Result<(), Self> {
        match role.role {
            Role::Leader => Ok(()),
            _ => Err(Self::unsent(role.leader)),
        }
    }

    /// Converts the driver's result for a proposal on this node.
    #[must_use]
    pub fn of_proposal(proposed: Result<CommittedProposal<Vec<AnyOutcome>>, ProposeError>) -> Self {
        match proposed {
            Ok(CommittedProposal { position, output }) => Self::Committed { position, outcomes: output },
            Err(ProposeError::Unknown { reason: Unknown::LeadershipLost }) => {
                Self::Unknown { reason: "leadership was lost before the entry was known to be committed" }
            }
            Err(ProposeError::Unknown { .. }) => {
                Self::Unknown { reason: "the node stopped before the entry was known to be committed" }
            }
            Err(refused @ (ProposeError::NotProposed { .. } | ProposeError::Stopped)) => {
                Self::of_reply(forward_result_of(refused))
            }
        }
    }

    /// Converts the leader's response to a forwarded batch.
    #[must_use]
    pub fn of_reply(result: ForwardResult) -> Self {
        match result {
            ForwardResult::Committed { position, outcomes } => match AnyOutcome::decode_list(&outcomes, position) {
                Ok(outcomes) => Self::Committed { position, outcomes },
                Err(_) => Self::Unknown { reason: "the leader's response could not be decoded" },
            },
            ForwardResult::NotProposed { reason, leader } => Self::NotProposed { reason, leader },
            ForwardResult::Unknown => Self::Unknown { reason: "contact with the leader was lost after forwarding" },
        }
    }

    /// Converts this outcome into the leader's response to a forwarded batch.
    #[must_use]
    pub fn into_reply(self) -> ForwardResult {
        match self {
            Self::Committed { position, outcomes } => {
                ForwardResult::Committed { position, outcomes: AnyOutcome::encode_list(&outcomes, position) }
            }
            Self::NotProposed { reason, leader } => ForwardResult::NotProposed { reason, leader },
            Self::Unknown { .. } => ForwardResult::Unknown,
        }
    }

    /// Returns the outcome of the command at zero-based index `number` in the batch.
    #[must_use]
    pub fn of_command(&self, number: u32) -> CommandOutcome {
        match self {
            Self::Committed { position, outcomes } => match outcomes.get(number as usize) {
                Some(outcome) => CommandOutcome::Settled(CompletedWrite::of(*outcome, *position, number)),
                None => CommandOutcome::Unknown { reason: "the leader's response was too short" },
            },
            Self::NotProposed { reason, leader } => CommandOutcome::NotProposed { reason: *reason, leader: *leader },
            Self::Unknown { reason } => CommandOutcome::Unknown { reason },
        }
    }
}

#[cfg(test)]
mod tests;
