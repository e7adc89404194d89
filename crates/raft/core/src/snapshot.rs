//! A snapshot as the core sees it: the last entry covered, and the active configuration there.
//!
//! The state itself never enters the core. A leader offers a snapshot when a follower lacks entries that the leader has
//! compacted. The follower's driver gets the snapshot by its own means, makes it durable, and submits
//! [`Input::InstallSnapshot`](crate::Input). Only then does the core drop the log (Raft paper, section 7).

use blockraft_types::{LogIndex, Membership, NodeId};

use crate::log_point::PositionWithDigest;

/// The state of the group at one point of the log, complete and durable at this member.
///
/// The creator guarantees that `point` is committed: some member had applied the entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last entry covered.
    pub point: PositionWithDigest,
    /// The active configuration at `point`.
    pub membership: Membership,
    /// The index of the entry that contains `membership`; zero for the initial configuration.
    pub membership_index: LogIndex,
}

/// A leader's offer of a snapshot, repeated with every heartbeat until the follower's log reaches the position `least`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotOffer {
    /// The leader that offers the snapshot.
    pub from: NodeId,
    /// The earliest log position that the snapshot has to cover. The leader can send all later entries from its log.
    pub least: PositionWithDigest,
}
