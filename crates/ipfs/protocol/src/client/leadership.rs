//! The result of a leadership transfer.
//!
//! The order of all variants is part of the wire format.

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A successful leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderTransfer {
    /// This member has become the leader.
    Changed(NodeId),
    /// This member was already the leader.
    AlreadySo(NodeId),
}

/// Why the leader didn't transfer leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LeaderTransferRefusal {
    /// The node that got the request isn't the leader.
    #[error("the node isn't the leader")]
    NotLeader,
    /// The requested new leader isn't a member.
    #[error("node {0} isn't a member of the cluster")]
    NotAMember(NodeId),
    /// The requested new leader is a learner, or is being removed.
    #[error("node {0} isn't a voter, and only a voter can be the leader")]
    NotAVoter(NodeId),
    /// The requested new leader doesn't respond to the current leader.
    #[error("node {0} is down, or the leader can't reach it")]
    Down(NodeId),
    /// The requested new leader's disk is full, so it couldn't store new blocks.
    #[error("the disk of node {0} is full")]
    DiskFull(NodeId),
    /// The requested new leader lacks committed entries.
    #[error("node {0} is still catching up")]
    Behind(NodeId),
    /// No target was given, and no other voter is able to lead.
    #[error("no other voter is up, up to date and has free disk space")]
    NoCandidate,
    /// The transfer began, but the target didn't win an election. The leader may have changed.
    #[error("node {0} didn't become the leader in time")]
    NotElected(NodeId),
}
