//! The arguments, results and errors of membership changes.

use blockraft_transport::PeerAddress;
use blockraft_types::{Incarnation, NodeId};

pub use blockraft_peers::{MemberChangeBlocker, MemberChangeOutcome};

pub use crate::members_error::MembersError;

/// A node to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewMember {
    /// An id that was never used: see [`Membership::next_id`](blockraft_types::Membership::next_id).
    pub node: NodeId,
    /// The incarnation of the data directory.
    pub incarnation: Incarnation,
    /// The address for other members.
    pub address: PeerAddress,
}
