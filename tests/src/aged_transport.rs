//! A transport that takes peers for members of an earlier release.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use blockraft_transport::internal::TransportHooks;
use blockraft_transport::{Bulk, Transport};
use blockraft_types::NodeId;

/// The versions of the protocol that nodes find at peers: first the node, then the peer.
#[derive(Clone, Debug, Default)]
pub struct Versions {
    found: Arc<Mutex<BTreeMap<(NodeId, NodeId), u16>>>,
    receivers: Arc<Mutex<BTreeMap<NodeId, Receiver>>>,
}

/// The frames of the data plane on their way to one node.
#[derive(Debug, Default)]
struct Receiver {
    transfers: u64,
    damages_next: bool,
}

/// Passes everything through, but for the versions and for transfers that a test damages.
#[derive(Debug)]
pub(crate) struct AgedTransport<T> {
    pub(crate) node: NodeId,
    pub(crate) versions: Versions,
    pub(crate) inner: T,
}

impl Versions {
    /// Lets `node` find `version` at `peer`; `None` is this release.
    pub fn set(&self, node: NodeId, peer: NodeId, version: Option<u16>) {
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        match version {
            Some(version) => drop(found.insert((node, peer), version)),
            None => drop(found.remove(&(node, peer))),
        }
    }

    /// How many bulk transfers were sent to `peer`.
    #[must_use]
    pub fn transfers(&self, peer: NodeId) -> u64 {
        self.receivers().entry(peer).or_default().transfers
    }

    /// Inverts the bytes of the next transfer to `peer`.
    pub fn damage_next_transfer(&self, peer: NodeId) {
        self.receivers().entry(peer).or_default().damages_next = true;
    }

    fn receivers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Receiver>> {
        self.receivers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, node: NodeId, peer: NodeId) -> Option<u16> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner).get(&(node, peer)).copied()
    }
}

impl<T: Transport> TransportHooks for AgedTransport<T> {
    fn inner(&self) -> &dyn Transport {
        &self.inner
    }

    async fn passes_bulk(&self, to: NodeId, transfer: &mut Bulk) -> bool {
        self.versions.receivers().entry(to).or_default().transfers += 1;
        if core::mem::take(&mut self.versions.receivers().entry(to).or_default().damages_next) {
            transfer.body = transfer.body.iter().map(|byte| !byte).collect();
        }
        true
    }

    fn exchanges_versions(&self) -> bool {
        self.inner.exchanges_versions()
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        self.versions.get(self.node, peer).unwrap_or_else(|| self.inner.wire_version(peer))
    }
}
