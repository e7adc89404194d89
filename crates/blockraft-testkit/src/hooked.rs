//! A transport whose outgoing calls pass through hooks.

use core::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_raft::NodeId;
use blockraft_transport::{Bulk, BulkError, Incoming, Peer, PeerAddress, PeerStatus, SendError, Transport};
use bytes::Bytes;

pub(crate) struct Hooked<H>(pub(crate) H);

pub(crate) trait Hooks: Send + Sync + 'static {
    fn inner(&self) -> &Arc<dyn Transport>;

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError>;

    /// Runs before a transfer, which is lost unless the result is true.
    fn passes_bulk(&self, to: NodeId) -> impl Future<Output = bool> + Send;

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.inner().set_peer(node, address);
    }
}

#[async_trait]
impl<H: Hooks> Transport for Hooked<H> {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.0.send(to, frame)
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        if self.0.passes_bulk(to).await {
            self.0.inner().bulk(to, transfer).await
        } else {
            Err(BulkError::Lost { peer: to })
        }
    }

    async fn receive(&self) -> Option<Incoming> {
        self.0.inner().receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.0.inner().receive_bulk().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.0.set_peer(node, address);
    }

    fn peers(&self) -> Vec<PeerStatus> {
        self.0.inner().peers()
    }

    async fn close(&self) {
        self.0.inner().close().await;
    }
}

impl<H: Hooks> fmt::Debug for Hooked<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.inner().fmt(f)
    }
}

/// An address that is never dialled: hooks and the in-process network find members by id.
pub(crate) fn placeholder(node: NodeId) -> String {
    format!("member-{node}.invalid:1")
}

pub(crate) fn member_list(nodes: impl IntoIterator<Item = NodeId>) -> String {
    nodes.into_iter().map(|node| format!("{node}={}", placeholder(node))).collect::<Vec<_>>().join(",")
}
