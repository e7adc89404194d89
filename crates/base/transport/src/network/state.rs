//! The shared state of an in-process network: endpoints, addresses and links.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

use crate::address::PeerAddress;
use crate::bulk_inbox::{BulkBudget, BulkInbox};
use crate::inbox::{FrameOfferError, FrameSender, Inbox};
use crate::peer::Peer;
use crate::policy::{IdentityPolicy, IdentityRefusal};
use crate::send::SendError;
use crate::status::PeerStatus;

/// The network's state, shared by the network and its endpoints.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedNetworkState(Arc<Mutex<NetworkState>>);

// Every mutation leaves the network state consistent, so the state stays usable after a panic.
impl UnwindSafe for SharedNetworkState {}
impl RefUnwindSafe for SharedNetworkState {}

/// The state of a network.
#[derive(Debug, Default)]
pub(crate) struct NetworkState {
    plugs: BTreeMap<NodeId, AttachedEndpoint>,
    plugged: u64,
    cut: BTreeSet<(NodeId, NodeId)>,
    apart: BTreeSet<(NodeId, NodeId)>,
}

/// The receive queues of an endpoint, shared between the network state and the endpoint.
#[derive(Debug)]
pub(crate) struct EndpointReceivers {
    pub(crate) control: Inbox,
    pub(crate) bulk: BulkInbox,
}

/// Identifies an endpoint in the network, so that a replaced endpoint can't act for the new endpoint of the same node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndpointId(u64);

/// What a bulk transfer needs from a link: the receiver's buffer budget, and a signal for the end of the link.
#[derive(Debug)]
pub(crate) struct BulkRoute {
    pub(crate) budget: BulkBudget,
    /// Cancelled when the link ends.
    pub(crate) ended: CancellationToken,
}

#[derive(Debug)]
struct AttachedEndpoint {
    number: EndpointId,
    peer: Peer,
    receivers: Arc<EndpointReceivers>,
    policy: Option<Arc<dyn IdentityPolicy>>,
    ports: BTreeMap<NodeId, EndpointPeerState>,
    /// The peers that refused this node's last dial because it was removed from the cluster. The network has no timers,
    /// so every send dials these peers again.
    removed_by: BTreeSet<NodeId>,
}

/// The state that an endpoint keeps about one of its peers.
#[derive(Debug, Default)]
struct EndpointPeerState {
    address: Option<PeerAddress>,
    link: Option<LinkSender>,
    frames_sent: u64,
    frames_dropped: u64,
    bulk_bytes_in_flight: u64,
    bulks_sent: u64,
}

/// The sending half of a connection.
#[derive(Debug)]
struct LinkSender {
    sender: FrameSender,
    target: Peer,
    budget: BulkBudget,
    ended: CancellationToken,
}

impl SharedNetworkState {
    pub(crate) fn lock(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock()
    }
}

impl NetworkState {
    pub(crate) fn attach(
        &mut self,
        peer: Peer,
        receivers: Arc<EndpointReceivers>,
        policy: Option<Arc<dyn IdentityPolicy>>,
    ) -> EndpointId {
        if let Some(attached) = self.plugs.get(&peer.node) {
            let number = attached.number;
            self.detach(peer.node, number);
        }
        self.plugged += 1;
        let number = EndpointId(self.plugged);
        self.plugs.insert(
            peer.node,
            AttachedEndpoint { number, peer, receivers, policy, ports: BTreeMap::new(), removed_by: BTreeSet::new() },
        );
        let others: Vec<NodeId> = self.plugs.keys().copied().collect();
        for other in others {
            self.connect(peer.node, other);
        }
        number
    }

    pub(crate) fn detach(&mut self, node: NodeId, number: EndpointId) {
        if !self.is_plugged(node, number) {
            return;
        }
        let others: Vec<NodeId> = self.plugs.keys().copied().collect();
        for other in others {
            self.hang_up(node, other);
        }
        if let Some(attached) = self.plugs.remove(&node) {
            attached.receivers.control.close();
            attached.receivers.bulk.close();
        }
    }

