//! The result of probing which node responds at an address.

use blockraft_types::{Incarnation, NodeId};

use crate::connect_failure::ConnectFailure;

/// The result of [`Transport::probe`](crate::Transport::probe).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerProbeOutcome {
    /// The process at the address responded, and authenticated with this identity.
    Reached {
        /// The node id that the process presented.
        node: NodeId,
        /// The incarnation of the process's data directory.
        incarnation: Incarnation,
    },
    /// No node of this cluster responded.
    Failed(ConnectFailure),
    /// The transport doesn't support probing.
    Unsupported,
}
