//! An in-process network: endpoints joined by links that a test can cut and heal.
//!
//! The network has no clock and no task: a frame is in the receiver's inbox when the call returns. Identities aren't
//! authenticated, since all endpoints belong to the same process. The same calls in the same order give the same
//! events.

pub mod endpoint;
mod state;

use std::sync::Arc;

use blockraft_types::NodeId;

use crate::address::PeerAddress;
use crate::network::endpoint::Endpoint;
use crate::network::state::SharedNetworkState;
use crate::peer::Peer;
use crate::policy::IdentityPolicy;

/// A network inside the process, shared by all clones.
///
/// Two endpoints are connected while both exist, at least one of them has the other as a peer
/// ([`Transport::set_peer`](crate::Transport::set_peer), whatever the address), and the pair hasn't been separated with
/// `disconnect`. The network has no clock, so an endpoint whose connection was closed or refused dials again when it
/// next sends.
#[derive(Clone, Debug, Default)]
pub struct Network {
    wiring: SharedNetworkState,
}

impl Network {
    /// A network without endpoints.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates the endpoint of `peer`. If the same node already has an endpoint, that one is closed first, as if its
    /// process had crashed.
    #[must_use]
    pub fn endpoint(&self, peer: Peer) -> Endpoint {
        Endpoint::start(self.wiring.clone(), peer, None)
    }

    pub(crate) fn endpoint_with_policy(&self, peer: Peer, policy: Arc<dyn IdentityPolicy>) -> Endpoint {
        Endpoint::start(self.wiring.clone(), peer, Some(policy))
    }

    /// Returns a placeholder address for [`Transport::set_peer`](crate::Transport::set_peer), the same for all nodes.
    ///
    /// The network routes by node id, and ignores the address.
    #[must_use]
    pub fn address(&self) -> PeerAddress {
        "in-process:1".parse().expect("a name and a port are an address")
    }

    /// Silently drops frames from `source` to `target`, while both still appear connected. Bulk transfers in that
    /// direction are lost too.
    pub fn cut(&self, source: NodeId, target: NodeId) {
        self.wiring.lock().cut(source, target);
    }

    /// Undoes [`cut`](Self::cut) in the same direction.
    pub fn heal(&self, source: NodeId, target: NodeId) {
        self.wiring.lock().heal(source, target);
    }

    /// Ends the connection between two nodes, so that both notice, and prevents them from reconnecting.
    pub fn disconnect(&self, one: NodeId, other: NodeId) {
        self.wiring.lock().disconnect(one, other);
    }

    /// Undoes [`disconnect`](Self::disconnect); the two nodes see a new connection.
    pub fn reconnect(&self, one: NodeId, other: NodeId) {
        self.wiring.lock().reconnect(one, other);
    }
}

#[cfg(test)]
mod tests;
