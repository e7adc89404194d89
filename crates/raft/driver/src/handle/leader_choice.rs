//! The `DriverHandle` methods that influence which member leads.

use blockraft_types::{NodeId, Term};

use crate::gate::AppendGate;
use crate::handle::DriverHandle;
use crate::state_machine::StateMachine;

impl<SM: StateMachine, G: AppendGate> DriverHandle<SM, G> {
    /// Sets this member's [priority](crate::MemberHealthReport::priority). Call it before the first report is sent.
    #[doc(hidden)]
    pub fn set_leader_priority(&self, priority: i32) {
        self.shared.choice.lock().priority = priority;
        self.shared.condition.send_if_modified(|shown| core::mem::replace(&mut shown.priority, priority) != priority);
    }

    /// Notes that an operator wants `leader` to lead for all of `term`, whatever its priority.
    #[doc(hidden)]
    pub fn choose_leader(&self, leader: NodeId, term: Term) {
        self.shared.choice.lock().leader = Some((leader, term));
    }

    /// Whether another member has reported a different priority than this one's. Members report only to the leader.
    #[doc(hidden)]
    #[must_use]
    pub fn priorities_differ(&self) -> bool {
        self.shared.choice.lock().priorities_differ
    }

    /// The arguments of the last call of [`choose_leader`](Self::choose_leader).
    #[doc(hidden)]
    #[must_use]
    pub fn chosen_leader(&self) -> Option<(NodeId, Term)> {
        self.shared.choice.lock().leader
    }
}
