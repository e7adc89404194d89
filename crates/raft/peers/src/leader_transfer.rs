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

    /// Whether a failed transfer attempt is retried until the deadline. If not, the only attempt waits up to one
    /// request timeout for the election, even past the deadline.
    const REPEATS: bool;

    /// Returns the voter that should become the leader, if it is ready to take over or already leads.
    ///
    /// # Errors
    /// The reason why the transfer can't begin now.
    fn target(&self) -> Result<NodeId, Self::Error>;

    /// Whether this error from [`target`](Self::target) is temporary, so that the transfer should wait and try again.
    fn is_temporary(error: &Self::Error) -> bool;

    /// The error when `to` was asked to take over, and didn't in time.
    fn not_elected(to: NodeId) -> Self::Error;

    /// Asks the leader, if that is another member, to call [`PeerRequests::hand_over`]. The default does nothing, so a
    /// transfer then works only when it is requested at the leader.
    fn send(&self, _leader: NodeId, _term: Term, _to: NodeId) {}
}

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    /// Transfers leadership to the target that `plan` chooses, waiting until `deadline` for it to be ready. Returns the
    /// target's id once it leads.
    ///
    /// For the rest of that term, the target doesn't pass leadership on to a member of higher priority.
    ///
    /// # Errors
    /// The errors that `plan` produces. The transfer may still happen after [`LeaderTransferPolicy::not_elected`].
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
            // Record the operator's choice before the election, so that this member's first health report already tells
            // the new leader to keep the leadership regardless of priorities.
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

/// The pause between two checks whether the target of a leadership transfer is ready to take over.
const PAUSE: Duration = Duration::from_millis(20);

/// The maximum number of transfer attempts per request timeout. It is small because each failed attempt blocks all
/// writes for an election timeout.
const ATTEMPTS_MAX: u32 = 4;
