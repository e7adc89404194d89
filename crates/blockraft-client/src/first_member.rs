//! Which member a client asks first: the preferred one, or one drawn at random, so that clients spread over the members.

use blockraft_types::NodeId;
use rand::RngExt;

use crate::config::MemberAddress;

/// Why the client can't choose a first member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberSelectionError {
    /// The configuration names no member.
    NoMembers,
    /// The preferred node isn't in the configuration.
    Unknown { node: NodeId },
}

pub(crate) fn choose(members: &[MemberAddress], prefer: Option<NodeId>) -> Result<NodeId, MemberSelectionError> {
    if let Some(node) = prefer {
        return members
            .iter()
            .find(|member| member.node == node)
            .map(|_| node)
            .ok_or(MemberSelectionError::Unknown { node });
    }
    let drawn = rand::rng().random_range(0..members.len().max(1));
    members.get(drawn).map(|member| member.node).ok_or(MemberSelectionError::NoMembers)
}
