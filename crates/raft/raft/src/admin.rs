//! Operator requests: peer health, the end of the log, learners and leadership transfer.

use core::fmt;
use std::sync::Arc;

use blockraft_peers::LeaderTransferPolicy;
use blockraft_types::{LogIndex, NodeId, Position, Term};
use tokio::time::Instant;

use crate::app::App;
use crate::error::{Error, ErrorKind, unavailable};
use crate::health::PeerHealth;
use crate::message::Message;
use crate::node::RaftNode;
use crate::running_member::RunningMember;
use crate::shared::MemberPhase;

impl<A: App> RaftNode<A> {
    /// The health and lag of the other members, ordered by id. Works on every member, and needs no quorum.
    ///
    /// Members report twice a second. The list is empty before this member has a group, and after it has stopped.
    #[must_use]
    #[doc(alias = "metrics", alias = "replication", alias = "last_contact")]
    pub fn peers(&self) -> Vec<PeerHealth> {
        self.if_running().map(|running| running.peers()).unwrap_or_default()
    }

    /// The voter that has reported this member as removed, usually after a [forced recovery](crate::Builder::force_recovery).
    ///
    /// Such a member is *fenced*: it takes no part in consensus, and commands and linearizable reads fail with
    /// [`ErrorKind::Unavailable`]. It keeps its data, and stays fenced across restarts, until it starts with
    /// [`lift_fence`](crate::Builder::lift_fence).
    #[must_use]
    #[doc(alias = "fenced")]
    pub fn superseded_by(&self) -> Option<NodeId> {
        self.shared().superseded_by()
    }

    /// The term and index of the last entry in this member's log, committed or not, or else in its snapshot.
    ///
    /// The member with the greatest position is the best survivor for a
    /// [forced recovery](crate::Builder::force_recovery). Unlike the commit index, the position outlasts a restart. The
    /// call needs no quorum, and may lag by a tick. The result is `None` before this member has a group, and after it
    /// has stopped.
    #[must_use]
    #[doc(alias = "last_log_id", alias = "last_log_index", alias = "LastIndex")]
    pub fn last_entry(&self) -> Option<Position> {
        self.if_running().map(|running| running.driver.status().last())
    }

    /// Adds a member that serves reads and forwards commands, but doesn't vote or count towards the quorum.
    ///
    /// Start the member as for [`add_member`](Self::add_member), which also promotes a learner. The call doesn't wait
    /// for the learner to catch up: [`peers`](Self::peers) shows its lag. For an existing learner, it records the address.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for a voter, which needs [`demote_member`](Self::demote_member), and
    /// [`ErrorKind::Unsupported`] if the learner's version is below the [group version](Self::group_version). After
    /// [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    #[doc(alias = "add_nonvoter", alias = "add_non_voting", alias = "observer")]
    pub async fn add_learner(&self, id: NodeId, address: impl fmt::Display) -> Result<(), Error> {
        let address = address.to_string().trim().parse().map_err(|error| ErrorKind::Invalid.saying(error))?;
        self.until_stopped(self.with_fresh_membership().await?.add_learner(id, address)).await
    }

    /// Makes the voter `id` the leader, and returns once it leads. Works on every member.
    ///
    /// The transfer starts when `id` is connected and has applied the earlier commands. Commands wait during the
    /// transfer. A transfer to a member whose log is full is refused.
    ///
    /// The choice overrides [priorities](crate::Builder::leader_priority) until the term of `id` ends: when it stops,
    /// fails, can't keep up, or is replaced by another transfer. That also holds if `id` leads already, once it has
    /// learned of the call, which takes up to half a second.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] unless `id` is a voter. After [`ErrorKind::Unavailable`] the transfer may still happen.
    #[doc(alias = "transfer_leader", alias = "leadership_transfer", alias = "move_leader")]
    pub async fn transfer_leadership(&self, id: NodeId) -> Result<(), Error> {
        let deadline = Instant::now() + self.shared().request_timeout;
        let running = self.with_fresh_membership().await?;
        let plan = LeaderTransfer { running: &running, to: id, goal: running.committed() };
        self.until_stopped(running.requests.transfer_leadership(&plan, deadline)).await.map(drop)
    }

    /// Waits until this member's view of the membership is up to date. Doesn't wait for the state machine, which must
    /// not block an operator's request.
    pub(crate) async fn with_fresh_membership(&self) -> Result<Arc<RunningMember<A>>, Error> {
        self.in_time(async {
            let running = self.shared().running().await?;
            running.refresh_membership().await;
            Ok(running)
        })
        .await
    }

    pub(crate) fn if_running(&self) -> Option<Arc<RunningMember<A>>> {
        if let MemberPhase::Running(running) = &*self.shared().phase.borrow() {
            Some(Arc::clone(running))
        } else {
            None
        }
    }
}

/// A leadership transfer to the voter `to`, which must first have caught up to the log index `goal`.
struct LeaderTransfer<'a, A: App> {
    running: &'a RunningMember<A>,
    to: NodeId,
    goal: LogIndex,
}

impl<A: App> LeaderTransfer<'_, A> {
    /// Whether `peer` hasn't caught up to `goal`. Every member can check the peer's applied index, but only the leader
    /// can also check its log.
    fn is_behind(&self, peer: &PeerHealth) -> bool {
        if peer.last_applied.is_some_and(|applied| applied < self.goal) {
            return true;
        }
        // The last argument is how long the peer may have been silent. `u32::MAX` disables that check, which
        // `PeerHealth::connected` already covers.
        peer.match_index.is_some()
            && self.running.driver.status().core.check_successor(peer.id, self.goal, u32::MAX).is_err()
    }
}

impl<A: App> LeaderTransferPolicy for LeaderTransfer<'_, A> {
    type Error = Error;

    const REPEATS: bool = true;

    fn target(&self) -> Result<NodeId, Error> {
        let to = self.to;
        let leader = self.running.role().leader;
        let peers = self.running.peers();
        if leader == Some(to) {
            return Ok(to);
        }
        if !self.running.membership().is_voter(to) {
            let text = format!("member {to} isn't a voter: choose a voter, or call `add_member` first");
            return Err(ErrorKind::Invalid.saying(text));
        }
        if leader.is_none() {
            return Err(unavailable());
        }
        let not_yet = |what: &str| {
            ErrorKind::Unavailable.saying(format_args!("member {to} {what}: wait, or choose another voter"))
        };
        match peers.iter().find(|peer| peer.id == to) {
            Some(peer) if !peer.connected => Err(not_yet(&peer.unreachable_phrase())),
            Some(peer) if self.is_behind(peer) => Err(not_yet("hasn't caught up")),
            None if self.running.driver.applied_index() < self.goal => Err(not_yet("hasn't caught up")),
            _ if self.running.driver.is_unfit_to_lead(to) => Err(not_yet(UNFIT)),
            _ => Ok(to),
        }
    }

    fn is_temporary(error: &Error) -> bool {
        error.kind() != ErrorKind::Invalid
    }

    fn not_elected(to: NodeId) -> Error {
        let text = format!(
            "member {to} didn't take over in time: check its connections and its warnings, and repeat the call"
        );
        ErrorKind::Unavailable.saying(text)
    }

    fn send(&self, leader: NodeId, term: Term, to: NodeId) {
        Message::HandOver { term, to }.send(leader, self.running.transport.as_ref());
    }
}

const UNFIT: &str = "applies commands late, or has a full log";
