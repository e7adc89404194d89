//! A transport wrapper for tests and simulators, which override only the calls that they change.

use core::fmt;

use async_trait::async_trait;
use blockraft_types::NodeId;
use bytes::Bytes;

use crate::address::PeerAddress;
use crate::bulk::{Bulk, BulkError};
use crate::connect_failure::ConnectFailure;
use crate::peer::Peer;
use crate::probe::PeerProbeOutcome;
use crate::send::SendError;
use crate::status::PeerStatus;
use crate::transport::{Incoming, Transport};

/// A [`Transport`] that runs the [`TransportHooks`] of `H`.
pub struct HookedTransport<H>(pub H);

/// The transport calls that a test can override. By default they are forwarded to the inner transport, except
/// `wire_version` and `exchanges_versions`, which keep the defaults of [`Transport`], as a custom transport would.
pub trait TransportHooks: Send + Sync + 'static {
    /// The wrapped transport.
    fn inner(&self) -> &dyn Transport;

    /// Overrides [`Transport::send`].
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.inner().send(to, frame)
    }

    /// Called before each bulk transfer, which it may modify. Returning false simulates the loss of the transfer.
    fn passes_bulk(&self, _to: NodeId, _transfer: &mut Bulk) -> impl Future<Output = bool> + Send {
        async { true }
    }

    /// Overrides [`Transport::receive`].
    fn receive(&self) -> impl Future<Output = Option<Incoming>> + Send {
        self.inner().receive()
    }

    /// Overrides [`Transport::set_peer`].
    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.inner().set_peer(node, address);
    }

    /// Overrides [`Transport::peers`].
    fn peers(&self) -> Vec<PeerStatus> {
        self.inner().peers()
    }

    /// Overrides [`Transport::connect_error`].
    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        self.inner().connect_error(peer)
    }

    /// Overrides [`Transport::probe`].
    fn probe(&self, address: &PeerAddress) -> impl Future<Output = PeerProbeOutcome> + Send {
        async move { self.inner().probe(address).await }
    }

    /// Overrides [`Transport::wire_version`].
    fn wire_version(&self, _peer: NodeId) -> u16 {
        1
    }

    /// Overrides [`Transport::exchanges_versions`].
    fn exchanges_versions(&self) -> bool {
        false
    }
}

#[async_trait]
impl<H: TransportHooks> Transport for HookedTransport<H> {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.0.send(to, frame)
    }

    async fn bulk(&self, to: NodeId, mut transfer: Bulk) -> Result<(), BulkError> {
        if self.0.passes_bulk(to, &mut transfer).await {
            self.0.inner().bulk(to, transfer).await
        } else {
            Err(BulkError::Lost { peer: to })
        }
    }

    async fn receive(&self) -> Option<Incoming> {
        self.0.receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.0.inner().receive_bulk().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.0.set_peer(node, address);
    }

    fn peers(&self) -> Vec<PeerStatus> {
        self.0.peers()
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        self.0.wire_version(peer)
    }

    fn exchanges_versions(&self) -> bool {
        self.0.exchanges_versions()
    }

    fn connect_failure(&self, peer: NodeId) -> Option<String> {
        self.0.inner().connect_failure(peer)
    }

    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        self.0.connect_error(peer)
    }

    async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        self.0.probe(address).await
    }

    async fn close(&self) {
        self.0.inner().close().await;
    }
}

impl<H: TransportHooks> fmt::Debug for HookedTransport<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.inner().fmt(f)
    }
}
