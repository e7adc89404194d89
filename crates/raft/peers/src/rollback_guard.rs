//! Exchanges high-water marks (the latest term, vote and log index seen from a node) with each peer, before any
//! consensus message.
//!
//! The [check](blockraft_driver::rollback_check) decides whether a node was rolled back, and the
//! [marks](blockraft_driver::high_water) record each peer's progress. This module sends the requests and responses, and
//! holds back consensus messages until the peer has responded. Holding back a message, in either direction, repeats the
//! request, so a lost request or response does no harm.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_driver::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_driver::rollback_check::{RollbackCheck, RolledBack};
use blockraft_driver::{Outbox, SendOutcome, TransportOutbox};
use blockraft_log::LogState;
use blockraft_transport::{Incoming, Peer, Transport};
use blockraft_types::frames::node::{self, HighWaterQuery, HighWaterReply, NodeMessage};
use blockraft_types::frames::raft::{self, RaftMessage};
use blockraft_types::frames::{FrameKind, frame};
use blockraft_types::message::{ElectionPhase, RequestVote, RequestVoteReply};
use blockraft_types::{GroupId, Membership, Message, NodeId, RemoteRequestId};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use crate::clone_detector::ClonedMemberDetector;
use crate::forwarded_bodies::ForwardedBodies;
use crate::parts::{MessagePartKind, MultipartMessageTransfers, PART_BYTES};
use crate::removal_fence::RemovalFence;

/// Detects a rollback of this node's disk by asking the other members for the latest term, vote and log index that they
/// have seen from it (its high-water mark). Also responds to their requests.
#[derive(Debug)]
pub struct RollbackGuard {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) own: Peer,
    pub(crate) group: GroupId,
    pub(crate) parts: MultipartMessageTransfers,
    /// Tracks forwarded batches, so that their bodies needn't be sent back to the forwarding member. If `None`, every
    /// entry is sent with its body.
    pub(crate) forwarded: Option<Arc<ForwardedBodies>>,
    pub(crate) fence: Arc<RemovalFence>,
    check: Mutex<RollbackCheck>,
    marks: Mutex<HighWaterMarks>,
    starts: Arc<ClonedMemberDetector>,
}

impl RollbackGuard {
    /// Creates the guard for a node that starts with `log`. `marks` are the other members' high-water marks, as saved
    /// by its last run.
    ///
    /// `active_membership` is the newest configuration in the log, or else the applied one.
    #[must_use]
    pub fn new(
        own: Peer,
        group: GroupId,
        transport: Arc<dyn Transport>,
        log: &LogState,
        active_membership: &Membership,
        marks: HighWaterMarks,
    ) -> Self {
        let others = active_membership.members().map(|(node, _)| node).filter(|node| *node != own.node).collect();
        let check = Mutex::new(RollbackCheck::new(own.node, HighWaterMark::of_log(log), others));
        let parts = MultipartMessageTransfers::new(Arc::clone(&transport), group);
        let fence = Arc::new(RemovalFence::new(own.node, active_membership.clone(), &transport));
        let marks = Mutex::new(marks);
        Self { transport, own, group, parts, forwarded: None, fence, check, marks, starts: Arc::default() }
    }

    /// Makes the leader omit the body of a large forwarded batch when it replicates the entry to the member that
    /// forwarded it. All members of a group must make the same choice.
    #[must_use]
    pub fn with_omitted_bodies(mut self) -> Self {
        self.forwarded = Some(Arc::default());
        self
    }

    /// Asks the other members for their high-water marks of this node, waits at most `timeout` for the responses, and
    /// then lets the node take part in consensus.
    ///
    /// Returns the peers that are connected by then. This call has consumed their connection events, so the caller
    /// won't receive them.
    ///
    /// # Errors
    /// A response shows that this node's data was rolled back, so it must not take part in consensus.
    pub async fn ask_all(&self, timeout: Duration) -> Result<BTreeSet<NodeId>, RolledBack> {
        let mut connected = BTreeSet::new();
        let deadline = Instant::now() + timeout;
        let mut next_question = Instant::now();
        while !self.check().is_complete() {
            tokio::select! {
                biased;
                // Check the deadline first, so that a steady stream of incoming messages can't keep the loop from
                // timing out.
                () = sleep_until(deadline) => break,
                incoming = self.transport.receive() => match incoming {
                    Some(Incoming::Connected(peer)) => {
                        connected.insert(peer.node);
                        self.ask(peer.node);
                    }
                    Some(Incoming::Disconnected(peer)) => drop(connected.remove(&peer)),
                    Some(Incoming::Message { from, frame }) => self.hear(from, frame)?,
                    None => break,
                },
                () = sleep_until(next_question) => {
                    let awaited: Vec<NodeId> = self.check().awaited().collect();
                    awaited.into_iter().for_each(|node| self.ask(node));
                    next_question = Instant::now() + QUESTION_INTERVAL;
                }
            }
        }
        self.check().take_part();
        Ok(connected)
    }

    fn hear(&self, from: Peer, frame: Bytes) -> Result<(), RolledBack> {
        if !matches!(frame::kind(&frame), Ok(FrameKind::Node)) {
            return Ok(());
        }
        match node::decode(frame) {
            Ok(NodeMessage::Recall(question)) if question.group == self.group => self.serve(from, question.ticket),
            Ok(NodeMessage::RecallReply(reply)) => return self.on_response(from, reply),
            Ok(_) => {}
            Err(error) => debug!(peer = from.node.0, error = &error as &dyn std::error::Error, "refused_frame"),
        }
        Ok(())
    }

