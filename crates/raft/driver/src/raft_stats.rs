//! A member's main statistics, for monitoring.

use blockraft_types::{LogIndex, NodeId, Role, Term};
use serde::{Deserialize, Serialize};

use crate::gate::AppendGate;
use crate::handle::DriverHandle;
use crate::state_machine::StateMachine;
use crate::status::RoleStatus;

/// A member's main statistics, as the member itself sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RaftStats {
    /// The member.
    pub node_id: NodeId,
    /// The member's role.
    pub state: Role,
    /// The current term.
    pub term: Term,
    /// The leader of the term, if known.
    pub leader: Option<NodeId>,
    /// The number of entries in the log, without the compacted ones.
    pub log_size: u64,
    /// The last entry known to be committed. Never below `last_applied`.
    pub commit_index: LogIndex,
    /// The last entry that the state machine has applied.
    pub last_applied: LogIndex,
}

impl RaftStats {
    /// The statistics of a member that hasn't started: a learner, since it has no vote yet, with an empty log.
    #[must_use]
    pub const fn new(node_id: NodeId) -> Self {
        Self {
            node_id,
            state: Role::Learner,
            term: Term(0),
            leader: None,
            log_size: 0,
            commit_index: LogIndex::ZERO,
            last_applied: LogIndex::ZERO,
        }
    }

    /// The statistics of a driver's member. `log_size` and `commit_index` may be a tick old; the others are current.
    #[must_use]
    pub fn of<SM: StateMachine, G: AppendGate>(driver: &DriverHandle<SM, G>) -> Self {
        let status = driver.status();
        let last_applied = driver.applied_index();
        let RoleStatus { role: state, term, leader } = *driver.roles().borrow();
        let commit_index = status.commit_index().max(last_applied);
        Self { node_id: driver.node(), state, term, leader, log_size: status.log_entries, commit_index, last_applied }
    }
}
