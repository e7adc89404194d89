//! Changing the members of a running cluster, from any node.
//!
//! A request names the wanted state, not a step, and is repeated until the leader reports that state. So a request may
//! be dropped at any time, repeated, and sent to another node.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_catalog::cold::Phase;
use blockraft_driver::{InForce, Standing};
use blockraft_transport::PeerAddress;
use blockraft_types::{ChangeRefusal, Incarnation, MembershipChange, NodeId};
use blockraft_wire::node::ChangeMembersResult;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::node::Node;

/// A node to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewMember {
    /// An id that was never used: see [`Membership::next_id`](blockraft_types::Membership::next_id).
    pub node: NodeId,
    /// The incarnation of the data directory.
    pub incarnation: Incarnation,
    /// The address for other members.
    pub address: PeerAddress,
}

/// Success: the members are as requested, and the configuration is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembersOutcome {
    /// No change was necessary.
    AlreadySo,
    /// The members were changed.
    Changed,
}

/// Why a change of members isn't known to have succeeded.
///
/// Repeating the request is always safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MembersError {
    /// Refused for good: the request itself is wrong.
    #[error("refused: {0}")]
    Refused(ChangeRefusal),
    /// The change isn't finished. A change that has begun goes on by itself; repeat the request.
    #[error("not done within {within:?}: {reason}")]
    NotYet {
        /// How long the node tried.
        within: Duration,
        /// The last obstacle.
        reason: MembersObstacle,
    },
    /// This node is stopping or has stopped.
    #[error("this node is stopping")]
    Stopping,
}

/// Why a change of members has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MembersObstacle {
    /// No leader could be asked.
    #[error("no leader is known: a majority of the members must be up and connected")]
    NoLeader,
    /// The leader refused for now.
    #[error(transparent)]
    Leader(ChangeRefusal),
    /// A learner can't use the cluster's bucket.
    #[error("node {node} hasn't used the cluster's bucket yet: `blockraft bucket status` says why")]
    NoBucket {
        /// The learner.
        node: NodeId,
    },
    /// The change is in the log and not finished.
    #[error("the change is under way")]
    UnderWay,
}

impl Node {
    /// The configuration in force here, to be watched.
    ///
    /// It may be behind the leader's.
    #[must_use]
    pub fn memberships(&self) -> watch::Receiver<InForce> {
        self.shared.driver.memberships()
    }

