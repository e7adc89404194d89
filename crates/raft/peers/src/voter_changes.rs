//! Promotes learners and demotes voters, at any member.
//!
//! These changes can undo each other, so they aren't simply repeated. A request includes the log index of the
//! configuration that it is based on, and the leader refuses it if the configuration has changed since. The caller
//! learns the outcome from its own log.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_driver::change::MembershipChangeError;
use blockraft_driver::{ActiveMembership, AppendGate, MembershipStatus, StateMachine};
use blockraft_types::{LogIndex, Membership, MembershipChangeRefusal, NodeId};
use thiserror::Error;
use tokio::time::{Instant, timeout};

use crate::member_changes::{MemberChangeBlocker, MemberChangeError};
use crate::requests::PeerRequests;

/// The voters that a caller asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestedVoters {
    /// Exactly these members vote, unless another call changes the voters first.
    Exactly(BTreeSet<NodeId>),
    /// Makes the given member a voter, and leaves the other members unchanged.
    Promote(NodeId),
    /// Makes the given member a learner, and leaves the other members unchanged.
    Demote(NodeId),
}

impl RequestedVoters {
    /// Computes the voters that result from applying this request to `current`. Fails for an id that isn't a member,
    /// which also limits the size of the request to the leader.
    fn voters(&self, current: &Membership) -> Result<BTreeSet<NodeId>, MemberChangeError> {
        let member = |node: NodeId| match current.incarnation(node) {
            Some(_) => Ok(node),
            None => Err(MemberChangeError::Refused(MembershipChangeRefusal::NotAMember { node })),
        };
        let voters = current.voters.keys().copied();
        match self {
            Self::Exactly(ids) => ids.iter().copied().map(member).collect(),
            Self::Promote(id) => member(*id).map(|id| voters.chain([id]).collect()),
            Self::Demote(id) => member(*id).map(|id| voters.filter(|voter| *voter != id).collect()),
        }
    }
}

/// Why a voter change isn't known to have succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum VoterChangeError {
    /// The request is wrong, or the change isn't finished.
    #[error(transparent)]
    Members(#[from] MemberChangeError),
    /// Another call changed the voters first.
    #[error(
        "another call changed the voters to {:?} meanwhile: repeat this call only to override that change",
        .voters.iter().map(|node| node.0).collect::<Vec<_>>()
    )]
    Conflict {
        /// The present voters.
        voters: BTreeSet<NodeId>,
    },
    /// The change may have begun, but the configuration that followed doesn't have the requested voters.
    #[error("the change was reverted, or overtaken by another one: check the members, and repeat the call")]
    Overtaken,
}

/// Sends a voter change to the leader, in a message of the caller's own format.
///
/// The leader passes the request to [`PeerRequests::serve_voters`], and the response returns through
/// [`PeerRequests::take_voters_response`].
pub trait VoterChangeForwarder {
    /// Whether `node` is up. A change waits for a lagging learner as long as the learner is up.
    fn is_up(&self, node: NodeId) -> bool;

