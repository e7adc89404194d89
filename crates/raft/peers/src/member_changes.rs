//! Membership changes of a running cluster, requested from any node.
//!
//! A request describes the desired membership rather than a step towards it, and is repeated until the leader reports
//! that membership. So a request may be dropped at any time, repeated, and sent to another node.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_driver::{ActiveMembership, AppendGate, MembershipStatus, StateMachine};
use blockraft_types::frames::node::ChangeMembersResult;
use blockraft_types::{MembershipChange, MembershipChangeRefusal, NodeId};
use thiserror::Error;
use tokio::time::{Instant, sleep, timeout};

use crate::requests::PeerRequests;

/// Success: the members are as requested, and the configuration is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChangeOutcome {
    /// The membership was already as requested.
    AlreadySo,
    /// The members were changed.
    Changed,
}

/// Why a membership change isn't known to have succeeded.
///
/// Repeating the request is always safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MemberChangeError {
    /// Refused permanently: the request itself is wrong.
    #[error("refused: {0}")]
    Refused(MembershipChangeRefusal),
    /// The change isn't finished. A change that has begun continues by itself; repeat the request.
    #[error("not done within {within:?}: {reason}")]
    NotYet {
        /// How long this node tried to complete the change.
        within: Duration,
        /// The most recent reason why the change had to wait.
        reason: MemberChangeBlocker,
    },
    /// This node is stopping or has stopped.
    #[error("this node is stopping")]
    Stopping,
}

/// Why a membership change has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MemberChangeBlocker {
    /// No leader could be asked.
    #[error("no leader is known: a majority of the members must be up and connected")]
    NoLeader,
    /// The leader refused the change for a temporary reason.
    #[error(transparent)]
    Leader(MembershipChangeRefusal),
    /// A learner can't use the cluster's bucket.
    #[error("node {node} hasn't used the cluster's bucket yet: `blockraft bucket status` says why")]
    NoBucket {
        /// The id of the learner that can't use the bucket.
        node: NodeId,
    },
    /// The change is in the log and not finished.
    #[error("the change is under way")]
    UnderWay,
    /// A voter reports this node as removed.
    #[error("node {by} reports that this node was removed from the cluster, so this node accepts no changes")]
    Superseded {
        /// The id of the voter that reports the removal.
        by: NodeId,
    },
}

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    /// Requests `change` until the leader reports the wanted state, or `within` has passed.
    ///
    /// A request to revert resolves when no change is under way. Dropping the future leaves the outcome unknown.
    ///
    /// # Errors
    /// See [`MemberChangeError`].
    pub async fn change_members(
        &self,
        change: &MembershipChange,
        within: Duration,
    ) -> Result<MemberChangeOutcome, MemberChangeError> {
        let deadline = Instant::now() + within;
        let mut memberships = self.driver().memberships();
        let mut outcome = MemberChangeOutcome::AlreadySo;
        let mut reason = MemberChangeBlocker::NoLeader;
        let no_change = MembershipChange::Reconfigure { promote: BTreeSet::new(), remove: BTreeSet::new() };
        let mut question = change;
        loop {
            if self.left_after(change) {
                return Ok(MemberChangeOutcome::Changed);
            }
            let fence = self.removal_fence();
            let response = if fence.is_up() { None } else { self.ask_for_change(question).await };
            if let Some(by) = fence.superseded_by() {
                reason = MemberChangeBlocker::Superseded { by };
            }
            match response.filter(|_| !fence.is_up()) {
                Some(ChangeMembersResult::AlreadySo) => return Ok(outcome),
                Some(ChangeMembersResult::Begun { .. }) => {
                    outcome = MemberChangeOutcome::Changed;
                    reason = MemberChangeBlocker::UnderWay;
                }
                // There is nothing to revert: the earlier change was already reverted, was completed, or is committed
                // and still finishing. Wait for it by requesting an empty change, which succeeds once no other change
                // is under way.
                Some(ChangeMembersResult::Refused(MembershipChangeRefusal::NothingToRevert)) => {
                    question = &no_change;
                    continue;
                }
                Some(ChangeMembersResult::Refused(refusal)) if is_for_now(&refusal) => {
                    reason = MemberChangeBlocker::Leader(refusal);
                }
                Some(ChangeMembersResult::Refused(refusal)) => return Err(MemberChangeError::Refused(refusal)),
                Some(ChangeMembersResult::Unknown) | None => {
                    // Without a definite response from the leader, assume that it has begun the membership change, so
                    // that a later success is reported as `Changed`.
                    outcome = MemberChangeOutcome::Changed;
                }
            }
            if Instant::now() >= deadline {
                return Err(MemberChangeError::NotYet { within, reason });
            }
            // Retry early if the configuration changes, since that may unblock the request.
            if timeout(PAUSE, memberships.changed()).await.is_ok_and(|news| news.is_err()) {
                return Err(MemberChangeError::Stopping);
            }
            sleep(PAUSE / 10).await;
        }
    }

    /// Whether this node was removed, and the last configuration that it knows already satisfies `change`. This is
    /// checked locally because a removed node can't ask the leader.
    fn left_after(&self, change: &MembershipChange) -> bool {
        let memberships = self.driver().memberships();
        let ActiveMembership { membership, membership_status, .. } = &*memberships.borrow();
        let MembershipChange::Reconfigure { promote, remove } = change else { return false };
        *membership_status == MembershipStatus::Committed
            && !membership.is_joint()
            && membership.is_removed(self.shared.own.node)
            && promote.iter().all(|node| membership.is_voter(*node))
            && remove.iter().all(|node| membership.is_removed(*node))
    }
}

/// Whether the refusal is temporary, so that the same request may succeed a moment later.
const fn is_for_now(refusal: &MembershipChangeRefusal) -> bool {
    matches!(
        refusal,
        MembershipChangeRefusal::NotLeader { .. }
            | MembershipChangeRefusal::Transferring { .. }
            | MembershipChangeRefusal::TermNotSettled
            | MembershipChangeRefusal::InProgress { .. }
            | MembershipChangeRefusal::NotCaughtUp { .. }
            | MembershipChangeRefusal::QuorumSilent
    )
}

/// How long to wait for a new configuration before requesting the membership change again.
const PAUSE: Duration = Duration::from_millis(100);
