//! A member's status, for operators and metrics.

use std::collections::BTreeMap;

use blockraft_core::Status;
use blockraft_types::{GroupId, LogIndex, NodeId, Position, Role, Term};

/// The state of a member at a moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriverStatus {
    /// The group.
    pub group: GroupId,
    /// The consensus core: role, term, leader, positions, configuration, progress of the others.
    pub core: Status,
    /// Entries in the log, after the compacted end.
    pub log_entries: u64,
    /// Bytes of bodies in the log, perhaps with a few that a compaction or truncation has dropped.
    pub log_bytes: u64,
    /// Appends held back by the gate.
    pub held_appends: usize,
    /// Bytes of bodies in held appends.
    pub held_bytes: u64,
    /// Appends dropped after being held back, or on arrival behind held appends, since the start.
    pub held_dropped: u64,
    /// Proposals that wait for the gate.
    pub waiting_proposals: usize,
    /// Appends that wait for entries from the log.
    pub range_reads: usize,
    /// The followers whose next entry this leader can't read from its log, each with the error.
    pub stranded: BTreeMap<NodeId, String>,
    /// Persist batches on their way to the disk.
    pub persists_inflight: usize,
    /// How often the oldest persist batch was under way for at least the longest election timeout, since the start.
    pub persist_stalls: u64,
    /// Messages of peers dropped because the loop was behind, since the start.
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
