use std::sync::Arc;

use blockraft_types::{BootNonce, Incarnation, NodeId};
use parking_lot::Mutex;

use crate::faulty::{FaultyTransport, TransportFaultRates};
use crate::network::Network;
use crate::opener::{Binding, TransportOpener};
use crate::peer::Peer;
use crate::policy::{IdentityPolicy, IdentityRefusal};
use crate::send::SendError;
use crate::transport::Incoming;

#[derive(Debug, Default)]
struct Policy {
    refuses: Mutex<Option<IdentityRefusal>>,
    heard: Mutex<Option<(NodeId, IdentityRefusal)>>,
}

impl IdentityPolicy for Policy {
    fn admit(&self, _peer: Peer) -> Result<(), IdentityRefusal> {
        self.refuses.lock().map_or(Ok(()), Err)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        *self.heard.lock() = Some((node, reason));
    }
}

fn peer(id: u8) -> Peer {
    Peer { node: NodeId(id.into()), incarnation: Incarnation::from_bytes([id; 16]), boot: BootNonce(1) }
}

fn wrapped(network: Network, faults: TransportFaultRates) -> impl TransportOpener {
    move |binding: Binding| async move { Ok(Arc::new(FaultyTransport::new(network.open(binding).await?, faults, 7))) }
}

#[tokio::test]
async fn a_network_connects_two_endpoints_only_once_both_policies_admit() {
    let network = Network::new();
    let dialler = Arc::new(Policy::default());
    let listener = Arc::new(Policy::default());
    let binding = |id, policy| Binding::new(peer(id), network.address(), Arc::<Policy>::clone(policy));
    let one = network.clone().open(binding(1, &dialler)).await.unwrap();
    let two = wrapped(network.clone(), TransportFaultRates::default()).open(binding(2, &listener)).await.unwrap();
    let unconnected = Err(SendError::NotConnected { peer: NodeId(2) });

    *listener.refuses.lock() = Some(IdentityRefusal::Removed);
    one.set_peer(NodeId(2), Some(network.address()));
    assert_eq!(one.send(NodeId(2), "lost".into()), unconnected);
    assert_eq!(*dialler.heard.lock(), Some((NodeId(2), IdentityRefusal::Removed)));

    *dialler.refuses.lock() = listener.refuses.lock().take();
    assert_eq!(one.send(NodeId(2), "lost".into()), unconnected);
    assert_eq!(one.peers()[0].connected, None);
    assert_eq!(*listener.heard.lock(), None);

    *dialler.refuses.lock() = None;
    assert_eq!(one.send(NodeId(2), "dials".into()), unconnected);
    one.send(NodeId(2), "heard".into()).unwrap();
    assert_eq!(two.receive().await, Some(Incoming::Connected(peer(1))));
    assert_eq!(two.receive().await, Some(Incoming::Message { from: peer(1), frame: "heard".into() }));
}
