//! A real node's transport on the simulated network.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{OnceLock, Weak};

use async_trait::async_trait;
use blockraft_driver::high_water::HighWaterMark;
use blockraft_node::WIRE_VERSIONS;
use blockraft_node::internal::simulation::TaskId;
use blockraft_node_core::payloads::message::ExchangeMessage;
use blockraft_transport::bulk_inbox::BulkInbox;
use blockraft_transport::inbox::{FrameSender, Inbox};
use blockraft_transport::{
    Bulk, BulkError, Incoming, NetworkPathStatus, Peer, PeerAddress, PeerStatus, SendError, Transport,
};
use blockraft_types::NodeId;
use blockraft_types::frames::node::{self, NodeMessage};
use blockraft_types::frames::{FrameKind, frame};
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::block_disk::BlockDisk;
use crate::event_queue::Frame;
use crate::network::BULK_TIMEOUT_MICROS;
use crate::node_index::{index_of, node_at};
use crate::real::host::{Boot, Host};
use crate::real::{coverage, late_news};
use crate::replica_checks::check_receipt;

/// The run decides which nodes are connected, so addresses are ignored.
#[derive(Debug)]
pub(crate) struct Endpoint {
    boot: Boot,
    blocks: BlockDisk,
    round_trip: Duration,
    frames: Inbox,
    transfers: BulkInbox,
    connections: Mutex<BTreeMap<NodeId, FrameSender>>,
    host: Weak<OnceLock<Host>>,
    /// The high-water marks that the node must have, from its disk and from the messages that it has read.
    pub(crate) learnt: Mutex<BTreeMap<NodeId, HighWaterMark>>,
}

impl Endpoint {
    pub(super) fn new(boot: Boot, blocks: BlockDisk, round_trip: Duration, host: Weak<OnceLock<Host>>) -> Self {
        let frames = Inbox::new(INBOX_BYTES);
        let transfers = BulkInbox::new(INBOX_BYTES);
        Self {
            boot,
            blocks,
            round_trip,
            frames,
            transfers,
            connections: Mutex::default(),
            host,
            learnt: Mutex::default(),
        }
    }

    fn learn(&self, incoming: &Incoming) -> Option<()> {
        let Incoming::Message { from, frame } = incoming else { return None };
        let memberships = self.host.upgrade()?.get()?.node.memberships();
        let (members, mut learnt) = (&memberships.borrow().membership, self.learnt.lock());
        learnt.retain(|node, _| !members.is_removed(*node));
        members.incarnation(from.node).filter(|it| *it == from.incarnation)?;
        for message in Frame::Encoded(frame.clone()).raft_messages() {
            let shown = HighWaterMark::shown(from.node, &message, node_at(self.boot.node_index));
            learnt.entry(from.node).or_default().raise(shown);
        }
        Some(())
    }

    pub(crate) fn connect(&self, peer: Peer) {
        self.connections.lock().insert(peer.node, self.frames.open(peer));
    }

    pub(crate) fn disconnect(&self, node: NodeId) {
        self.connections.lock().remove(&node);
    }

    /// Queues an arriving frame or transfer; `None` if it is dropped.
    pub(super) fn deliver(&self, from: NodeId, frame: Frame) -> Option<()> {
        let connections = self.connections.lock();
        let connection = connections.get(&from)?;
        if let Frame::Transfer(bulk) = frame {
            let slot = self.transfers.budget(connection.peer()).admit(bulk.bytes()).now_or_never();
            return slot.map(|slot| slot.deliver(bulk));
        }
        let Frame::Encoded(bytes) = frame else { return None };
        connection.offer(bytes).ok()
    }
}

#[async_trait]
impl Transport for Endpoint {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        for message in exchange_messages(&frame) {
            self.boot.env(|env| check_receipt(env, self.boot.node_index, &self.blocks, &message));
        }
        if late_news::tasks_lead()
            && let Some(mark) = coverage::of_deposed_leader(&frame)
        {
            self.boot.env(|env| env.meet(mark));
        }
        if let Ok(NodeMessage::Forward(forward)) = node::decode(frame.clone()) {
            self.boot.env(|env| env.oracle.origins.carries(TaskId::current(), forward.commands));
        }
        self.boot.env(|env| env.check_leader(self.boot.node_index));
        let is_sent = self.connections.lock().contains_key(&to)
            && self.boot.env(|env| env.send(self.boot.node_index, to, Frame::Encoded(frame))) == Some(true);
        if is_sent { Ok(()) } else { Err(SendError::NotConnected { peer: to }) }
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        if !self.connections.lock().contains_key(&to) {
            return Err(BulkError::NotConnected { peer: to });
        }
        let bytes = transfer.body.len() as u64;
        let sent = self.boot.env(|env| {
            let took = env.bulk(self.boot.node_index, index_of(to), Frame::Transfer(transfer), bytes);
            (took, env.duration(took.unwrap_or(BULK_TIMEOUT_MICROS)))
        });
        let (took, wait) = sent.ok_or(BulkError::Closed)?;
        sleep(wait).await;
        took.map(drop).ok_or(BulkError::Lost { peer: to })
    }

    async fn receive(&self) -> Option<Incoming> {
        self.frames.receive().await.inspect(|incoming| _ = self.learn(incoming))
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.transfers.receive().await
    }

    fn set_peer(&self, _: NodeId, _: Option<PeerAddress>) {}

    fn peers(&self) -> Vec<PeerStatus> {
        let status = |peer: Peer| PeerStatus {
            node: peer.node,
            address: None,
            connected: Some(peer),
            frames_sent: 0,
            frames_dropped: 0,
            bulk_bytes_in_flight: 0,
            bulks_sent: 0,
            bulks_refused: 0,
            path: Some(NetworkPathStatus { round_trip: self.round_trip, mtu_bytes: 1_200 }),
        };
        self.connections.lock().values().map(FrameSender::peer).map(status).collect()
    }

    fn wire_version(&self, _: NodeId) -> u16 {
        *WIRE_VERSIONS.end()
    }

    fn exchanges_versions(&self) -> bool {
        true
    }

    async fn close(&self) {
        self.frames.close();
        self.transfers.close();
        self.connections.lock().clear();
    }
}

/// A frame of the data plane has one message, or a marker byte and several.
fn exchange_messages(bytes: &Bytes) -> Vec<ExchangeMessage> {
    let one = frame::decode(FrameKind::Exchange, bytes.clone()).map(|(message, _)| vec![message]);
    let group = |_| frame::decode::<(u8, _)>(FrameKind::Exchange, bytes.clone()).map(|((_, messages), _)| messages);
    one.or_else(group).unwrap_or_default()
}

const INBOX_BYTES: u32 = 64 << 20;
