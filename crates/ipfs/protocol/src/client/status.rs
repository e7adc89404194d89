//! The status of a node in its own view.

use core::net::SocketAddr;

use blockraft_types::frames::bounded;
use blockraft_types::{ClusterId, GroupId, Incarnation, LogIndex, LostLogTail, NodeId, Position, Role, Term};
use serde::{Deserialize, Serialize};

use crate::client::limits::{RELEASE_BYTES_MAX, STATUS_ROWS_MAX};

/// The status of a node in its own view, which may differ from the view of other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The node's incarnation, which identifies its data directory.
    pub incarnation: Incarnation,
    /// The node's release, at most [`RELEASE_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, RELEASE_BYTES_MAX>")]
    pub release: String,
    /// The time since the node's start, in milliseconds.
    pub uptime_ms: u64,
    /// The node's status in each of its Raft groups; at most [`STATUS_ROWS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, STATUS_ROWS_MAX>")]
    pub groups: Vec<GroupStatus>,
}

/// The status of a node as a member of one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupStatus {
    /// The group.
    pub group: GroupId,
    /// The member's role.
    pub role: Role,
    /// The member's term.
    pub term: Term,
    /// The leader, as far as the member knows.
    pub leader: Option<NodeId>,
    /// The first entry in the member's log.
    pub log_first: LogIndex,
    /// The last entry in the member's log.
    pub log_last: Position,
    /// Set if the member has lost entries at the end of its log. It doesn't vote until it has recovered them.
    pub lost_tail: Option<LostLogTail>,
    /// The last entry known to be committed.
    pub commit_index: LogIndex,
    /// The last applied entry.
    pub last_applied: Position,
    /// The number of blocks in the node's catalog.
    pub blocks: u64,
    /// The total size of the blocks in the node's catalog, in bytes.
    pub block_bytes: u64,
    /// Whether enough voters are up to date that one can fail without writes waiting for a lagging voter. Only the
    /// leader reports this.
    pub reserve: Option<QuorumSafetyMargin>,
    /// All members, with the node itself, at most [`STATUS_ROWS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, STATUS_ROWS_MAX>")]
    pub members: Vec<MemberStatus>,
}

/// What a node knows of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// The member.
    pub node: NodeId,
    /// Whether the member counts towards the quorum.
    pub kind: MemberKind,
    /// Whether the node reaches the member.
    pub connection: Connection,
    /// The member's address for clients, if known.
    pub address: Option<SocketAddr>,
    /// The last index at which the member's log is known to match the leader's. Only the leader reports this.
    pub match_index: Option<LogIndex>,
    /// An upper bound on the bytes of blocks that the member was missing about a second ago. Only the leader reports
    /// this.
    ///
    /// If the member needs entries that the leader has compacted, this is the size of all blocks, although the member
    /// may have most of them.
    pub payload_lag_bytes: Option<u64>,
}

/// Whether at least one voter more than a majority is nearly up to date with the leader's log. During a membership
/// change, this must hold for both the old and the new voters.
///
/// If not, the failure of an up-to-date voter stops all writes until another voter has copied the missing entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumSafetyMargin {
    /// No safety margin is possible, because the group has at most two voters.
    Impossible,
    /// At least one voter more than a majority is nearly up to date with the leader's log.
    Enough,
    /// Too few voters are nearly up to date with the leader's log: the failure of one of them would stop writes.
    Short {
        /// The voters that are far behind, at most [`STATUS_ROWS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, STATUS_ROWS_MAX>")]
        far: Vec<NodeId>,
    },
}

/// Whether a member counts towards the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MemberKind {
    /// The member votes, and counts towards the quorum.
    Voter,
    /// The member receives the log, but doesn't count towards the quorum.
    Learner,
    /// The membership change in progress makes the member a voter. It already counts towards the quorum.
    Joining,
    /// The membership change in progress removes the member. It still counts towards the quorum.
    Leaving,
}

/// Whether a node reaches a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Connection {
    /// The member is the node itself.
    Itself,
    /// The member is connected.
    Up,
    /// The member is not connected.
    Down,
}
