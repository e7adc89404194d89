//! Promotes learners and demotes voters, at any member.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_peers::{
    MemberChangeBlocker, MemberChangeError, RequestedVoters, VoterChangeError, VoterChangeForwarder,
};
use blockraft_types::{LogIndex, MembershipChangeRefusal, NodeId};
use tokio::time::timeout;

use crate::app::App;
use crate::completeness::RequiredMembers;
use crate::error::{Error, ErrorKind};
use crate::message::Message;
use crate::node::RaftNode;
use crate::running_member::{RunningMember, change_error};

impl<A: App> RaftNode<A> {
    /// Makes exactly the members `ids` the voters, in one joint-consensus step. Works on every member.
    ///
    /// Listed learners are promoted once they have caught up, and the call waits for as long as they stay connected.
    /// Unlisted voters become learners, and a demoted leader transfers leadership. Nobody is removed. With a replicated
    /// block store, the call waits for blocks as [`add_member`](Self::add_member) and
    /// [`remove_member`](Self::remove_member) do.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if `ids` is empty or names a non-member, and [`ErrorKind::Conflict`] if another call changed
    /// the voters meanwhile. After [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    #[doc(alias = "change_membership", alias = "joint_consensus")]
    pub async fn set_voters(&self, ids: impl IntoIterator<Item = NodeId>) -> Result<(), Error> {
        let ids: BTreeSet<NodeId> = ids.into_iter().collect();
        let running = self.with_fresh_membership().await?;
        let mut promoted = ids.clone();
        promoted.retain(|id| !running.membership().is_voter(*id));
        let earlier = running.transfer_failures_of(&promoted);
        let goal = RequestedVoters::Exactly(ids);
        tokio::select! {
            biased;
            changed = self.until_stopped(running.change_voters(&goal)) => changed,
            error = running.next_transfer_failure(&promoted, &earlier) => Err(error),
        }
    }

    /// Makes the voter `id` a learner, and leaves the other members as they are. Works on every member.
    ///
    /// A demoted leader transfers leadership. For a learner, the call does nothing. [`add_member`](Self::add_member)
    /// promotes the member again. With a replicated block store, the call waits for blocks as
    /// [`remove_member`](Self::remove_member) does.
    ///
    /// During a demotion, [`members`](Self::members) lists the member in both `outgoing` and `learners`.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for a non-member or the last voter. After [`ErrorKind::Unavailable`] the change may have
    /// begun: repeat the call.
    #[doc(alias = "demote_voter", alias = "DemoteVoter")]
    pub async fn demote_member(&self, id: NodeId) -> Result<(), Error> {
        self.until_stopped(self.with_fresh_membership().await?.change_voters(&RequestedVoters::Demote(id))).await
    }
}

impl<A: App> RunningMember<A> {
    /// Changes the voters as `goal` requests, and returns once that is committed. The caller must have refreshed the
    /// membership.
    pub(crate) async fn change_voters(&self, goal: &RequestedVoters) -> Result<(), Error> {
        if self.store.is_none() {
            return self.request_voters(goal).await;
        }
        loop {
            let before = self.membership();
            let voters = BTreeSet::from_iter(before.voters.keys().copied());
            let (named, wanted) = match goal {
                RequestedVoters::Promote(id) => ([*id].into(), &voters | &[*id].into()),
                RequestedVoters::Demote(id) => ([*id].into(), &voters - &[*id].into()),
                RequestedVoters::Exactly(ids) => (ids.clone(), ids.clone()),
                _ => return Err(ErrorKind::Invalid.saying("unknown voter change")),
            };
            if let Some(node) = named.into_iter().find(|id| before.incarnation(*id).is_none()) {
                return Err(change_error(MemberChangeError::Refused(MembershipChangeRefusal::NotAMember { node })));
            }
            if before.is_joint() {
                self.finish_change().await?;
                continue;
            }
            let remaining = if wanted.is_superset(&voters) { BTreeSet::new() } else { wanted.clone() };
            self.until_complete(&RequiredMembers { promoted: &wanted - &voters, voters: remaining }).await?;
            // The check above that the voters have all blocks is valid only for the current voters. So request an exact
            // voter set: only that kind of request fails if another change commits first.
            let now = self.membership();
            let is_exact = matches!(goal, RequestedVoters::Exactly(_));
            let changed = if now.voters == before.voters && !now.is_joint() || now.voters.keys().eq(&wanted) {
                self.request_voters(&RequestedVoters::Exactly(wanted)).await
            } else {
                Err(ErrorKind::Conflict.saying(VoterChangeError::Conflict { voters: now.voters.into_keys().collect() }))
            };
            match changed {
                Err(error) if error.kind() == ErrorKind::Conflict && !is_exact => {}
                changed => return changed,
            }
        }
    }

    /// Removes `id` once a majority of the other voters has all blocks. The caller must have refreshed the membership.
    pub(crate) async fn remove_block_holder(&self, id: NodeId) -> Result<(), Error> {
        if self.membership().incarnation(id).is_some() {
            // Demote a voter before removing it: unlike a removal, a demotion fails if the voters have changed since
            // their blocks were checked.
            let is_voter = self.membership().is_voter(id);
            let demoted = if is_voter { self.change_voters(&RequestedVoters::Demote(id)).await } else { Ok(()) };
            if let Err(error) = demoted
                && self.membership().incarnation(id).is_some()
            {
                return Err(error);
            }
            let voters = self.membership().voters.into_keys().filter(|voter| *voter != id).collect();
            self.until_complete(&RequiredMembers { voters, ..RequiredMembers::default() }).await?;
        }
        self.remove_member(id).await
    }

    /// Waits for the end of a joint configuration.
    async fn finish_change(&self) -> Result<(), Error> {
        let mut memberships = self.driver.memberships();
        let within = self.request_timeout;
        let is_finished = timeout(within, memberships.wait_for(|now| !now.membership.is_joint())).await;
        let under_way = || change_error(MemberChangeError::NotYet { within, reason: MemberChangeBlocker::UnderWay });
        is_finished.ok().and_then(Result::ok).map(drop).ok_or_else(under_way)
    }

    async fn request_voters(&self, goal: &RequestedVoters) -> Result<(), Error> {
        self.requests.change_voters(goal, self).await.map_err(|error| match error {
            VoterChangeError::Members(error) => change_error(error),
            VoterChangeError::Conflict { .. } => ErrorKind::Conflict.saying(error),
            _ => ErrorKind::Unavailable.saying(error),
        })
    }

    /// Returns the future that handles a peer's request to change the voters, or `None` if too many requests are
    /// pending.
    pub(crate) fn serve_voters(
        &self,
        peer: NodeId,
        token: u64,
        voters: BTreeSet<NodeId>,
        based_on: LogIndex,
    ) -> Option<impl Future<Output = ()> + Send + use<A>> {
        let transport = Arc::clone(&self.transport);
        let respond = move |refusal| Message::SetVotersResponse { token, refusal }.send(peer, transport.as_ref());
        self.requests.serve_voters(voters, based_on, respond)
    }
}

impl<A: App> VoterChangeForwarder for RunningMember<A> {
    fn is_up(&self, node: NodeId) -> bool {
        self.is_connected(node)
    }

    fn send(&self, leader: NodeId, token: u64, voters: BTreeSet<NodeId>, based_on: LogIndex) {
        Message::SetVoters { token, based_on, voters }.send(leader, self.transport.as_ref());
    }
}
