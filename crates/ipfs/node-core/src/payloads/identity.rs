//! The identity of a node and of its current process.

use blockraft_types::{BootNonce, Incarnation, NodeId};

/// A node, its data directory and its current process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// The node.
    pub node: NodeId,
    /// The incarnation of the node's data directory.
    pub incarnation: Incarnation,
    /// The nonce that identifies the current run of the process.
    pub boot: BootNonce,
}
