//! Membership changes and leadership transfers, from any node.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_catalog::tiering::TierPhase;
use blockraft_core::SuccessorIneligibility;
use blockraft_driver::ActiveMembership;
use blockraft_peers::{
    LeaderTransferPolicy, MemberChangeBlocker, MemberChangeError as RequestError, MemberChangeOutcome, RemovalFence,
};
use blockraft_protocol::client::{LeaderTransfer, LeaderTransferRefusal};
use blockraft_protocol::health::{MemberRemovalDecision, can_remove, furthest_applied};
use blockraft_types::{LogIndex, MembershipChange, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::members::NewMember;
use crate::members_error::MembersError;
use crate::node::Node;

impl Node {
    /// A watch channel with the membership configuration in force on this node.
    ///
    /// It may be behind the leader's.
    #[must_use]
    pub fn memberships(&self) -> watch::Receiver<ActiveMembership> {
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

    /// The fence that receives reports of this node's removal. Only for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn removal_fence(&self) -> &Arc<RemovalFence> {
        self.shared.requests.removal_fence()
    }

    /// Adds a node as a learner: it receives the log, but doesn't count towards the quorum.
    ///
    /// Resolves when the change is committed.
    ///
    /// Dropping the future leaves the outcome open, as with the other changes below.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn add_member(&self, member: NewMember) -> Result<MemberChangeOutcome, MembersError> {
        let NewMember { node, incarnation, address } = member;
        let address = Some(address.as_str().to_owned());
        self.change_members(MembershipChange::AddLearner { node, incarnation, address }).await
    }

    /// Makes a learner a voter.
    ///
    /// Waits until it has caught up, for at most the request timeout.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn promote_member(&self, node: NodeId) -> Result<MemberChangeOutcome, MembersError> {
        self.reconfigure([node].into(), BTreeSet::new()).await
    }

    /// Removes a member permanently.
    ///
    /// Any member may be removed, also this node, and also the leader, which hands over its leadership. The call
    /// fails if the member may have the last copy of a block or an IPNS key.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn remove_member(&self, node: NodeId) -> Result<MemberChangeOutcome, MembersError> {
        self.reconfigure(BTreeSet::new(), [node].into()).await
    }

    /// Makes the learner `new` a voter and removes `old`, in one step.
    ///
    /// Waits until `new` has caught up, for at most the request timeout.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn replace_member(&self, old: NodeId, new: NodeId) -> Result<MemberChangeOutcome, MembersError> {
        self.reconfigure([new].into(), [old].into()).await
    }

    async fn reconfigure(
        &self,
        promote: BTreeSet<NodeId>,
        remove: BTreeSet<NodeId>,
    ) -> Result<MemberChangeOutcome, MembersError> {
        self.change_members(MembershipChange::Reconfigure { promote, remove }).await
    }

    /// Finds a learner that `change` would promote, although it hasn't yet reported that it can use the attached
    /// bucket.
    fn promotes_without_bucket(&self, change: &MembershipChange) -> Option<NodeId> {
        let MembershipChange::Reconfigure { promote, .. } = change else { return None };
        let tier = self.shared.rows.tier().ok()?.value.filter(|tier| tier.phase == TierPhase::Attached)?;
        let memberships = self.memberships();
        let membership = &memberships.borrow().membership;
        let is_learner = |node: NodeId| membership.incarnation(node).is_some() && !membership.is_voter(node);
        promote.iter().copied().find(|node| is_learner(*node) && !tier.is_ready(*node))
    }

    /// Requests `change` until the leader reports the wanted state.
    ///
    /// `add_member`, `promote_member`, `remove_member` and `replace_member` use this method. It can also request a
    /// revert, which resolves when no change is under way. An uncommitted change is reverted if the leader that began
    /// it still leads; otherwise the change is completed. The [configuration](Self::memberships) shows the result.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn change_members(&self, change: MembershipChange) -> Result<MemberChangeOutcome, MembersError> {
        let deadline = Instant::now() + self.shared.request_timeout;
        if let MembershipChange::Reconfigure { remove, .. } = &change
            && !remove.is_empty()
        {
            Box::pin(self.check_last_copies(remove, deadline)).await?;
        }
        self.request_change(&change, deadline).await
    }

    /// As [`change_members`](Self::change_members), even if a removed member has the last copy of a block or an IPNS key.
    ///
    /// # Errors
    /// See [`MembersError`].
    pub async fn change_members_accepting_data_loss(
        &self,
        change: MembershipChange,
    ) -> Result<MemberChangeOutcome, MembersError> {
        self.request_change(&change, Instant::now() + self.shared.request_timeout).await
    }

    /// Waits until the remaining members have every block and IPNS key that the `removed` ones may have.
    async fn check_last_copies(&self, removed: &BTreeSet<NodeId>, deadline: Instant) -> Result<(), MembersError> {
        let refusal_time = deadline.min(Instant::now() + COPY_WAIT);
        let mut health = self.fresh_cluster_health().await;
        let applied = furthest_applied(&health.observations);
        loop {
            match can_remove(&health.observations, removed, applied) {
                MemberRemovalDecision::Safe => return Ok(()),
                // Don't conclude that the removal would lose a last copy while no leader is known: this member may be
                // cut off and unable to see the other members' copies. The client should then ask another member.
                MemberRemovalDecision::LastCopy(_) | MemberRemovalDecision::Undecided
                    if self.current_leader().is_none() =>
                {
                    if Instant::now() >= deadline {
                        let superseded = self.superseded_by().map(|by| MemberChangeBlocker::Superseded { by });
                        let reason = superseded.unwrap_or(MemberChangeBlocker::NoLeader);
                        return Err(MembersError::NotYet { within: self.shared.request_timeout, reason });
                    }
                    sleep(PAUSE).await;
                }
                MemberRemovalDecision::LastCopy(reason) if Instant::now() >= refusal_time => {
                    return Err(MembersError::LastCopy { reason });
                }
                MemberRemovalDecision::Undecided if Instant::now() >= deadline => {
                    return Err(MembersError::CopiesUnconfirmed { within: self.shared.request_timeout });
                }
                MemberRemovalDecision::LastCopy(_) | MemberRemovalDecision::Undecided => sleep(PAUSE).await,
            }
            health = self.fresh_cluster_health().await;
        }
    }

    async fn request_change(
        &self,
        change: &MembershipChange,
        deadline: Instant,
    ) -> Result<MemberChangeOutcome, MembersError> {
        let within = self.shared.request_timeout;
        while let Some(node) = self.promotes_without_bucket(change) {
            if Instant::now() >= deadline {
                return Err(MembersError::NotYet { within, reason: MemberChangeBlocker::NoBucket { node } });
            }
            sleep(PAUSE).await;
        }
        let rest = deadline.saturating_duration_since(Instant::now());
        self.shared.requests.change_members(change, rest).await.map_err(|error| match error {
            RequestError::Refused(refusal) => MembersError::Refused(refusal),
            RequestError::NotYet { reason, .. } => MembersError::NotYet { within, reason },
            _ => MembersError::Stopping,
        })
    }
}

