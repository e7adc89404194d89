//! A network on which processes dial each other, so that two processes of one node can compete for its connections.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_node::internal::simulation;
use blockraft_transport::bulk_inbox::BulkInbox;
use blockraft_transport::inbox::{FrameSender, Inbox};
use blockraft_transport::{
    Bulk, BulkError, Incoming, NetworkPathStatus, Peer, PeerAddress, PeerStatus, SendError, Transport,
};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::sleep;

/// All processes and their connections.
#[derive(Debug, Default)]
pub(super) struct Links {
    pub(super) latency: Duration,
    /// The time of a bulk transfer, in addition to the latency.
    pub(super) bulk_time: Duration,
    /// In the order of their starts. The first process of a node has the node's address.
    processes: Vec<Arc<Inboxes>>,
    /// The two directions of each connection.
    connections: Vec<Connection>,
    cut: BTreeSet<[NodeId; 2]>,
}

#[derive(Debug)]
struct Inboxes {
    owner: Peer,
    frames: Inbox,
    transfers: BulkInbox,
}

#[derive(Debug)]
struct Connection {
    from: Peer,
    to: Arc<Inboxes>,
    /// Frames on their way have only a weak reference, so they are lost with the connection.
    sender: Arc<FrameSender>,
}

impl Links {
    /// Ends the connections between two nodes, and lets their dials fail.
    pub(super) fn cut(&mut self, one: NodeId, other: NodeId) {
        self.cut.extend([[one, other], [other, one]]);
        self.connections.retain(|it| !self.cut.contains(&[it.from.node, it.to.owner.node]));
    }

    pub(super) fn heal(&mut self) {
        self.cut.clear();
    }

    pub(super) fn remove(&mut self, process: Peer) {
        self.processes.retain(|it| it.owner != process);
        self.connections.retain(|it| it.from != process && it.to.owner != process);
    }

    fn connection(&self, from: Peer, to: NodeId) -> Option<&Connection> {
        self.connections.iter().find(|it| it.from == from && it.to.owner.node == to)
    }

    fn hang_up(&mut self, process: Peer, node: NodeId) {
        let is_match = |one: Peer, other: Peer| one == process && other.node == node;
        self.connections.retain(|it| !is_match(it.from, it.to.owner) && !is_match(it.to.owner, it.from));
    }

    /// A process keeps only its newest connection with a node.
    fn dial(&mut self, caller: &Arc<Inboxes>, node: NodeId) {
        let is_needless = self.connection(caller.owner, node).is_some();
        let called = self.processes.iter().find(|it| it.owner.node == node).cloned();
        let Some(called) = called.filter(|_| !is_needless && !self.cut.contains(&[caller.owner.node, node])) else {
            return;
        };
        self.hang_up(called.owner, caller.owner.node);
        for (from, to) in [(caller, &called), (&called, caller)] {
            let sender = Arc::new(to.frames.open(from.owner));
            self.connections.push(Connection { from: from.owner, to: Arc::clone(to), sender });
        }
    }
}

/// The transport of one process. It checks no identities.
#[derive(Debug)]
pub(super) struct Socket {
    links: Arc<Mutex<Links>>,
    inboxes: Arc<Inboxes>,
    addresses: Mutex<BTreeMap<NodeId, PeerAddress>>,
}

impl Socket {
    pub(super) fn new(links: Arc<Mutex<Links>>, owner: Peer) -> Self {
        let inboxes = Inboxes { owner, frames: Inbox::new(INBOX_BYTES), transfers: BulkInbox::new(INBOX_BYTES) };
        let inboxes = Arc::new(inboxes);
        links.lock().processes.push(Arc::clone(&inboxes));
        Self { links, inboxes, addresses: Mutex::default() }
    }

    /// Dials every node that has an address and no connection.
    pub(super) fn dial(&self) {
        self.addresses.lock().keys().for_each(|node| self.links.lock().dial(&self.inboxes, *node));
    }
}

#[async_trait]
impl Transport for Socket {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        let links = self.links.lock();
        let connection = links.connection(self.inboxes.owner, to).ok_or(SendError::NotConnected { peer: to })?;
        let sender = Arc::downgrade(&connection.sender);
        let arrival = sleep(links.latency);
        simulation::spawn(async move {
            arrival.await;
            sender.upgrade()?.offer(frame).ok()
        });
        Ok(())
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        let owner = self.inboxes.owner;
        let (sender, budget, time) = {
            let links = self.links.lock();
            let it = links.connection(owner, to).ok_or(BulkError::NotConnected { peer: to })?;
            (Arc::downgrade(&it.sender), it.to.transfers.budget(owner), links.latency + links.bulk_time)
        };
        sleep(time).await;
        let slot = budget.admit(transfer.bytes()).await;
        sender.upgrade().map(|_| slot.deliver(transfer)).ok_or(BulkError::Lost { peer: to })
    }

    async fn receive(&self) -> Option<Incoming> {
        self.inboxes.frames.receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.inboxes.transfers.receive().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        if let Some(address) = address {
            self.addresses.lock().insert(node, address);
        } else {
            self.addresses.lock().remove(&node);
            self.links.lock().hang_up(self.inboxes.owner, node);
        }
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let addresses = self.addresses.lock();
        let links = self.links.lock();
        let status = |it: &Connection| PeerStatus {
            node: it.to.owner.node,
            address: addresses.get(&it.to.owner.node).cloned(),
            connected: Some(it.to.owner),
            frames_sent: 0,
            frames_dropped: 0,
            bulk_bytes_in_flight: 0,
            bulks_sent: 0,
            bulks_refused: 0,
            path: Some(NetworkPathStatus { round_trip: 2 * links.latency, mtu_bytes: 1_200 }),
        };
        links.connections.iter().filter(|it| it.from == self.inboxes.owner).map(status).collect()
    }

    async fn close(&self) {
        self.links.lock().remove(self.inboxes.owner);
        self.inboxes.frames.close();
        self.inboxes.transfers.close();
    }
}

const INBOX_BYTES: u32 = 64 << 20;
