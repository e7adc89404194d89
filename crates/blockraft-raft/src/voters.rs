//! Promotes learners and demotes voters, at any member.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_peers::{VoterGoal, VoterLink, VotersError};
use blockraft_types::{LogIndex, NodeId};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::message::Message;
use crate::node::RaftNode;
use crate::running::{Running, change_error};

impl<A: App> RaftNode<A> {
    /// Makes exactly the members `ids` the voters, in one joint-consensus step. Works on every member.
    ///
    /// Listed learners are promoted once they have caught up, and the call waits for as long as they stay connected.
    /// Unlisted voters become learners, and a demoted leader hands over. Nobody is removed.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if `ids` is empty or names a non-member, [`ErrorKind::Conflict`] if another call changed
    /// the voters meanwhile, and [`ErrorKind::Unsupported`] if the leader runs blockraft 0.4.0 or earlier. After
    /// [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    #[doc(alias = "change_membership", alias = "joint_consensus")]
    pub async fn set_voters(&self, ids: impl IntoIterator<Item = NodeId>) -> Result<(), Error> {
        let ids: BTreeSet<NodeId> = ids.into_iter().collect();
        let running = self.with_fresh_membership().await?;
        let mut promoted = ids.clone();
        promoted.retain(|id| !running.membership().is_voter(*id));
        let earlier = running.transfer_failures_of(&promoted);
        let goal = VoterGoal::Exactly(ids);
        tokio::select! {
            biased;
            changed = self.until_stopped(running.change_voters(&goal)) => changed,
            error = running.next_transfer_failure(&promoted, &earlier) => Err(error),
        }
    }

    /// Makes the voter `id` a learner, and leaves the other members as they are. Works on every member.
    ///
    /// A demoted leader hands over. For a learner, the call does nothing. [`add_member`](Self::add_member) promotes the
    /// member again.
    ///
    /// During a demotion, [`members`](Self::members) lists the member in both `outgoing` and `learners`. An unfinished
    /// `add_member` call on a member that runs blockraft 0.4.0 can promote a demoted member again.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for a non-member or the last voter, and [`ErrorKind::Unsupported`] if the leader runs
    /// blockraft 0.4.0 or earlier. After [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    #[doc(alias = "demote_voter", alias = "DemoteVoter")]
    pub async fn demote_member(&self, id: NodeId) -> Result<(), Error> {
        self.until_stopped(self.with_fresh_membership().await?.change_voters(&VoterGoal::Demote(id))).await
    }
}

impl<A: App> Running<A> {
    /// Returns once a committed configuration meets `goal`. This member's configuration must be fresh.
    pub(crate) async fn change_voters(&self, goal: &VoterGoal) -> Result<(), Error> {
        self.requests.change_voters(goal, self).await.map_err(|error| match error {
            VotersError::Members(error) => change_error(error),
            VotersError::Conflict { .. } => ErrorKind::Conflict.saying(error),
            VotersError::Unsupported { .. } => ErrorKind::Unsupported.saying(error),
            _ => ErrorKind::Unavailable.saying(error),
        })
    }

    /// The work of responding to a peer's request; `None` if too many are open.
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

impl<A: App> VoterLink for Running<A> {
    const SINCE: u16 = 3;

    fn is_up(&self, node: NodeId) -> bool {
        self.is_connected(node)
    }

    fn send(&self, leader: NodeId, token: u64, voters: BTreeSet<NodeId>, based_on: LogIndex) {
        Message::SetVoters { token, based_on, voters }.send(leader, self.transport.as_ref());
    }
}
