//! The identity of a node and of its current process.

use blockraft_types::{BootNonce, Incarnation, NodeId};

/// A node, its data directory and its current process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// The node.
    pub node: NodeId,
    /// The data directory.
    pub incarnation: Incarnation,
    /// The current start of the process.
    pub boot: BootNonce,
}