// Transfers leadership at an operator's request.
impl Node {
    /// Makes the voter `to` the leader, or else the most up-to-date other voter, and returns once it leads. Call this
    /// on the leader.
    ///
    /// Writes pause during a transfer. So unlike [`transfer_leadership`](Self::transfer_leadership), this method
    /// begins one only when the target is up and has caught up. It waits one request timeout for that, and another
    /// for the election.
    ///
    /// # Errors
    /// See [`LeaderTransferRefusal`].
    pub async fn change_leader(&self, to: Option<NodeId>) -> Result<LeaderTransfer, LeaderTransferRefusal> {
        let own = self.shared.identity.node;
        let time_max = self.shared.request_timeout;
        if self.is_leader() && to == Some(own) {
            return Ok(LeaderTransfer::AlreadySo(own));
        }
        // The successor only has to reach the current commit index, because under load a follower is always a few
        // entries behind the latest one.
        let plan = LeaderTransferAttempt { node: self, wanted: to, goal: self.status().commit_index() };
        self.shared.requests.transfer_leadership(&plan, Instant::now() + time_max).await.map(LeaderTransfer::Changed)
    }

    /// Chooses the target of a leadership transfer: checks `wanted` if given, and otherwise picks the best eligible
    /// voter. The target must have the log up to `goal`.
    fn successor(&self, wanted: Option<NodeId>, goal: LogIndex) -> Result<NodeId, LeaderTransferRefusal> {
        if !self.is_leader() {
            return Err(LeaderTransferRefusal::NotLeader);
        }
        let status = self.status();
        let full = self.full_members();
        let core = &status.driver.core;
        let silence_max = self.shared.election_ticks_min;
        let is_connected = |node| status.peers.iter().any(|peer| peer.node == node && peer.connected.is_some());
        let check = |node: NodeId| match core.check_successor(node, goal, silence_max) {
            Err(SuccessorIneligibility::NotAVoter) if core.membership.incarnation(node).is_some() => {
                Err(LeaderTransferRefusal::NotAVoter(node))
            }
            Err(SuccessorIneligibility::NotAVoter) => Err(LeaderTransferRefusal::NotAMember(node)),
            // Treat a follower without recorded progress as lagging: a new leader's status has none for the first few
            // ticks.
            _ if !core.progress.contains_key(&node) => Err(LeaderTransferRefusal::Behind(node)),
            fit if fit == Err(SuccessorIneligibility::Silent) || !is_connected(node) => {
                Err(LeaderTransferRefusal::Down(node))
            }
            _ if full.contains(&node) => Err(LeaderTransferRefusal::DiskFull(node)),
            // Accept a follower that is waiting for a payload: under load, one nearly always is.
            Ok(()) | Err(SuccessorIneligibility::WaitingForPayload) => Ok(node),
            Err(_) => Err(LeaderTransferRefusal::Behind(node)),
        };
        if let Some(node) = wanted {
            return check(node);
        }
        core.successors(silence_max).into_iter().find_map(|node| check(node).ok()).ok_or_else(|| {
            let others = core.membership.voters.keys().filter(|node| **node != status.node());
            let mut refusals = others.filter_map(|node| check(*node).err());
            refusals
                .find(|refusal| matches!(refusal, LeaderTransferRefusal::Behind(_)))
                .unwrap_or(LeaderTransferRefusal::NoCandidate)
        })
    }
}

