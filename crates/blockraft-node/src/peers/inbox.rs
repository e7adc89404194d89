//! Dispatches messages and bulk transfers from peers.
//!
//! One task reads the control lane and never waits for anything else. Several tasks read the bulk lane and check the
//! blocks. Members trust each other's hashes: the sender has hashed the bytes after taking their checksum, and the
//! receiver refuses bytes with another checksum. Blocks without a checksum, sent by the first release, are hashed. If
//! the block store keeps no checksums, all blocks are hashed.

use std::sync::Arc;

use blockraft_blocks::VouchedBlock;
use blockraft_driver::InForce;
use blockraft_exchange::Input;
use blockraft_exchange::message::BulkHeader;
use blockraft_member::decoded::DecodedBodies;
use blockraft_member::snapshot::received_chunk;
use blockraft_transport::{Bulk, Incoming, Peer, Transport};
use blockraft_types::{BodyDigest, EntryKind, GroupId, Message, NodeId};
use blockraft_wire::node::{self, AskerState, ChangeMembersResult, ForwardResult, NodeMessage, ReadIndexResult};
use blockraft_wire::{Kind, frame, raft};
use bytes::Bytes;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tracing::{debug, info, warn};

use crate::driver::NodeDriver;
use crate::peers::requests::Requests;
use crate::peers::rollback_guard::RollbackGuard;
use crate::plane::exchange_frame::{self, Delivery, Packed, Transfer, VOUCHED_ENTRIES_SINCE};
use crate::plane::group_gate::Inputs;
use crate::waiting::Waiting;
use crate::write::verifier::Verifier;

/// Dispatches messages and bulk transfers from peers.
#[derive(Clone, Debug)]
pub(crate) struct Inbox {
    pub(crate) group: GroupId,
    pub(crate) driver: NodeDriver,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) waiting: Arc<Waiting>,
    pub(crate) requests: Requests,
    pub(crate) memberships: watch::Receiver<InForce>,
    pub(crate) rollback_guard: Arc<RollbackGuard>,
    pub(crate) decoded: Arc<DecodedBodies>,
    pub(crate) verifier: Verifier,
    /// Whether the block store keeps checksums, and so takes blocks hashed by a peer.
    pub(crate) keeps_checksums: bool,
    /// The bytes that each input of a group counts at least. The loop's queue takes a group for one message, so its limit
    /// for bytes has to bound the number of inputs.
    pub(crate) input_bytes_min: usize,
}

impl Inbox {
    /// Reads the control lane until the transport is closed.
    pub(crate) async fn run(self) {
        while let Some(incoming) = self.transport.receive().await {
            match incoming {
                Incoming::Connected(peer) => {
                    info!(peer = peer.node.0, incarnation = %peer.incarnation, "peer_connected");
                    let _ = self.driver.peer_connected(peer.node);
                    self.rollback_guard.may_talk(peer.node);
                }
                Incoming::Disconnected(peer) => {
                    info!(peer = peer.0, "peer_disconnected");
                    let _ = self.driver.peer_disconnected(peer);
                    self.give_up_on(peer);
                }
                Incoming::Message { from, frame } if self.knows_otherwise(from) => {
                    warn!(peer = from.node.0, incarnation = %from.incarnation, bytes = frame.len(), "refused_incarnation");
                }
                Incoming::Message { from, frame } => self.message(from, frame),
            }
        }
    }

    /// Reads the bulk lane until the transport is closed. Several may run at once.
    pub(crate) async fn run_bulk(self) {
        while let Some((from, bulk)) = self.transport.receive_bulk().await {
            self.payload(from, bulk).await;
        }
    }

    /// Whether the peer's id belongs to another data directory. The peer's own directory was then wiped or copied, and
    /// lacks the promises of the other. Transports refuse such a peer when connecting; this check covers any transport.
    fn knows_otherwise(&self, peer: Peer) -> bool {
        let known = self.memberships.borrow().membership.incarnation(peer.node);
        known.is_some_and(|known| known != peer.incarnation)
    }

    /// Settles all requests to a disconnected peer: no answer will come, and the outcome is open.
    fn give_up_on(&self, peer: NodeId) {
        self.waiting.forwards.settle_where(|(_, asked)| *asked == peer, &ForwardResult::Unknown);
        self.waiting.read_indexes.settle_where(|(_, asked)| *asked == peer, &ReadIndexResult::NoQuorum);
        self.waiting.changes.settle_where(|(_, asked)| *asked == peer, &ChangeMembersResult::Unknown);
    }