    /// Sends a voter change request to `leader`. Delivery is best effort.
    fn send(&self, leader: NodeId, token: u64, voters: BTreeSet<NodeId>, based_on: LogIndex);
}

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    /// Changes the voters, and returns once a committed configuration satisfies `goal`. Before the call, this member's
    /// commit index must have reached a fresh read index, so that its membership is current.
    ///
    /// # Errors
    /// See [`VoterChangeError`].
    pub async fn change_voters(
        &self,
        goal: &RequestedVoters,
        link: &(impl VoterChangeForwarder + Sync),
    ) -> Result<(), VoterChangeError> {
        let mut memberships = self.driver().memberships();
        let within = self.shared.request_timeout;
        let first = memberships.borrow().membership.clone();
        let first_voters = if first.is_joint() { first.outgoing } else { first.voters };
        let mut deadline = Instant::now() + within;
        // Set once the leader may have accepted one of our requests: the log index of the configuration on which that
        // request was based.
        let mut begun_from = None;
        loop {
            let ActiveMembership { membership, index, membership_status } = memberships.borrow_and_update().clone();
            let mut reason = MemberChangeBlocker::UnderWay;
            if membership_status == MembershipStatus::Committed && !membership.is_joint() {
                let voters = goal.voters(&membership)?;
                if membership.voters.keys().eq(&voters) {
                    return Ok(());
                }
                if matches!(goal, RequestedVoters::Exactly(_)) && membership.voters != first_voters {
                    return Err(VoterChangeError::Conflict { voters: membership.voters.into_keys().collect() });
                }
                // The leader may have accepted our earlier request, and the configuration has changed since. Fail
                // instead of repeating the request, which could undo a later change by another caller.
                if begun_from.is_some_and(|from| from != index) {
                    return Err(VoterChangeError::Overtaken);
                }
                match self.ask_for_voters(voters, index, link).await {
                    VoterChangeAttemptOutcome::NoLeader => reason = MemberChangeBlocker::NoLeader,
                    VoterChangeAttemptOutcome::MaybeBegun => begun_from = Some(index),
                    VoterChangeAttemptOutcome::Refused(
                        refusal @ (MembershipChangeRefusal::NoVoters | MembershipChangeRefusal::NotAMember { .. }),
                    ) => {
                        return Err(MemberChangeError::Refused(refusal).into());
                    }
                    VoterChangeAttemptOutcome::Refused(refusal) => {
                        reason = MemberChangeBlocker::Leader(refusal);
                        if matches!(refusal, MembershipChangeRefusal::NotCaughtUp { node, .. } if link.is_up(node)) {
                            deadline = Instant::now() + within;
                        }
                    }
                }
            }
            if Instant::now() >= deadline {
                return Err(MemberChangeError::NotYet { within, reason }.into());
            }
            let _changed_or_due = timeout(PAUSE, memberships.changed()).await;
        }
    }

    /// Returns a future that serves a peer's voter change request, or `None` if too many requests are pending.
    ///
    /// `respond` is called with the reason why this member refused the change, or with `None` if it accepted it.
    pub fn serve_voters<F: FnOnce(Option<MembershipChangeRefusal>) + Send>(
        &self,
        voters: BTreeSet<NodeId>,
        based_on: LogIndex,
        respond: F,
    ) -> Option<impl Future<Output = ()> + Send + use<SM, G, F>> {
        let requests = self.clone();
        let permit = Arc::clone(&self.shared.serving).try_acquire_owned().ok()?;
        Some(async move {
            if let Some(refusal) = requests.begin_voter_change(voters, based_on).await {
                respond(refusal);
            }
            drop(permit);
        })
    }

    /// Passes the response of `from` to the call that sent `token`, if it still waits.
    pub fn take_voters_response(&self, from: NodeId, token: u64, refusal: Option<MembershipChangeRefusal>) {
        self.shared.voter_changes.settle(&(token, from), refusal);
    }

    async fn ask_for_voters(
        &self,
        voters: BTreeSet<NodeId>,
        based_on: LogIndex,
        link: &(impl VoterChangeForwarder + Sync),
    ) -> VoterChangeAttemptOutcome {
        let shared = &self.shared;
        let leader = self.driver().roles().borrow().leader;
        let response = match leader {
            Some(leader) if leader == shared.own.node => self.begin_voter_change(voters, based_on).await,
            Some(leader)
                if shared.transport.peers().iter().any(|peer| peer.node == leader && peer.connected.is_some()) =>
            {
                // Offset the token by this process's random boot nonce, so that a late response to an earlier process
                // of this node matches no current request.
                let token = shared.own.boot.0.wrapping_add(self.ticket().counter);
                let mut pending_request = shared.voter_changes.wait((token, leader));
                link.send(leader, token, voters, based_on);
                self.response_within(leader, RESPONSE_TIMEOUT, pending_request.response()).await.flatten()
            }
            Some(_) | None => return VoterChangeAttemptOutcome::NoLeader,
        };
        response.flatten().map_or(VoterChangeAttemptOutcome::MaybeBegun, VoterChangeAttemptOutcome::Refused)
    }

    /// Asks this member's driver to begin the voter change, and returns its response; `None` if the driver has stopped.
    async fn begin_voter_change(&self, voters: BTreeSet<NodeId>, based_on: LogIndex) -> Option<VoterChangeResponse> {
        match self.driver().set_voters(voters, based_on).await {
            Ok(_) => Some(None),
            Err(MembershipChangeError::Refused(refusal)) => Some(Some(refusal)),
            Err(MembershipChangeError::Stopped) => None,
        }
    }
}

/// The leader's response to a voter change: the reason for a refusal, or `None` if it accepted the change.
type VoterChangeResponse = Option<MembershipChangeRefusal>;

enum VoterChangeAttemptOutcome {
    NoLeader,
    MaybeBegun,
    Refused(MembershipChangeRefusal),
}

/// How long a leader may take to say whether it has begun a voter change.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait before repeating a request for a voter change. A new configuration ends the wait early.
const PAUSE: Duration = Duration::from_millis(100);
