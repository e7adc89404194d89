//! A member's observable state, for operators and metrics.

use alloc::collections::BTreeMap;

use blockraft_types::{HardState, LogIndex, LostLogTail, Membership, NodeId, Position, Role};

use crate::ready::{ActiveMembership, MembershipStatus};

/// The state of a member at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Status {
    /// The member.
    pub id: NodeId,
    /// The member's Raft role.
    pub role: Role,
    /// Term and vote.
    pub hard_state: HardState,
    /// The leader of the current term, if known.
    pub leader: Option<NodeId>,
    /// The position before the first entry, up to which the log is compacted.
    pub anchor: Position,
    /// The last entry of the log.
    pub last: Position,
    /// The last durable entry.
    pub durable_index: LogIndex,
    /// The last entry known to be committed.
    pub commit_index: LogIndex,
    /// The last entry that the state machine has applied.
    pub applied_index: LogIndex,
    /// The log may be compacted up to here. Compacting beyond [`held_by_all`](Self::held_by_all) makes some member need
    /// a snapshot.
    pub compactable_through: LogIndex,
    /// Every member is known to hold the log durably up to here.
    pub held_by_all: LogIndex,
    /// The total size of the bodies of uncommitted entries, in bytes.
    pub uncommitted_bytes: u64,
    /// The active configuration.
    pub membership: Membership,
    /// The index of the entry that contains `membership`. The configuration is committed once `commit_index` reaches
    /// it.
    pub membership_index: LogIndex,
    /// The entries lost from the end of the log, until the log has regained them. While this is set, the member doesn't
    /// vote or campaign.
    pub lost_tail: Option<LostLogTail>,
    /// The target of a transfer of leadership.
    pub transferring_to: Option<NodeId>,
    /// The progress of the other members; empty unless this member leads.
    pub progress: BTreeMap<NodeId, ProgressStatus>,
}

impl Status {
    /// Returns the active configuration, with its index and whether it is committed.
    #[must_use]
    pub fn active_membership(&self) -> ActiveMembership {
        let committed = self.membership_index <= self.commit_index;
        let membership_status = if committed { MembershipStatus::Committed } else { MembershipStatus::Appended };
        ActiveMembership { membership: self.membership.clone(), index: self.membership_index, membership_status }
    }
}

/// The progress of a follower, as known to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProgressStatus {
    /// How the leader sends entries.
    pub state: ProgressState,
    /// The last entry known to be durable on the follower.
    pub match_index: LogIndex,
    /// The next entry to send.
    pub next_index: LogIndex,
    /// Appends not yet acknowledged.
    pub inflight_messages: usize,
    /// The total size of the entry bodies in unacknowledged appends, in bytes.
    pub inflight_bytes: u64,
    /// Ticks since the leader last heard from the follower.
    pub silent_ticks: u32,
    /// The entry that the follower can't append until its payload has arrived, if any.
    pub waiting_for: Option<LogIndex>,
}

/// How a leader sends entries to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProgressState {
    /// The last entry that both logs share is unknown, so the leader sends one append at a time to find it.
    Probe,
    /// The logs match, so appends are pipelined up to the in-flight limit.
    Replicate,
    /// The follower needs entries that are compacted here: a snapshot is offered.
    Snapshot,
    /// The follower lost entries that it had acknowledged. It gets no appends and doesn't count towards a quorum.
    Fenced,
}
