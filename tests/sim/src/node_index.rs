//! Nodes by place: ids, data directories, and the first members of a group.

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, ClusterId, GroupId, Incarnation, Membership, NodeId};

/// The id of the node at a place.
pub(crate) const fn node_at(place: usize) -> NodeId {
    NodeId(place as u64 + 1)
}

/// The place of a node.
pub(crate) const fn place_of(node: NodeId) -> usize {
    (node.0 as usize).saturating_sub(1)
}

/// The data directory of the node at a place.
pub(crate) fn incarnation(place: usize) -> Incarnation {
    Incarnation::from_bytes([place as u8 + 1; 16])
}

/// A start of the node at a place, as a transport names it.
pub(crate) fn peer(place: usize, boot: u64) -> Peer {
    Peer { node: node_at(place), incarnation: incarnation(place), boot: BootNonce(boot) }
}

/// The members that a group of `nodes` is born with.
pub(crate) fn genesis(nodes: usize) -> Membership {
    Membership::of_voters((0..nodes).map(|place| (node_at(place), incarnation(place))))
}

/// The cluster of every simulated node.
pub(crate) const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);

/// The group of every simulated node.
pub(crate) const GROUP: GroupId = GroupId(0);
