//! The arguments, results and errors of membership changes.

use blockraft_transport::PeerAddress;
use blockraft_types::{Incarnation, NodeId};

pub use blockraft_peers::{MemberChangeBlocker, MemberChangeOutcome};

pub use crate::members_error::MembersError;

/// A node to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewMember {
    /// The new node's id, which must never have been used: see
    /// [`Membership::next_id`](blockraft_types::Membership::next_id).
    pub node: NodeId,
    /// The incarnation of the new node's data directory.
    pub incarnation: Incarnation,
    /// The address at which the other members reach the node.
    pub address: PeerAddress,
}
