//! A member's status, for operators and metrics.

use std::collections::BTreeMap;

use blockraft_core::Status;
use blockraft_types::{GroupId, LogIndex, NodeId, Position, Role, Term};

/// The state of a member at a moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriverStatus {
    /// The group.
    pub group: GroupId,
    /// The status of the consensus core: role, term, leader, log positions, configuration, and the replication progress
    /// of the other members.
    pub core: Status,
    /// The number of entries in the log, excluding compacted ones.
    pub log_entries: u64,
    /// The total size of the entry bodies in the log. It may still include a few entries that were compacted or
    /// truncated.
    pub log_bytes: u64,
    /// The number of received appends that wait for the gate to admit them.
    pub held_appends: usize,
    /// The total body size of the appends that wait for the gate.
    pub held_bytes: u64,
    /// The number of appends dropped since the start, either while they waited for the gate or on arrival while others
    /// waited.
    pub held_dropped: u64,
    /// The number of proposals that are waiting for the append gate's check.
    pub waiting_proposals: usize,
    /// The number of outgoing appends that wait for their entries to be read from the log.
    pub range_reads: usize,
    /// The followers whose next entry this leader can't read from its log, each with the error.
    pub stranded: BTreeMap<NodeId, String>,
    /// The number of batches of log writes that are submitted, but not yet durable.
    pub persists_inflight: usize,
    /// The number of times since the start that the oldest batch of log writes was pending for at least the longest
    /// election timeout.
    pub persist_stalls: u64,
    /// The number of peer messages dropped since the start because the driver loop's queue was full.
    pub messages_dropped: u64,
}

/// The present role, term and leader of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleStatus {
    /// The role.
    pub role: Role,
    /// The term.
    pub term: Term,
    /// The leader of the term, if known.
    pub leader: Option<NodeId>,
}

impl DriverStatus {
    /// The member's id.
    #[must_use]
    pub const fn node(&self) -> NodeId {
        self.core.id
    }

    /// Role, term and leader.
    #[must_use]
    pub const fn role(&self) -> RoleStatus {
        RoleStatus { role: self.core.role, term: self.core.hard_state.term, leader: self.core.leader }
    }

    /// The last entry of the log.
    #[must_use]
    pub const fn last(&self) -> Position {
        self.core.last
    }

    /// The last entry known to be committed.
    #[must_use]
    pub const fn commit_index(&self) -> LogIndex {
        self.core.commit_index
    }
}