    pub(crate) fn set_address(
        &mut self,
        node: NodeId,
        number: EndpointId,
        target: NodeId,
        address: Option<PeerAddress>,
    ) {
        if !self.is_plugged(node, number) {
            return;
        }
        let Some(attached) = self.plugs.get_mut(&node) else { return };
        let wanted = address.is_some();
        attached.ports.entry(target).or_default().address = address;
        if !wanted {
            self.hang_up(node, target);
        }
        // Try to connect even if the address was just removed: the other end dials again if it still has an address for
        // this node.
        self.connect(node, target);
    }

    pub(crate) fn send(
        &mut self,
        node: NodeId,
        number: EndpointId,
        target: NodeId,
        frame: Bytes,
    ) -> Result<(), SendError> {
        for refuser in
            self.endpoint_of(node, number).map(|attached| core::mem::take(&mut attached.removed_by)).unwrap_or_default()
        {
            self.connect(node, refuser);
        }
        let cut = self.cut.contains(&(node, target));
        let attached = self.endpoint_of(node, number).ok_or(SendError::Closed)?;
        let port = attached.ports.get_mut(&target).ok_or(SendError::NotConnected { peer: target })?;
        let sent = match &port.link {
            None => Err(SendError::NotConnected { peer: target }),
            Some(_) if cut => Ok(()),
            Some(link) => link.sender.offer(frame).map_err(|error| match error {
                FrameOfferError::Full => SendError::QueueFull { peer: target },
                FrameOfferError::Ended(_) => SendError::NotConnected { peer: target },
            }),
        };
        match sent {
            Ok(()) => port.frames_sent += 1,
            Err(_) => port.frames_dropped += 1,
        }
        if port.link.is_none() && port.address.is_some() {
            self.connect(node, target);
        }
        sent
    }

    /// Starts a bulk transfer of `bytes` and returns the link's receive budget and end signal, or `None` if `target`
    /// isn't connected. The bytes count as in flight until [`bulk_ended`](Self::bulk_ended).
    pub(crate) fn bulk_started(&mut self, node: NodeId, target: NodeId, bytes: u64) -> Option<BulkRoute> {
        let port = self.plugs.get_mut(&node)?.ports.get_mut(&target)?;
        let link = port.link.as_ref()?;
        port.bulk_bytes_in_flight += bytes;
        Some(BulkRoute { budget: link.budget.clone(), ended: link.ended.clone() })
    }

    pub(crate) fn bulk_ended(&mut self, node: NodeId, number: EndpointId, target: NodeId, bytes: u64) {
        let port = self.endpoint_of(node, number).and_then(|attached| attached.ports.get_mut(&target));
        if let Some(port) = port {
            port.bulk_bytes_in_flight = port.bulk_bytes_in_flight.saturating_sub(bytes);
        }
    }

    pub(crate) fn bulk_arrived(&mut self, node: NodeId, number: EndpointId, target: NodeId) {
        let port = self.endpoint_of(node, number).and_then(|attached| attached.ports.get_mut(&target));
        if let Some(port) = port {
            port.bulks_sent += 1;
        }
    }

    pub(crate) fn is_plugged(&self, node: NodeId, number: EndpointId) -> bool {
        self.plugs.get(&node).is_some_and(|attached| attached.number == number)
    }

    pub(crate) fn is_cut(&self, source: NodeId, target: NodeId) -> bool {
        self.cut.contains(&(source, target))
    }

