//! The result of probing which node responds at an address.

use blockraft_types::{Incarnation, NodeId};

use crate::connect_failure::ConnectFailure;

/// The result of [`Transport::probe`](crate::Transport::probe).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerProbeOutcome {
    /// A process has proved that it has this identity.
    Reached {
        /// The id of the process.
        node: NodeId,
        /// The incarnation of its data.
        incarnation: Incarnation,
    },
    /// No node of this cluster responded.
    Failed(ConnectFailure),
    /// The transport can't tell.
    Unsupported,
}
