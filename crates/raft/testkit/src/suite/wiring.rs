//! Simulates cut links on top of any transport, and gives the members the new address that a fixture chooses whenever
//! one starts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_raft::NodeId;
use blockraft_transport::internal::TransportHooks;
use blockraft_transport::suite::StartedTransport;
use blockraft_transport::{Bulk, PeerAddress, SendError, Transport};
use bytes::Bytes;
use parking_lot::Mutex;

/// The state of the network links between the test's members. Each pair of ids is a link's source and its target.
#[derive(Default)]
pub(crate) struct TestLinks {
    pub(crate) cut: Vec<(NodeId, NodeId)>,
    dialled: BTreeSet<(NodeId, NodeId)>,
    started: BTreeMap<NodeId, StartedTransport>,
}

impl TestLinks {
    /// Records that `node` has started, or has stopped if `started` is `None`, and updates its address at its peers.
    /// They stop dialling a stopped member, since another test may get its port.
    pub(crate) fn set(&mut self, node: NodeId, started: Option<StartedTransport>) {
        self.started.remove(&node);
        self.started.extend(started.map(|started| (node, started)));
        self.dialled.retain(|(source, _)| *source != node);
        self.dialled.iter().filter(|(_, target)| *target == node).for_each(|link| self.announce(*link));
    }

    fn announce(&self, link @ (source, target): (NodeId, NodeId)) {
        let wanted = self.started.get(&target).filter(|_| self.dialled.contains(&link));
        if let Some(source) = self.started.get(&source) {
            source.transport.set_peer(target, wanted.map(|target| target.address.clone()));
        }
    }
}

pub(crate) struct LinkControlledTransport {
    pub(crate) node: NodeId,
    pub(crate) inner: Arc<dyn Transport>,
    pub(crate) wiring: Arc<Mutex<TestLinks>>,
}

impl LinkControlledTransport {
    fn reaches(&self, to: NodeId) -> bool {
        !self.wiring.lock().cut.contains(&(self.node, to))
    }
}

impl TransportHooks for LinkControlledTransport {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        if self.reaches(to) { self.inner.send(to, frame) } else { Ok(()) }
    }

    async fn passes_bulk(&self, to: NodeId, _transfer: &mut Bulk) -> bool {
        self.reaches(to)
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        let mut wiring = self.wiring.lock();
        let link = (self.node, node);
        let has_changed = if address.is_some() { wiring.dialled.insert(link) } else { wiring.dialled.remove(&link) };
        if has_changed {
            wiring.announce(link);
        }
    }
}