    fn message(&self, from: Peer, bytes: Bytes) {
        let node = from.node;
        let read = match frame::kind(&bytes) {
            Ok(Kind::Raft) => self.raft(from, bytes),
            Ok(Kind::Node) => {
                node::decode_with_state(bytes).map(|(message, state)| self.node_message(from, message, state))
            }
            Ok(Kind::Exchange) => self.exchange(node, bytes),
            Ok(kind @ (Kind::ClientRequest | Kind::ClientResponse)) => {
                warn!(peer = node.0, %kind, "refused_frame");
                return;
            }
            Err(error) => Err(error),
        };
        if let Err(error) = read {
            warn!(peer = node.0, error = &error as &dyn std::error::Error, "refused_frame");
        }
    }

    /// Hands messages to the data plane, which asks again for what was dropped.
    fn exchange(&self, from: NodeId, bytes: Bytes) -> Result<(), frame::DecodeError> {
        let frame_bytes = bytes.len();
        let messages = exchange_frame::decode_messages(bytes)?;
        let bytes = frame_bytes.max(self.input_bytes_min.saturating_mul(messages.len()));
        let inputs = Inputs::each(messages, move |message| Input::Message { from, message });
        let _lost_as_by_a_network = self.driver.gate_message(inputs, bytes);
        Ok(())
    }

    /// Hands a payload to the data plane. Waits for room, so that no further transfer is read meanwhile.
    async fn arrived(&self, from: NodeId, header: BulkHeader, payload: VouchedBlock) {
        let bytes = payload.bytes().len();
        let _ = self.driver.gate_payload(Input::Arrived { from, header, payload }.into(), bytes).await;
    }

    /// Decodes commands before the consensus loop gets them: the loop has heartbeats to send.
    fn decode_bodies(&self, from: NodeId, message: &Message, bodies: &[Bytes]) {
        let Message::AppendEntries(append) = message else { return };
        if append.term < self.driver.roles().borrow().term {
            // The core will refuse the message.
            return;
        }
        let trusts_hashes = self.keeps_checksums && VOUCHED_ENTRIES_SINCE <= self.transport.wire_version(from);
        for (head, body) in append.heads.iter().zip(bodies).filter(|(head, _)| head.kind == EntryKind::Command) {
            if trusts_hashes {
                self.decoded.receive(head, body);
            } else {
                self.decoded.decode(body);
            }
        }
    }

    fn raft(&self, from: Peer, bytes: Bytes) -> Result<(), frame::DecodeError> {
        for message in raft::decode(bytes)? {
            if message.group == self.group {
                self.rollback_guard.heard(from, &message.message, &self.memberships.borrow().membership);
                if self.rollback_guard.may_talk(from.node) {
                    self.decode_bodies(from.node, &message.message, &message.bodies);
                    self.driver.receive(from.node, message.message, message.bodies);
                }
            } else {
                debug!(peer = from.node.0, group = message.group.0, "message_of_unknown_group");
            }
        }
        Ok(())
    }

    fn node_message(&self, from: Peer, message: NodeMessage, state: Option<AskerState>) {
        match message {
            NodeMessage::Forward(forward) if forward.group == self.group => self.requests.serve_forward(from, forward),
            NodeMessage::ReadIndex(question) if question.group == self.group => {
                // The state counts as an answer to a heartbeat, and so obeys the guard of consensus messages.
                let state = state.filter(|_| self.rollback_guard.may_talk(from.node));
                self.requests.serve_read_index(from, question, state);
            }
            NodeMessage::ChangeMembers(question) if question.group == self.group => {
                self.requests.serve_change(from, question);
            }
            NodeMessage::Recall(question) if question.group == self.group => {
                self.rollback_guard.serve(from, question.ticket);
            }
            NodeMessage::RecallReply(reply) => {
                if let Err(behind) = self.rollback_guard.answered(from, reply) {
                    self.driver.fail_member(Arc::new(behind));
                }
            }
            NodeMessage::ChangeMembersReply(reply) if self.requests.asked(reply.ticket) => {
                self.waiting.changes.settle(&(reply.ticket.counter, from.node), reply.result);
            }
            NodeMessage::ForwardReply(reply) if self.requests.asked(reply.ticket) => {
                self.waiting.forwards.settle(&(reply.ticket.counter, from.node), reply.result);
            }
            NodeMessage::ReadIndexReply(reply) if self.requests.asked(reply.ticket) => {
                self.waiting.read_indexes.settle(&(reply.ticket.counter, from.node), reply.result);
            }
            NodeMessage::Forward(_)
            | NodeMessage::ReadIndex(_)
            | NodeMessage::ForwardReply(_)
            | NodeMessage::ReadIndexReply(_)
            | NodeMessage::ChangeMembers(_)
            | NodeMessage::ChangeMembersReply(_)
            | NodeMessage::Recall(_) => debug!(peer = from.node.0, "node_message_not_for_us"),
        }
    }

