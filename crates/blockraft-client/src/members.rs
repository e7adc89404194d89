//! Changing the members of the cluster.

use blockraft_protocol::client::{ChangeMembersOutcome, GiveUpReason, Operation, OperationResult};
use blockraft_protocol::health::{MemberRemovalDecision, can_remove, furthest_applied};
use blockraft_types::{MembershipChange, NodeId};
use thiserror::Error;

use crate::client::Client;
use crate::pool::{ClusterRequestError, RequestKind};
use crate::reports::reports;
use crate::unavailable::Unavailable;

/// Why a membership change returned no outcome. Repeating the change is always safe.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ChangeMembersError {
    /// No member accepted the request.
    #[error("the members were not changed")]
    Unavailable(#[source] Unavailable),
    /// The response was lost.
    #[error("whether the members were changed is unknown: node {node} took the request, and no outcome came back")]
    Unknown {
        /// The member that got the request.
        node: NodeId,
    },
    /// A removed member may have the last copy of a block or an IPNS key. Let the others copy it, or call
    /// [`change_members_accepting_data_loss`](Client::change_members_accepting_data_loss).
    #[error("{reason}")]
    LastCopy {
        /// A description of the data that would be lost.
        reason: String,
    },
    /// The client may not change the members.
    #[error("node {node} refuses the change: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
}

impl Client {
    /// Changes the members of the cluster; only the client named `admin` may do this.
    ///
    /// Cancellation: whether the members were changed is unknown; ask again.
    ///
    /// # Errors
    ///
    /// [`ChangeMembersError`]. A change that the cluster refuses or doesn't finish isn't an error; the returned outcome
    /// reports it.
    pub async fn change_members(&self, change: MembershipChange) -> Result<ChangeMembersOutcome, ChangeMembersError> {
        let changed = self.ask_for_change(Operation::ChangeMembers(change.clone())).await;
        // The `Forbidden` refusal gives no cause, so check the members' reports to see whether the removal would lose
        // the last copy of a block or an IPNS key.
        if let Err(ChangeMembersError::Refused { reason: GiveUpReason::Forbidden, .. }) = &changed
            && let MembershipChange::Reconfigure { remove, .. } = &change
            && !remove.is_empty()
        {
            let nodes = self.status_all().await;
            let seen = Box::pin(reports(self, &nodes)).await;
            if let MemberRemovalDecision::LastCopy(reason) = can_remove(&seen, remove, furthest_applied(&seen)) {
                return Err(ChangeMembersError::LastCopy { reason });
            }
        }
        changed
    }

    /// As [`change_members`](Self::change_members), even if a removed member has the last copy of a block or an IPNS key.
    ///
    /// # Errors
    ///
    /// [`ChangeMembersError`].
    pub async fn change_members_accepting_data_loss(
        &self,
        change: MembershipChange,
    ) -> Result<ChangeMembersOutcome, ChangeMembersError> {
        match self.ask_for_change(Operation::ChangeMembersAcceptingDataLoss(change.clone())).await {
            // A node of release 0.7.0 doesn't support the request that accepts data loss, so send the ordinary one.
            // That has the same effect there, because such a node doesn't check for last copies of blocks or keys.
            Err(ChangeMembersError::Refused { reason: GiveUpReason::Malformed, .. }) => {
                self.change_members(change).await
            }
            changed => changed,
        }
    }

    async fn ask_for_change(&self, operation: Operation) -> Result<ChangeMembersOutcome, ChangeMembersError> {
        let mut attempts = self.pool.attempts();
        let response = self.pool.ask(&operation, RequestKind::Repeatable, &mut attempts).await;
        match response.map(|response| response.result) {
            // Report `Changed` instead of `AlreadySo`: an earlier attempt whose response was lost may have made the
            // change.
            Ok(OperationResult::ChangeMembers { outcome: ChangeMembersOutcome::AlreadySo })
                if attempts.unknown().is_some() =>
            {
                Ok(ChangeMembersOutcome::Changed)
            }
            Ok(OperationResult::ChangeMembers { outcome }) => Ok(outcome),
            Ok(_) => unreachable!("the pool returns only responses that match the request type"),
            Err(ClusterRequestError::Unavailable(unavailable)) => Err(ChangeMembersError::Unavailable(unavailable)),
            Err(ClusterRequestError::Unknown { node }) => Err(ChangeMembersError::Unknown { node }),
            Err(ClusterRequestError::Refused { node, reason }) => Err(ChangeMembersError::Refused { node, reason }),
            Err(ClusterRequestError::TooLarge(_)) => {
                unreachable!("a membership change is far below the request size limit")
            }
        }
    }
}
