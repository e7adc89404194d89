//! Nodes by index: ids, data directories, and the first members of a group.

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, ClusterId, GroupId, Incarnation, Membership, NodeId};

/// The id of the node at an index.
pub(crate) const fn node_at(node_index: usize) -> NodeId {
    NodeId(node_index as u64 + 1)
}

/// The index of a node.
pub(crate) const fn index_of(node: NodeId) -> usize {
    (node.0 as usize).saturating_sub(1)
}

/// The data directory of the node at an index.
pub(crate) fn incarnation(node_index: usize) -> Incarnation {
    Incarnation::from_bytes([node_index as u8 + 1; 16])
}

/// A start of the node at an index, as a transport names it.
pub(crate) fn peer(node_index: usize, boot: u64) -> Peer {
    Peer { node: node_at(node_index), incarnation: incarnation(node_index), boot: BootNonce(boot) }
}

/// The members that a group of `nodes` is born with.
pub(crate) fn genesis(nodes: usize) -> Membership {
    Membership::of_voters((0..nodes).map(|node_index| (node_at(node_index), incarnation(node_index))))
}

/// The cluster of every simulated node.
pub(crate) const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);

/// The group of every simulated node.
pub(crate) const GROUP: GroupId = GroupId(0);
