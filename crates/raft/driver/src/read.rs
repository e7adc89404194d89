//! The state that a follower sends with a read index request, and the errors of such a request.

use blockraft_types::{LogIndex, NodeId, Term};
use thiserror::Error;

/// The state of a follower that asks for a read index, taken after the read began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerReadState {
    /// The follower.
    pub node: NodeId,
    /// The follower's term, not older than any vote that the follower has sent.
    pub term: Term,
    /// The last entry that the follower has applied.
    pub applied: LogIndex,
}

/// Why a read index wasn't confirmed.
///
/// The call had no effect: ask again, at `leader` if known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ReadError {
    /// This member doesn't lead, or lost the leadership before a quorum confirmed the index.
    #[error("this member does not lead")]
    NotLeader {
        /// The leader, as far as this member knows.
        leader: Option<NodeId>,
    },
    /// Too many reads wait. Ask again later.
    #[error("too many reads are waiting")]
    Full,
    /// The driver has stopped.
    #[error("the driver has stopped")]
    Stopped,
}
