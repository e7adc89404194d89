//! Promotes learners and demotes voters, at any member.
//!
//! These changes can undo each other, so they aren't simply repeated. A request names the configuration that it is based
//! on, and the leader refuses it in any other. The caller learns the outcome from its own log.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_driver::change::ChangeError;
use blockraft_driver::{InForce, Standing};
use blockraft_peers::{MembersError, MembersObstacle};
use blockraft_types::{ChangeRefusal, LogIndex, Membership, NodeId};
use tokio::time::{Instant, timeout};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::message::Message;
use crate::node::RaftNode;
use crate::running::Running;
use crate::voter_requests::{Goal, Response, refused};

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
        let running = self.in_time(self.caught_up()).await?;
        let mut promoted = ids.clone();
        promoted.retain(|id| !running.membership().is_voter(*id));
        let earlier = running.transfer_failures_of(&promoted);
        let goal = Goal::Exactly(ids);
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
        self.until_stopped(self.in_time(self.caught_up()).await?.change_voters(&Goal::Demote(id))).await
    }
}

impl<A: App> Running<A> {
    /// Returns once a committed configuration meets `goal`. This member must have caught up.
    pub(crate) async fn change_voters(&self, goal: &Goal) -> Result<(), Error> {
        let (mut memberships, first) = (self.driver.memberships(), self.membership());
        let first_voters = if first.is_joint() { first.outgoing } else { first.voters };
        let mut deadline = Instant::now() + self.request_timeout;
        // The configuration from which the leader may have begun the change.
        let mut begun_from = None;
        loop {
            let InForce { membership, index, standing } = memberships.borrow_and_update().clone();
            let mut reason = MembersObstacle::UnderWay;
            if standing == Standing::Committed && !membership.is_joint() {
                let voters = goal.voters(&membership)?;
                if membership.voters.keys().eq(&voters) {
                    return Ok(());
                }
                if matches!(goal, Goal::Exactly(_)) && membership.voters != first_voters {
                    return Err(conflict(&membership));
                }
                // Another request could undo a change that followed this one.
                if begun_from.is_some_and(|from| from != index) {
                    return Err(ErrorKind::Unavailable.saying(
                        "the change was reverted, or overtaken by another one: check the members, and repeat the call",
                    ));
                }
                match self.ask_leader(voters, index).await? {
                    Attempt::NoLeader => reason = MembersObstacle::NoLeader,
                    Attempt::MaybeBegun => begun_from = Some(index),
                    Attempt::Refused(refusal @ (ChangeRefusal::NoVoters | ChangeRefusal::NotAMember { .. })) => {
                        return Err(refused(refusal));
                    }
                    Attempt::Refused(refusal) => {
                        reason = MembersObstacle::Leader(refusal);
                        if matches!(refusal, ChangeRefusal::NotCaughtUp { node, .. } if self.is_connected(node)) {
                            deadline = Instant::now() + self.request_timeout;
                        }
                    }
                }
            }
            if deadline <= Instant::now() {
                return Err(
                    ErrorKind::Unavailable.saying(MembersError::NotYet { within: self.request_timeout, reason })
                );
            }
            let _changed_or_due = timeout(PAUSE, memberships.changed()).await;
        }
    }

    async fn ask_leader(&self, voters: BTreeSet<NodeId>, based_on: LogIndex) -> Result<Attempt, Error> {
        let response = match self.role().leader {
            Some(leader) if leader == self.driver.node() => self.begin_change(voters, based_on).await,
            Some(leader)
                if self.transport.peers().iter().any(|peer| peer.node == leader && peer.connected.is_some()) =>
            {
                if self.transport.wire_version(leader) < SET_VOTERS_SINCE {
                    return Err(ErrorKind::Unsupported.saying(format_args!(
                        "the leader, member {leader}, runs a blockraft release that can't demote or set voters: upgrade \
                         it, or transfer leadership to an upgraded member"
                    )));
                }
                self.forward_change(leader, voters, based_on).await
            }
            Some(_) | None => return Ok(Attempt::NoLeader),
        };
        Ok(response.flatten().map_or(Attempt::MaybeBegun, Attempt::Refused))
    }

    /// The leader's response, unless it is lost or late.
    async fn forward_change(&self, leader: NodeId, voters: BTreeSet<NodeId>, based_on: LogIndex) -> Option<Response> {
        let token = self.voter_requests.next_token.fetch_add(1, Ordering::Relaxed);
        let mut responses = self.voter_requests.responses.subscribe();
        Message::SetVoters { token, based_on, voters }.send(leader, self.transport.as_ref());
        let response = async {
            loop {
                if let Some((_, response)) = responses.recv().await.ok().filter(|(answered, _)| *answered == token) {
                    return response;
                }
            }
        };
        self.requests.response_within(leader, RESPONSE_TIMEOUT, response).await
    }

    /// The response of this member's driver, unless it has stopped.
    async fn begin_change(&self, voters: BTreeSet<NodeId>, based_on: LogIndex) -> Option<Response> {
        match self.driver.set_voters(voters, based_on).await {
            Ok(_) => Some(None),
            Err(ChangeError::Refused(refusal)) => Some(Some(refusal)),
            Err(ChangeError::Stopped) => None,
        }
    }

    /// The work of responding to a peer's request; `None` if too many are open.
    pub(crate) fn serve_voters(
        self: &Arc<Self>,
        peer: NodeId,
        token: u64,
        voters: BTreeSet<NodeId>,
        based_on: LogIndex,
    ) -> Option<impl Future<Output = ()> + Send + use<A>> {
        let (running, permit) = (Arc::clone(self), Arc::clone(&self.voter_requests.serving).try_acquire_owned().ok()?);
        Some(async move {
            if let Some(refusal) = running.begin_change(voters, based_on).await {
                Message::SetVotersResponse { token, refusal }.send(peer, running.transport.as_ref());
            }
            drop(permit);
        })
    }
}

enum Attempt {
    NoLeader,
    MaybeBegun,
    Refused(ChangeRefusal),
}

fn conflict(current: &Membership) -> Error {
    let voters: Vec<u64> = current.voters.keys().map(|node| node.0).collect();
    ErrorKind::Conflict.saying(format_args!(
        "another call changed the voters to {voters:?} meanwhile: repeat this call only if it shall override that one"
    ))
}

/// Since this wire version, a leader handles [`Message::SetVoters`].
const SET_VOTERS_SINCE: u16 = 3;

/// How long a leader may take to say whether it has begun a change.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The time before a request is repeated, unless the configuration changes.
const PAUSE: Duration = Duration::from_millis(100);