    /// Receives a chunk of snapshot rows, and checks its digest.
    async fn rows(&self, from: NodeId, header: BulkHeader, body: &Bytes) {
        let BulkHeader::Chunk { export, after, rest, digest } = header else { return };
        if BodyDigest::of(body) != digest {
            return warn!(peer = from.0, "refused_rows");
        }
        match received_chunk(after, rest, body) {
            Ok(chunk) => {
                let _ = self.driver.gate_payload(Input::ChunkArrived { from, export, chunk }.into(), body.len()).await;
            }
            Err(error) => warn!(peer = from.0, error = &error as &dyn std::error::Error, "refused_rows"),
        }
    }

    /// Receives small blocks of one transfer.
    async fn blocks(&self, from: Peer, delivery: Delivery, blocks: Vec<Packed>, mut body: Bytes) {
        let length: u64 = blocks.iter().map(|packed| u64::from(packed.length)).sum();
        if length != body.len() as u64 {
            return warn!(peer = from.node.0, said = length, bytes = body.len(), "refused_transfer");
        }
        let bytes = body.len().max(self.input_bytes_min.saturating_mul(blocks.len()));
        let mut arrived = Vec::with_capacity(blocks.len());
        let refuse = |packed: &Packed, error: &dyn core::error::Error| {
            warn!(peer = from.node.0, header = ?delivery.header(packed.ticket, packed.name), %error, "refused_payload");
        };
        // The lengths add up to that of the body, so no block exceeds the body.
        let mut bytes_of = |packed: &Packed| body.split_to(packed.length as usize);
        if self.keeps_checksums {
            for packed in &blocks {
                match VouchedBlock::receive(packed.name, bytes_of(packed), packed.checksum) {
                    Ok(payload) => arrived.push((packed.ticket, payload)),
                    Err(error) => refuse(packed, &error),
                }
            }
        } else {
            let said = blocks.iter().map(|packed| (packed.name, bytes_of(packed))).collect();
            // Without an answer the runtime is shutting down.
            let Some(verified) = self.verifier.verify(said).await else { return };
            for (packed, block) in blocks.iter().zip(verified) {
                match block {
                    Ok(block) => arrived.push((packed.ticket, block.into())),
                    Err(error) => refuse(packed, &error),
                }
            }
        }
        let inputs = Inputs::each(arrived, move |(ticket, payload)| {
            let header = delivery.header(ticket, *payload.multihash());
            Input::Arrived { from: from.node, header, payload }
        });
        let _ = self.driver.gate_payload(inputs, bytes).await;
    }

    async fn payload(&self, from: Peer, bulk: Bulk) {
        let (header, checksum) = match exchange_frame::decode_transfer(bulk.header) {
            Ok(Transfer::One(header, checksum)) => (header, checksum),
            Ok(Transfer::Blocks(delivery, blocks)) => return self.blocks(from, delivery, blocks, bulk.body).await,
            Err(error) => {
                warn!(peer = from.node.0, error = &error as &dyn std::error::Error, "refused_transfer");
                return;
            }
        };
        let Some(name) = header.name() else { return self.rows(from.node, header, &bulk.body).await };
        let body = bulk.body;
        let length = body.len();
        if let Some(checksum) = checksum.filter(|_| self.keeps_checksums) {
            let receive = move || VouchedBlock::receive(name, body, checksum);
            // Without an answer the runtime is shutting down.
            let received = if length < APART_BYTES_MIN {
                receive()
            } else {
                let Ok(received) = spawn_blocking(receive).await else { return };
                received
            };
            match received {
                Ok(payload) => self.arrived(from.node, header, payload).await,
                Err(error) => {
                    warn!(peer = from.node.0, %name, error = &error as &dyn std::error::Error, "refused_payload");
                }
            }
            return;
        }
        // Without an answer the runtime is shutting down.
        let Some(verified) = self.verifier.verify(vec![(name, body)]).await.and_then(|mut verified| verified.pop())
        else {
            return;
        };
        match verified {
            Ok(block) => self.arrived(from.node, header, VouchedBlock::from(block)).await,
            Err(error) => {
                warn!(peer = from.node.0, %name, error = &error as &dyn std::error::Error, "refused_payload");
            }
        }
    }
}

/// From this length on, a checksum takes some hundred microseconds, too long for a task with heartbeats.
const APART_BYTES_MIN: usize = 4 << 20;