    /// Adds a node as a learner: it receives the log, but isn't counted.
    ///
    /// Resolves when the change is committed.
    ///
    /// Dropping the future leaves the outcome open, as with the other changes below.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn add_member(&self, member: NewMember) -> Result<MembersOutcome, MembersError> {
        let NewMember { node, incarnation, address } = member;
        let address = Some(address.as_str().to_owned());
        self.change_members(MembershipChange::AddLearner { node, incarnation, address }).await
    }

    /// Makes a learner a voter.
    ///
    /// Waits until it has caught up, for as long as a request may take.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn promote_member(&self, node: NodeId) -> Result<MembersOutcome, MembersError> {
        self.reconfigure([node].into(), BTreeSet::new()).await
    }

    /// Removes a member for ever.
    ///
    /// Any member may be removed, also this node, and also the leader, which hands over its leadership.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn remove_member(&self, node: NodeId) -> Result<MembersOutcome, MembersError> {
        self.reconfigure(BTreeSet::new(), [node].into()).await
    }

    /// Makes the learner `new` a voter and removes `old`, in one step.
    ///
    /// Waits until `new` has caught up, for as long as a request may take.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn replace_member(&self, old: NodeId, new: NodeId) -> Result<MembersOutcome, MembersError> {
        self.reconfigure([new].into(), [old].into()).await
    }

    async fn reconfigure(
        &self,
        promote: BTreeSet<NodeId>,
        remove: BTreeSet<NodeId>,
    ) -> Result<MembersOutcome, MembersError> {
        self.change_members(MembershipChange::Reconfigure { promote, remove }).await
    }

    /// A learner that `change` promotes, although it hasn't used the bucket.
    fn promotes_without_bucket(&self, change: &MembershipChange) -> Option<NodeId> {
        let MembershipChange::Reconfigure { promote, .. } = change else { return None };
        let tier = self.shared.rows.tier().ok()?.value.filter(|tier| tier.phase == Phase::Attached)?;
        let memberships = self.memberships();
        let membership = &memberships.borrow().membership;
        let is_learner = |node: NodeId| membership.incarnation(node).is_some() && !membership.is_voter(node);
        promote.iter().copied().find(|node| is_learner(*node) && !tier.is_ready(*node))
    }

    /// Whether this node was removed, and the last configuration known here is as `change` asks. A removed node can't
    /// ask the leader.
    fn left_after(&self, change: &MembershipChange) -> bool {
        let memberships = self.memberships();
        let InForce { membership, standing, .. } = &*memberships.borrow();
        let MembershipChange::Reconfigure { promote, remove } = change else { return false };
        *standing == Standing::Committed
            && !membership.is_joint()
            && membership.is_removed(self.shared.identity.node)
            && promote.iter().all(|node| membership.is_voter(*node))
            && remove.iter().all(|node| membership.is_removed(*node))
    }

    /// Requests `change` until the leader reports the wanted state.
    ///
    /// The four requests above use this method. It also reverts a change: the call resolves when no change is under
    /// way. An uncommitted change is reverted if the leader that began it still leads; otherwise the change is
    /// completed. The [configuration](Self::memberships) shows the result.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn change_members(&self, change: MembershipChange) -> Result<MembersOutcome, MembersError> {
        let within = self.shared.request_timeout;
        let deadline = Instant::now() + within;
        let mut memberships = self.memberships();
        let (mut outcome, mut reason) = (MembersOutcome::AlreadySo, MembersObstacle::NoLeader);
        let no_change = MembershipChange::Reconfigure { promote: BTreeSet::new(), remove: BTreeSet::new() };
        let mut question = &change;
        while let Some(node) = self.promotes_without_bucket(&change) {
            if deadline <= Instant::now() {
                return Err(MembersError::NotYet { within, reason: MembersObstacle::NoBucket { node } });
            }
            sleep(PAUSE).await;
        }
        loop {
            if self.left_after(&change) {
                return Ok(MembersOutcome::Changed);
            }
            match self.shared.requests.change_members(question).await {
                Some(ChangeMembersResult::AlreadySo) => return Ok(outcome),
                Some(ChangeMembersResult::Begun { .. }) => {
                    (outcome, reason) = (MembersOutcome::Changed, MembersObstacle::UnderWay);
                }
                // The change was reverted, was completed, or is committed and not finished. An empty change succeeds
                // once no other is under way.
                Some(ChangeMembersResult::Refused(ChangeRefusal::NothingToRevert)) => {
                    question = &no_change;
                    continue;
                }
                Some(ChangeMembersResult::Refused(refusal)) if is_for_now(&refusal) => {
                    reason = MembersObstacle::Leader(refusal);
                }
                Some(ChangeMembersResult::Refused(refusal)) => return Err(MembersError::Refused(refusal)),
                Some(ChangeMembersResult::Unknown) | None => {
                    // The leader may have begun the change.
                    outcome = MembersOutcome::Changed;
                }
            }
            if deadline <= Instant::now() {
                return Err(MembersError::NotYet { within, reason });
            }
            // Any new configuration may remove the obstacle.
            if timeout(PAUSE, memberships.changed()).await.is_ok_and(|news| news.is_err()) {
                return Err(MembersError::Stopping);
            }
            sleep(PAUSE / 10).await;
        }
    }
}

/// Whether the same request may be taken a moment later.
const fn is_for_now(refusal: &ChangeRefusal) -> bool {
    matches!(
        refusal,
        ChangeRefusal::NotLeader { .. }
            | ChangeRefusal::Transferring { .. }
            | ChangeRefusal::TermNotSettled
            | ChangeRefusal::InProgress { .. }
            | ChangeRefusal::NotCaughtUp { .. }
            | ChangeRefusal::QuorumSilent
    )
}

/// How long to wait for news before asking again.
const PAUSE: Duration = Duration::from_millis(100);
