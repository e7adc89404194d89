//! Dispatches incoming traffic on the control lane: connection events, consensus messages, requests and responses.

use std::sync::Arc;

use blockraft_driver::{AppendGate, StateMachine};
use blockraft_transport::{Incoming, Peer};
use blockraft_types::frames::node::{
    self, ChangeMembersResult, ForwardResult, NodeMessage, ReadIndexResult, ReadRequesterState,
};
use blockraft_types::frames::{FrameKind, frame, raft};
use blockraft_types::{Message, NodeId};
use bytes::Bytes;
use tracing::{debug, info, warn};

use crate::conditions;
use crate::parts::{self, MessagePartOutcome};
use crate::requests::PeerRequests;
use crate::serving::IncomingPeerWork;

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    /// Handles an event or frame from the transport, without waiting, and returns the work that is left for the caller.
    ///
    /// `before_raft` is called with each consensus message and its entry bodies, just before the driver receives them.
    #[must_use]
    pub fn take(
        &self,
        incoming: Incoming,
        before_raft: impl Fn(NodeId, &Message, &[Bytes]),
    ) -> Option<IncomingPeerWork> {
        match incoming {
            Incoming::Connected(peer) => {
                info!(peer = peer.node.0, incarnation = %peer.incarnation, "peer_connected");
                let _ = self.shared.driver.peer_connected(peer.node);
                self.shared.rollback_guard.may_talk(peer.node);
            }
            Incoming::Disconnected(peer) => {
                info!(peer = peer.0, "peer_disconnected");
                let _ = self.shared.driver.peer_disconnected(peer);
                self.shared.rollback_guard.parts.disconnected(peer);
                self.give_up_on(peer);
            }
            Incoming::Message { from, frame } if self.knows_otherwise(from) => {
                warn!(peer = from.node.0, incarnation = %from.incarnation, bytes = frame.len(), "refused_incarnation");
            }
            Incoming::Message { from, frame } => return self.message(from, self.reassemble(from, frame)?, before_raft),
        }
        None
    }

    /// Whether the membership records a different incarnation for the peer's id. If so, the peer's data directory was
    /// wiped or copied, and may lack the votes and entries that this member id has acknowledged. Transports refuse such
    /// a peer when connecting; this check covers any transport.
    fn knows_otherwise(&self, peer: Peer) -> bool {
        let known = self.shared.memberships.borrow().membership.incarnation(peer.node);
        known.is_some_and(|known| known != peer.incarnation)
    }

    /// Fails all requests to a disconnected peer: no response will come, so their outcome is unknown.
    fn give_up_on(&self, peer: NodeId) {
        self.shared.forwards.settle_where(|(_, asked)| *asked == peer, &ForwardResult::Unknown);
        self.shared.read_indexes.settle_where(|(_, asked)| *asked == peer, &ReadIndexResult::NoQuorum);
        self.shared.changes.settle_where(|(_, asked)| *asked == peer, &ChangeMembersResult::Unknown);
    }

    /// Returns an unsplit frame unchanged. For a frame that was split into parts, returns the reassembled frame once
    /// the last part has arrived. A peer's health report is passed to the driver instead of being returned.
    fn reassemble(&self, from: Peer, bytes: Bytes) -> Option<Bytes> {
        let Some(part) = bytes.strip_prefix(parts::MAGIC) else { return Some(bytes) };
        if let Some(condition) = conditions::decode(self.shared.group, &bytes) {
            self.shared.driver.take_condition(from, condition);
            return None;
        }
        let guard = &self.shared.rollback_guard;
        let Some(MessagePartOutcome { progress, frame }) = guard.parts.receive(from.node, part) else {
            debug!(peer = from.node.0, "ignored_part");
            return None;
        };
        if let Some((term, transit)) = progress.filter(|_| guard.may_talk(from.node)) {
            self.shared.driver.in_transit(from, term, transit);
        }
        frame
    }

    fn message(
        &self,
        from: Peer,
        bytes: Bytes,
        before_raft: impl Fn(NodeId, &Message, &[Bytes]),
    ) -> Option<IncomingPeerWork> {
        let node = from.node;
        let read = match frame::kind(&bytes) {
            Ok(FrameKind::Raft) => self.raft(from, bytes, before_raft).map(|()| None),
            Ok(FrameKind::Node) => {
                node::decode_with_state(bytes).map(|(message, state)| self.node_message(from, message, state))
            }
            Ok(FrameKind::Exchange) => Ok(Some(IncomingPeerWork::Other { from, frame: bytes })),
            Ok(kind @ (FrameKind::ClientRequest | FrameKind::ClientResponse)) => {
                warn!(peer = node.0, %kind, "refused_frame");
                Ok(None)
            }
            Err(error) => Err(error),
        };
        read.unwrap_or_else(|error| {
            warn!(peer = node.0, error = &error as &dyn std::error::Error, "refused_frame");
            None
        })
    }

    fn raft(
        &self,
        from: Peer,
        bytes: Bytes,
        before_raft: impl Fn(NodeId, &Message, &[Bytes]),
    ) -> Result<(), frame::DecodeError> {
        for mut message in raft::decode(bytes)? {
            if message.group == self.shared.group {
                if let Some(forwarded) = &self.shared.rollback_guard.forwarded {
                    forwarded.fill_in(&mut message);
                }
                self.shared.rollback_guard.heard(from, &message.message, &self.shared.memberships.borrow().membership);
                if self.shared.rollback_guard.may_talk(from.node) {
                    before_raft(from.node, &message.message, &message.bodies);
                    self.shared.driver.receive_from(from, message.message, message.bodies);
                }
            } else {
                debug!(peer = from.node.0, group = message.group.0, "message_of_unknown_group");
            }
        }
        Ok(())
    }

    fn node_message(
        &self,
        from: Peer,
        message: NodeMessage,
        state: Option<ReadRequesterState>,
    ) -> Option<IncomingPeerWork> {
        match message {
            NodeMessage::Forward(forward) if forward.group == self.shared.group => {
                return self.serve_forward(from.node, forward);
            }
            NodeMessage::ReadIndex(question) if question.group == self.shared.group => {
                // The follower's state in a read index request counts like a heartbeat response. So ignore that state
                // if the rollback guard currently blocks consensus messages from this follower.
                let state = state.filter(|_| self.shared.rollback_guard.may_talk(from.node));
                return self.serve_read_index(from.node, question, state);
            }
            NodeMessage::ChangeMembers(question) if question.group == self.shared.group => {
                return self.serve_change(from.node, question);
            }
            NodeMessage::Recall(question) if question.group == self.shared.group => {
                self.shared.rollback_guard.serve(from, question.ticket);
            }
            NodeMessage::RecallReply(reply) => {
                if let Err(behind) = self.shared.rollback_guard.on_response(from, reply) {
                    self.shared.driver.fail_member(Arc::new(behind));
                }
            }
            NodeMessage::ChangeMembersReply(reply) if self.asked(reply.ticket) => {
                self.shared.changes.settle(&(reply.ticket.counter, from.node), reply.result);
            }
            NodeMessage::ForwardReply(reply) if self.asked(reply.ticket) => {
                self.shared.forwards.settle(&(reply.ticket.counter, from.node), reply.result);
            }
            NodeMessage::ReadIndexReply(reply) if self.asked(reply.ticket) => {
                self.shared.read_indexes.settle(&(reply.ticket.counter, from.node), reply.result);
            }
            NodeMessage::Forward(_)
            | NodeMessage::ReadIndex(_)
            | NodeMessage::ForwardReply(_)
            | NodeMessage::ReadIndexReply(_)
            | NodeMessage::ChangeMembers(_)
            | NodeMessage::ChangeMembersReply(_)
            | NodeMessage::Recall(_) => debug!(peer = from.node.0, "node_message_not_for_us"),
        }
        None
    }
}