    /// Asks `peer` for its high-water mark of this node. Without a connection the request is dropped; connecting
    /// repeats it.
    fn ask(&self, peer: NodeId) {
        self.send(peer, &NodeMessage::Recall(HighWaterQuery { group: self.group, ticket: self.ticket() }));
    }

    /// Whether consensus messages may pass between this node and `peer`: the peer has responded to the rollback check,
    /// and this node isn't fenced. Repeats the request if the peer's response is still missing.
    pub(crate) fn may_talk(&self, peer: NodeId) -> bool {
        let has_responded = self.check().has_responded(peer);
        if !has_responded {
            self.ask(peer);
        }
        has_responded && !self.fence.is_up()
    }

    /// Handles a peer's response to this process's high-water mark request. Ignores responses to other requests.
    ///
    /// # Errors
    /// The response shows that this node's data was rolled back, so it must no longer take part in consensus.
    pub(crate) fn on_response(&self, by: Peer, reply: HighWaterReply) -> Result<(), RolledBack> {
        if reply.group != self.group || reply.ticket != self.ticket() {
            return Ok(());
        }
        let HighWaterReply { term, voted_for, index, .. } = reply;
        self.check().respond(by.node, HighWaterMark { term, voted_for, index })
    }

    /// Responds to a peer's request with the high-water mark that this node has recorded for that peer.
    pub(crate) fn serve(&self, from: Peer, ticket: RemoteRequestId) {
        let HighWaterMark { term, voted_for, index } = self.marks.lock().recall(from);
        self.starts.asked(from);
        // The reply needs no retry here: if it is lost, the peer repeats its request.
        self.send(
            from.node,
            &NodeMessage::RecallReply(HighWaterReply { group: self.group, ticket, term, voted_for, index }),
        );
    }

    /// Updates the peer's high-water mark, to detect a later rollback of its disk.
    pub(crate) fn heard(&self, from: Peer, message: &Message, members: &Membership) {
        let mut marks = self.marks.lock();
        let before = marks.recall(from);
        marks.heard(self.own.node, from, message, members);
        if members.incarnation(from.node) == Some(from.incarnation) && !is_pre_vote(message) {
            self.starts.heard(from);
            if marks.recall(from) != before {
                self.starts.advanced(from);
            }
        }
    }

    /// High-water marks of the other members.
    #[must_use]
    pub fn marks(&self) -> HighWaterMarks {
        self.marks.lock().clone()
    }

    /// The detector of cloned members, which records the processes of other members that have taken part in consensus.
    #[must_use]
    pub fn starts(&self) -> Arc<ClonedMemberDetector> {
        Arc::clone(&self.starts)
    }

    /// The fence that keeps this node out of consensus once it was reported as removed.
    #[must_use]
    pub const fn removal_fence(&self) -> &Arc<RemovalFence> {
        &self.fence
    }

    fn check(&self) -> MutexGuard<'_, RollbackCheck> {
        self.check.lock()
    }

    fn send(&self, to: NodeId, message: &NodeMessage) {
        let _not_connected = node::encode(message).map(|frame| self.transport.send(to, frame));
    }

    const fn ticket(&self) -> RemoteRequestId {
        // Use counter 0, which is reserved for the high-water mark request, so that this id can't collide with that of
        // another request: those count from 1.
        RemoteRequestId { incarnation: self.own.incarnation, boot: self.own.boot, counter: 0 }
    }
}

/// Whether `message` is a pre-vote request or its response. The clone detector ignores these: they make no durable
/// promise, and a node that runs on an old copy of its data directory may send both while it still awaits the only peer
/// that could reveal the rollback.
const fn is_pre_vote(message: &Message) -> bool {
    matches!(
        message,
        Message::RequestVote(RequestVote { ballot: ElectionPhase::PreVote, .. })
            | Message::RequestVoteReply(RequestVoteReply { ballot: ElectionPhase::PreVote, .. })
    )
}

/// Sends consensus messages only to peers that have responded to the rollback check.
#[derive(Debug)]
pub struct RollbackGuardedOutbox {
    rollback_guard: Arc<RollbackGuard>,
    outbox: TransportOutbox,
}

impl RollbackGuardedOutbox {
    /// Creates an outbox that sends over the transport of `rollback_guard`.
    #[must_use]
    pub fn new(rollback_guard: Arc<RollbackGuard>) -> Self {
        Self { outbox: TransportOutbox::new(Arc::clone(&rollback_guard.transport)), rollback_guard }
    }
}

impl Outbox for RollbackGuardedOutbox {
    fn send(&self, to: NodeId, group: GroupId, message: Message, bodies: Vec<Bytes>) -> SendOutcome {
        if !self.rollback_guard.may_talk(to) {
            return SendOutcome::Dropped;
        }
        let mut whole = RaftMessage { group, message, bodies };
        if let Some(forwarded) = &self.rollback_guard.forwarded {
            forwarded.omit(to, &mut whole);
        }
        // Send a message with large bodies, which is always an append, in parts. If it is too large to encode as one
        // frame, fall through to the inner outbox, which shortens it.
        if PART_BYTES < whole.bodies.iter().map(Bytes::len).sum()
            && let Ok(frame) = raft::encode_frame(core::slice::from_ref(&whole))
        {
            let sent = self.rollback_guard.parts.send(to, MessagePartKind::Append, whole.message.term(), frame);
            return sent.map_or(SendOutcome::Dropped, |()| SendOutcome::Queued);
        }
        self.outbox.send(to, group, whole.message, whole.bodies)
    }

    fn body_bytes_max(&self) -> u32 {
        self.outbox.body_bytes_max()
    }
}

/// The interval at which a high-water mark request is repeated until it gets a response, since messages may be lost.
const QUESTION_INTERVAL: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests;