    pub(crate) fn peers(&self, node: NodeId, number: EndpointId) -> Vec<PeerStatus> {
        let attached = self.plugs.get(&node).filter(|attached| attached.number == number);
        let ports = attached.into_iter().flat_map(|attached| &attached.ports);
        ports
            .filter(|(_, port)| port.address.is_some() || port.link.is_some())
            .map(|(&node, port)| PeerStatus {
                node,
                address: port.address.clone(),
                connected: port.link.as_ref().map(|link| link.target),
                frames_sent: port.frames_sent,
                frames_dropped: port.frames_dropped,
                bulk_bytes_in_flight: port.bulk_bytes_in_flight,
                bulks_sent: port.bulks_sent,
                bulks_refused: 0,
                path: None,
            })
            .collect()
    }

    pub(crate) fn cut(&mut self, source: NodeId, target: NodeId) {
        self.cut.insert((source, target));
    }

    pub(crate) fn heal(&mut self, source: NodeId, target: NodeId) {
        self.cut.remove(&(source, target));
    }

    pub(crate) fn disconnect(&mut self, one: NodeId, other: NodeId) {
        self.apart.insert(pair(one, other));
        self.hang_up(one, other);
    }

    pub(crate) fn reconnect(&mut self, one: NodeId, other: NodeId) {
        self.apart.remove(&pair(one, other));
        self.connect(one, other);
    }

    fn connect(&mut self, one: NodeId, other: NodeId) {
        let wants = |node, target| {
            let port = self.plugs.get(&node).and_then(|attached: &AttachedEndpoint| attached.ports.get(&target));
            port.is_some_and(|port| port.address.is_some())
        };
        let linked = self
            .plugs
            .get(&one)
            .and_then(|attached| attached.ports.get(&other))
            .is_some_and(|port| port.link.is_some());
        let wanted = wants(one, other) || wants(other, one);
        if one == other || linked || !wanted || self.apart.contains(&pair(one, other)) {
            return;
        }
        let (Some(first), Some(second)) = (self.plugs.get(&one), self.plugs.get(&other)) else { return };
        let mut admitted = true;
        let mut removals = Vec::new();
        for (checking, checked) in [(first, second), (second, first)] {
            let Some(Err(reason)) = checking.policy.as_ref().map(|policy| policy.admit(checked.peer)) else { continue };
            admitted = false;
            if let Some(policy) = &checked.policy
                && wants(checked.peer.node, checking.peer.node)
            {
                if reason != IdentityRefusal::Removed {
                    policy.refused_by(checking.peer.node, reason);
                } else if policy.heeds_removal_by(checking.peer.node, checking.peer.incarnation) {
                    policy.refused_by(checking.peer.node, reason);
                    removals.push((checked.peer.node, checking.peer.node));
                }
            }
        }
        if !admitted {
            for (removed, by) in removals {
                self.plugs.entry(removed).and_modify(|attached| _ = attached.removed_by.insert(by));
            }
            return;
        }
        let ended = CancellationToken::new();
        let links = [(first, second), (second, first)].map(|(source, target)| LinkSender {
            sender: target.receivers.control.open(source.peer),
            target: target.peer,
            budget: target.receivers.bulk.budget(source.peer),
            ended: ended.clone(),
        });
        for (link, (source, target)) in links.into_iter().zip([(one, other), (other, one)]) {
            if let Some(attached) = self.plugs.get_mut(&source) {
                attached.ports.entry(target).or_default().link = Some(link);
            }
        }
    }

    fn hang_up(&mut self, one: NodeId, other: NodeId) {
        for (source, target) in [(one, other), (other, one)] {
            let port = self.plugs.get_mut(&source).and_then(|attached| attached.ports.get_mut(&target));
            if let Some(link) = port.and_then(|port| port.link.take()) {
                link.ended.cancel();
            }
        }
    }

    fn endpoint_of(&mut self, node: NodeId, number: EndpointId) -> Option<&mut AttachedEndpoint> {
        self.plugs.get_mut(&node).filter(|attached| attached.number == number)
    }
}

fn pair(one: NodeId, other: NodeId) -> (NodeId, NodeId) {
    (one.min(other), one.max(other))
}
