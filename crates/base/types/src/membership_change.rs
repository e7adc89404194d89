//! Changes of a group's configuration, and the reasons for a refusal.

use alloc::collections::BTreeSet;
use alloc::string::String;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::id::{Incarnation, NodeId};
use crate::membership::MEMBERS_MAX;
use crate::position::LogIndex;

/// A change of a group's configuration (Raft paper, section 6; thesis, chapter 4).
///
/// Every change is safe to repeat: a change that is already in effect succeeds and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Adds a node as a learner, which receives the log but doesn't count towards a quorum. An existing member keeps
    /// its role, and gets the new address if the address differs.
    AddLearner {
        /// A new id, never used before: see [`Membership::next_id`](crate::Membership::next_id).
        node: NodeId,
        /// The incarnation of the node's data directory.
        incarnation: Incarnation,
        /// The node's address, unless already known to the peers. At most
        /// [`ADDRESS_BYTES_MAX`](crate::membership::ADDRESS_BYTES_MAX) bytes.
        address: Option<String>,
    },
    /// Promotes learners to voters and removes members in a single step, for example to replace a member.
    Reconfigure {
        /// Learners to become voters. All must have caught up.
        promote: BTreeSet<NodeId>,
        /// Voters and learners to be removed. Their ids are never reused.
        remove: BTreeSet<NodeId>,
    },
    /// Reverts the change in progress, unless already committed.
    Revert,
}

/// Why a change was not started.
///
/// No entry was appended, so a retry is safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, Error)]
#[non_exhaustive]
pub enum MembershipChangeRefusal {
    /// This member is not the leader: ask the leader, if known.
    #[error("this member does not lead")]
    NotLeader {
        /// The leader, as far as known to this member.
        leader: Option<NodeId>,
    },
    /// Leadership is being transferred; ask again, here or at the new leader.
    #[error("leadership is being handed over to node {to}")]
    Transferring {
        /// The intended leader.
        to: NodeId,
    },
    /// The leader hasn't committed an entry of its term yet, and can't know which configuration is active on other
    /// members.
    #[error("the leader has not committed an entry of its term yet")]
    TermNotSettled,
    /// Another change is in progress; only one change at a time is possible.
    #[error("another change, begun at entry {index}, is under way")]
    InProgress {
        /// The log index of the latest entry of the membership change that is in progress.
        index: LogIndex,
    },
    /// A member with this id exists, but has a different incarnation.
    #[error("node {node} is a member with a different data directory (incarnation mismatch)")]
    OtherIncarnation {
        /// The id of the existing member.
        node: NodeId,
    },
    /// The id, or a higher id, was assigned before. Ids are never reused.
    #[error("node id {node} can't be assigned any more; the next one is {next}")]
    IdUsed {
        /// The rejected node id.
        node: NodeId,
        /// The lowest free id.
        next: NodeId,
    },
    /// The address is too long.
    #[error("the address of node {node} is too long")]
    AddressTooLong {
        /// The node whose address is too long.
        node: NodeId,
    },
    /// The id doesn't belong to a current or former member.
    #[error("node {node} is not a member")]
    NotAMember {
        /// The unknown node id.
        node: NodeId,
    },
    /// A node can't be promoted and removed at once.
    #[error("node {node} is both to be promoted and to be removed")]
    Contradiction {
        /// The node that the change would both promote and remove.
        node: NodeId,
    },
    /// A learner lacks entries or payloads: as a voter, the learner would leave the group with too few copies.
    #[error("node {node} hasn't caught up: it has the log up to entry {match_index} and needs it up to {needed}")]
    NotCaughtUp {
        /// The learner.
        node: NodeId,
        /// The last log index up to which the learner has both the entries and their payloads.
        match_index: LogIndex,
        /// The index that the learner must reach before it can be promoted.
        needed: LogIndex,
    },
    /// No voter would be left.
    #[error("the group would have no voter left")]
    NoVoters,
    /// The group has the maximum number of members.
    #[error("a group has at most {MEMBERS_MAX} members")]
    TooManyMembers,
    /// A majority of the old or of the new voters isn't responding, so the change could not be completed.
    #[error("a majority of the voters before or after the change is not responding")]
    QuorumSilent,
    /// No change is in progress.
    #[error("there is no membership change to abort")]
    NothingToRevert,
    /// The change was based on another configuration than the current one, and might undo a later change.
    #[error("the membership was changed meanwhile, at entry {index}")]
    Outdated {
        /// The index of the entry with the current configuration.
        index: LogIndex,
    },
}
