//! Transfers leadership at an operator's request.
//!
//! Writes pause during a transfer, so one begins only when its target is ready. No step waits for a state machine.

use core::time::Duration;

use blockraft_driver::{AppendGate, RoleStatus, StateMachine};
use blockraft_types::{NodeId, Term};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::conditions::announce_choice;
use crate::requests::PeerRequests;

/// The choices that the caller of [`PeerRequests::transfer_leadership`] makes: the target, retries and errors.
pub trait LeaderTransferPolicy {
    /// Why the transfer failed, in the caller's terms.
    type Error;

    /// Whether a failed attempt is repeated until the deadline. A single attempt gets one request timeout for its
    /// election, beyond the deadline.
    const REPEATS: bool;

    /// The voter that leads already, or is ready to take over.
    ///
    /// # Errors
    /// Why no transfer should begin now.
    fn target(&self) -> Result<NodeId, Self::Error>;

    /// Whether it is worth waiting for this error of [`target`](Self::target) to pass.
    fn is_temporary(error: &Self::Error) -> bool;

    /// The error when `to` was asked to take over, and didn't in time.
    fn not_elected(to: NodeId) -> Self::Error;

    /// Asks another member to call [`PeerRequests::hand_over`]. By default, only the leader can transfer leadership.
    fn send(&self, _leader: NodeId, _term: Term, _to: NodeId) {}
}

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    /// Waits until `deadline` for the plan's target to be ready, hands over to it, and returns it once it leads.
    ///
    /// For the rest of that term, the target doesn't hand over to a member of higher priority.
    ///
    /// # Errors
    /// Those of the plan. The transfer may still happen after [`LeaderTransferPolicy::not_elected`].
    pub async fn transfer_leadership<P: LeaderTransferPolicy + Sync>(
        &self,
        plan: &P,
        deadline: Instant,
    ) -> Result<NodeId, P::Error> {
        let mut roles = self.driver().roles();
        let time_max = self.shared.request_timeout;
        let mut has_asked = false;
        loop {
            let target = match plan.target() {
                Err(error) if P::is_temporary(&error) && Instant::now() < deadline => None,
                target => Some(target?),
            };
            let Some(to) = target else {
                sleep(PAUSE).await;
                continue;
            };
            let RoleStatus { term, leader, .. } = *roles.borrow();
            // Set before the election, so that this member's first report to the new leader says that it must stay.
            self.driver().choose_leader(to, if leader == Some(to) { term } else { term.next() });
            match leader {
                Some(leader) if leader == to => return Ok(to),
                _ if has_asked && Instant::now() >= deadline => return Err(P::not_elected(to)),
                Some(leader) if leader == self.shared.own.node => self.hand_over(term, to),
                Some(leader) => plan.send(leader, term, to),
                None => {}
            }
            has_asked = true;
            if !P::REPEATS {
                let elected = roles.wait_for(|role| role.leader.is_some() && role.leader != leader);
                let _elected_or_late = timeout(time_max, elected).await.is_ok();
                return if roles.borrow().leader == Some(to) { Ok(to) } else { Err(P::not_elected(to)) };
            }
            let next_attempt = deadline.min(Instant::now() + time_max / ATTEMPTS_MAX);
            let _elected_or_due =
                timeout_at(next_attempt, roles.wait_for(|role| role.leader == Some(to))).await.is_ok();
        }
    }

    /// Starts a transfer if this member leads in `term`, so that a late request doesn't depose a later leader.
    pub fn hand_over(&self, term: Term, to: NodeId) {
        if self.driver().roles().borrow().term == term {
            self.driver().choose_leader(to, term.next());
            announce_choice(self, to);
            let _stop_is_reported_elsewhere = self.driver().transfer_leadership(to);
        }
    }
}

/// The pause between two checks of a target that isn't ready.
const PAUSE: Duration = Duration::from_millis(20);

/// Attempts are limited because each failed one blocks all writes for an election timeout.
const ATTEMPTS_MAX: u32 = 4;
