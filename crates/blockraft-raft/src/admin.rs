//! Requests of operators: peer health, the end of the log, learners and leadership transfer.

use core::fmt;
use std::sync::Arc;

use blockraft_types::{LogIndex, NodeId, Position, Term};
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::error::{Error, ErrorKind, unavailable};
use crate::health::PeerHealth;
use crate::message::Message;
use crate::node::RaftNode;
use crate::running::{RETRY_PAUSE, Running};
use crate::shared::Phase;

impl<A: App> RaftNode<A> {
    /// The health and lag of the other members, ordered by id. Works on every member, and needs no quorum.
    ///
    /// Members report twice a second. The list is empty before this member has a group, and after it has stopped.
    #[must_use]
    #[doc(alias = "metrics", alias = "replication", alias = "last_contact")]
    pub fn peers(&self) -> Vec<PeerHealth> {
        self.if_running().map(|running| running.peers()).unwrap_or_default()
    }

    /// The voter that reports this member as removed, usually after a [forced recovery](crate::Builder::force_recovery).
    ///
    /// While there is one, this member takes no part in consensus, and commands and linearizable reads fail with
    /// [`ErrorKind::Unavailable`]. The member keeps its data, and resumes 30 seconds after the last report.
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
    /// [`ErrorKind::Unsupported`] for a program below the [group version](Self::group_version). After
    /// [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    #[doc(alias = "add_nonvoter", alias = "add_non_voting", alias = "observer")]
    pub async fn add_learner(&self, id: NodeId, address: impl fmt::Display) -> Result<(), Error> {
        let address = address.to_string().trim().parse().map_err(|error| ErrorKind::Invalid.saying(error))?;
        self.until_stopped(self.in_time(self.caught_up()).await?.add_learner(id, address)).await
    }

    /// Makes the voter `id` the leader, and returns once it leads. Works on every member.
    ///
    /// The transfer starts when `id` is connected and has caught up. Commands wait during the transfer.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] unless `id` is a voter, and [`ErrorKind::Unsupported`] if the leader runs blockraft 0.3.0.
    /// After [`ErrorKind::Unavailable`] the transfer may still happen.
    #[doc(alias = "transfer_leader", alias = "leadership_transfer", alias = "move_leader")]
    pub async fn transfer_leadership(&self, id: NodeId) -> Result<(), Error> {
        let deadline = Instant::now() + self.shared().request_timeout;
        self.until_stopped(self.in_time(self.caught_up()).await?.transfer_leadership(id, deadline)).await
    }

    pub(crate) fn if_running(&self) -> Option<Arc<Running<A>>> {
        if let Phase::Running(running) = &*self.shared().phase.borrow() { Some(Arc::clone(running)) } else { None }
    }
}

impl<A: App> Running<A> {
    /// Starts a transfer if this member leads in `term`, so that a late request doesn't depose a later leader.
    pub(crate) fn hand_over(&self, term: Term, to: NodeId) {
        if self.role().term == term {
            let _stop_is_reported_elsewhere = self.driver.transfer_leadership(to);
        }
    }

    async fn transfer_leadership(&self, to: NodeId, deadline: Instant) -> Result<(), Error> {
        let (goal, mut next_attempt) = (self.driver.applied_index(), Instant::now());
        while self.role().leader != Some(to) {
            if !self.membership().is_voter(to) {
                let text = format!("member {to} isn't a voter: choose a voter, or call `add_member` first");
                return Err(ErrorKind::Invalid.saying(text));
            }
            match self.ready_to_transfer(to, goal) {
                ready if deadline <= Instant::now() => {
                    let text =
                        format!("member {to} didn't take over in time: check its connections, and repeat the call");
                    return ready.and(Err(ErrorKind::Unavailable.saying(text)));
                }
                Ok((leader, term)) if next_attempt <= Instant::now() => {
                    next_attempt = Instant::now() + self.request_timeout / ATTEMPTS_MAX;
                    if leader == self.driver.node() {
                        self.hand_over(term, to);
                    } else {
                        Message::HandOver { term, to }.send(leader, self.transport.as_ref());
                    }
                }
                Ok(_) | Err(_) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// The leader and its term, unless an attempt would be in vain.
    fn ready_to_transfer(&self, to: NodeId, goal: LogIndex) -> Result<(NodeId, Term), Error> {
        let (role, peers) = (self.role(), self.peers());
        let leader = role.leader.ok_or_else(unavailable)?;
        let not_yet = |what: &str| {
            ErrorKind::Unavailable.saying(format_args!("member {to} {what}: wait, or choose another voter"))
        };
        match peers.iter().find(|peer| peer.id == to) {
            Some(peer) if !peer.connected => Err(not_yet(&peer.unreachable_phrase())),
            Some(peer) if peer.match_index.or(peer.last_applied).is_some_and(|index| index < goal) => {
                Err(not_yet("hasn't caught up"))
            }
            _ if peers.iter().any(|peer| peer.id == leader && peer.connected && peer.app_version.is_none()) => {
                Err(ErrorKind::Unsupported.saying(format_args!(
                    "the leader, member {leader}, runs a blockraft release without leadership transfer: upgrade it"
                )))
            }
            _ => Ok((leader, role.term)),
        }
    }
}

/// Each failed attempt holds up all commands for an election timeout.
const ATTEMPTS_MAX: u32 = 4;
