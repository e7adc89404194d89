//! The group's leader, as one member sees it.

use blockraft_types::{NodeId, Term};
use serde::{Deserialize, Serialize};

/// The value of [`RaftNode::leadership`](crate::RaftNode::leadership).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Leadership {
    /// The leader of the term. `None` during an election, before the member has a group, and after it has stopped.
    pub leader: Option<NodeId>,
    /// The member's term.
    pub term: Term,
    /// Whether this member is the leader.
    pub is_leader: bool,
}
