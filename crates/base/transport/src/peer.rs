//! The proved identity of the node at the other end of a connection.

use blockraft_types::{BootNonce, Incarnation, NodeId};

/// An authenticated peer: the member, its data directory, and the start of its process.
///
/// Connections of a node with unequal `boot` belong to different starts of the process: a statement of the first start
/// proves nothing about the memory of the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Peer {
    /// The member's id.
    pub node: NodeId,
    /// The member's data directory.
    pub incarnation: Incarnation,
    /// The start of the member's process.
    pub boot: BootNonce,
}
