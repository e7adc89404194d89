//! The authenticated identity of the node at the other end of a connection.

use blockraft_types::{BootNonce, Incarnation, NodeId};

/// An authenticated peer: the member, its data directory, and the run of its process.
///
/// Connections of a node with different `boot` values belong to different runs of the process. What the node reported
/// in one run says nothing about its in-memory state in another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Peer {
    /// The member's id.
    pub node: NodeId,
    /// Identifies the member's data directory.
    pub incarnation: Incarnation,
    /// Identifies the current run of the member's process.
    pub boot: BootNonce,
}