/// The policy for one leadership transfer, which runs on the leader and isn't retried.
struct LeaderTransferAttempt<'a> {
    node: &'a Node,
    wanted: Option<NodeId>,
    goal: LogIndex,
}

impl LeaderTransferPolicy for LeaderTransferAttempt<'_> {
    type Error = LeaderTransferRefusal;

    const REPEATS: bool = false;

    fn target(&self) -> Result<NodeId, LeaderTransferRefusal> {
        self.node.successor(self.wanted, self.goal)
    }

    fn is_temporary(refusal: &LeaderTransferRefusal) -> bool {
        matches!(refusal, LeaderTransferRefusal::Behind(_))
    }

    fn not_elected(to: NodeId) -> LeaderTransferRefusal {
        LeaderTransferRefusal::NotElected(to)
    }
}

/// How long a member's removal waits for a block repair or for a new IPNS key to be copied, before it is refused.
const COPY_WAIT: Duration = Duration::from_secs(2);

/// The interval between checks of whether a membership change is still blocked.
const PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use blockraft_peers::MemberChangeBlocker;
    use blockraft_types::NodeId;
    use futures::future::join_all;

    use crate::members_error::MembersError;
    use crate::node::Node;
    use crate::scrub::tests::cluster;
    use crate::testing::settle::until;
    use crate::testing::virtual_time;

    #[tokio::test(crate = "virtual_time")]
    async fn a_member_that_is_cut_off_reports_no_leader_instead_of_unconfirmed_copies() {
        let (nodes, _stores) = cluster(3, 1).await;
        join_all(nodes[1..].iter().map(Node::shutdown)).await;
        until(async || nodes[0].current_leader().is_none()).await;
        let removed = nodes[0].remove_member(NodeId(1)).await;
        assert!(
            matches!(removed, Err(MembersError::NotYet { reason: MemberChangeBlocker::NoLeader, .. })),
            "{removed:?}"
        );
        nodes[0].shutdown().await;
    }
}
