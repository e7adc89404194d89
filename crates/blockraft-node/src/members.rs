//! Changing the members of a running cluster, from any node.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_catalog::cold::Phase;
use blockraft_driver::InForce;
use blockraft_peers::RemovalFence;
pub use blockraft_peers::{MembersError, MembersObstacle, MembersOutcome};
use blockraft_transport::PeerAddress;
use blockraft_types::{Incarnation, MembershipChange, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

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

impl Node {
    /// The configuration in force here, to be watched.
    ///
    /// It may be behind the leader's.
    #[must_use]
    pub fn memberships(&self) -> watch::Receiver<InForce> {
        self.shared.driver.memberships()
    }

    /// The voter that has reported this node as removed, usually after a forced recovery.
    ///
    /// Such a node is *fenced*: it takes no part in consensus, and refuses writes and linearizable reads. It keeps its
    /// data, and stays fenced over restarts, until `blockraft recover --lift-fence` is run on its data directory.
    #[must_use]
    pub fn superseded_by(&self) -> Option<NodeId> {
        self.removal_fence().superseded_by()
    }

    /// Takes the reports of this node's removal. Only for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn removal_fence(&self) -> &Arc<RemovalFence> {
        self.shared.requests.removal_fence()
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
        while let Some(node) = self.promotes_without_bucket(&change) {
            if deadline <= Instant::now() {
                return Err(MembersError::NotYet { within, reason: MembersObstacle::NoBucket { node } });
            }
            sleep(PAUSE).await;
        }
        let rest = deadline.saturating_duration_since(Instant::now());
        match self.shared.requests.change_members(&change, rest).await {
            Err(MembersError::NotYet { reason, .. }) => Err(MembersError::NotYet { within, reason }),
            ended => ended,
        }
    }
}

/// How long to wait before looking again whether a learner has used the bucket.
const PAUSE: Duration = Duration::from_millis(100);
