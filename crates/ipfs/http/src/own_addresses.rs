//! The addresses under which peers dial this node.

use blockraft_node::swarm::SwarmStatus;

/// The addresses, each with the peer id at the end.
pub(crate) fn with_peer_id(status: &SwarmStatus) -> Vec<String> {
    status.addresses.iter().map(|address| format!("{address}/p2p/{}", status.id)).collect()
}
