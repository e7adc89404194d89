//! A node's end of an in-process network.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_types::NodeId;
use bytes::Bytes;

use crate::address::PeerAddress;
use crate::bulk::{Bulk, BulkError};
use crate::bulk_inbox::{BulkBudgetReservation, BulkInbox};
use crate::inbox::Inbox;
use crate::network::state::{BulkRoute, EndpointId, EndpointReceivers, SharedNetworkState};
use crate::peer::Peer;
use crate::policy::IdentityPolicy;
use crate::send::SendError;
use crate::status::PeerStatus;
use crate::transport::{Incoming, Transport};

/// A [`Transport`] inside the process; dropping it disconnects the node, as a crash would.
///
/// A bulk transfer waits for buffer space at the receiver, without a time limit.
#[derive(Debug)]
pub struct Endpoint {
    wiring: SharedNetworkState,
    peer: Peer,
    attached: EndpointId,
    receivers: Arc<EndpointReceivers>,
}

impl Endpoint {
    pub(crate) fn start(wiring: SharedNetworkState, peer: Peer, policy: Option<Arc<dyn IdentityPolicy>>) -> Self {
        let receivers =
            EndpointReceivers { control: Inbox::new(CONTROL_BYTES_MAX), bulk: BulkInbox::new(BULK_BYTES_MAX) };
        let receivers = Arc::new(receivers);
        let attached = wiring.lock().attach(peer, Arc::clone(&receivers), policy);
        Self { wiring, peer, attached, receivers }
    }

    /// The identity that this endpoint presents to its peers.
    #[must_use]
    pub const fn peer(&self) -> Peer {
        self.peer
    }
}

#[async_trait]
impl Transport for Endpoint {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        SendError::check_size(&frame)?;
        self.wiring.lock().send(self.peer.node, self.attached, to, frame)
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        transfer.check_size()?;
        let flight = InFlightTransfer::start(self, to, transfer.bytes())?;
        let slot = flight.land(transfer.bytes()).await.ok_or(BulkError::Lost { peer: to })?;
        let mut network_state = self.wiring.lock();
        if flight.route.ended.is_cancelled() || network_state.is_cut(self.peer.node, to) {
            return Err(BulkError::Lost { peer: to });
        }
        slot.deliver(transfer);
        network_state.bulk_arrived(self.peer.node, self.attached, to);
        drop(network_state);
        Ok(())
    }

    async fn receive(&self) -> Option<Incoming> {
        self.receivers.control.receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.receivers.bulk.receive().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.wiring.lock().set_address(self.peer.node, self.attached, node, address);
    }

    fn peers(&self) -> Vec<PeerStatus> {
        self.wiring.lock().peers(self.peer.node, self.attached)
    }

    fn exchanges_versions(&self) -> bool {
        true
    }

    /// Sets no limit on the wire version: both ends run in the same process, so they support the same versions.
    fn wire_version(&self, _peer: NodeId) -> u16 {
        u16::MAX
    }

    async fn close(&self) {
        self.wiring.lock().detach(self.peer.node, self.attached);
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.wiring.lock().detach(self.peer.node, self.attached);
    }
}

/// A bulk transfer in flight. Dropping it subtracts its size from the bytes in flight that the peer's status reports.
struct InFlightTransfer<'a> {
    endpoint: &'a Endpoint,
    target: NodeId,
    bytes: u64,
    route: BulkRoute,
}

impl<'a> InFlightTransfer<'a> {
    fn start(endpoint: &'a Endpoint, target: NodeId, bytes: usize) -> Result<Self, BulkError> {
        let bytes = bytes as u64;
        let mut network_state = endpoint.wiring.lock();
        if !network_state.is_plugged(endpoint.peer.node, endpoint.attached) {
            return Err(BulkError::Closed);
        }
        let route = network_state.bulk_started(endpoint.peer.node, target, bytes);
        let route = route.ok_or(BulkError::NotConnected { peer: target })?;
        Ok(Self { endpoint, target, bytes, route })
    }

    /// Waits for buffer space at the receiver; `None` if the link ends first.
    async fn land(&self, bytes: usize) -> Option<BulkBudgetReservation> {
        self.route.ended.run_until_cancelled(self.route.budget.admit(bytes)).await
    }
}

impl Drop for InFlightTransfer<'_> {
    fn drop(&mut self) {
        let Endpoint { wiring, peer, attached, .. } = self.endpoint;
        wiring.lock().bulk_ended(peer.node, *attached, self.target, self.bytes);
    }
}

/// The maximum bytes of a peer's frames that may wait for the consumer. Beyond this, `send` returns `QueueFull`.
const CONTROL_BYTES_MAX: u32 = 8 << 20;

/// The maximum bytes of a peer's transfers that may wait for the consumer. Beyond this, `bulk` waits.
const BULK_BYTES_MAX: u32 = 16 << 20;
