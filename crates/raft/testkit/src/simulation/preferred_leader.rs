//! Checks that leadership settles at a member of the highest priority.

use core::time::Duration;

use blockraft_raft::{NodeId, Term};
use tokio::time::{Instant, sleep};

use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::run_state::SimulationRunState;

/// Checks that a member with the highest priority becomes the leader after the fault phase, and stays the leader.
pub(crate) async fn check_preferred_leader(run_state: &SimulationRunState) -> Result<(), InvariantViolation> {
    let priorities = &run_state.priorities;
    let Some(highest) = highest_of_unequal(run_state) else { return Ok(()) };
    let may_lead = |(id, term): &(NodeId, Term)| {
        priorities.of(*id) == highest || priorities.overrides.lock().get(id).is_some_and(|last| term <= last)
    };
    let began = Instant::now();
    while !leader(run_state).as_ref().is_some_and(may_lead) {
        if began.elapsed() > MOVE_TIME_MAX {
            let found = leader(run_state);
            return Err(Invariant::Prefers.broken(format_args!("the leader {found:?} doesn't have priority {highest}")));
        }
        sleep(POLL_INTERVAL).await;
    }
    if leader(run_state).is_some_and(|(id, _)| priorities.of(id) == highest) {
        run_state.report().preferred_leaders += 1;
        check_leader_stays(run_state).await?;
    }
    Ok(())
}

/// Checks that the leader doesn't change for `STAY_TIME`. The current leader must have the highest priority, or have
/// been chosen by an explicit transfer.
pub(crate) async fn check_leader_stays(run_state: &SimulationRunState) -> Result<(), InvariantViolation> {
    if highest_of_unequal(run_state).is_none() {
        return Ok(());
    }
    let before = leader(run_state);
    sleep(STAY_TIME).await;
    let after = leader(run_state);
    if before == after {
        return Ok(());
    }
    Err(Invariant::Prefers.broken(format_args!("without a fault, leadership moved from {before:?} to {after:?}")))
}

/// Returns the highest leader priority among the members; `None` if all members have the same priority.
fn highest_of_unequal(run_state: &SimulationRunState) -> Option<i32> {
    let all = Vec::from_iter(run_state.members.lock().iter().map(|id| run_state.priorities.of(*id)));
    all.iter().max().copied().filter(|highest| all.iter().any(|other| other != highest))
}

fn leader(run_state: &SimulationRunState) -> Option<(NodeId, Term)> {
    let running = run_state.running.lock();
    let leaders = running.iter().filter(|(_, node)| node.is_leader()).map(|(id, node)| (*id, node.current_term()));
    leaders.max_by_key(|(_, term)| *term)
}

/// The maximum time for leadership to reach the preferred member. A member whose snapshot has failed is unfit to lead
/// for 300 seconds, and must then stay healthy for up to 384 seconds.
pub(crate) const MOVE_TIME_MAX: Duration = Duration::from_secs(700);

/// How long the leader must stay unchanged. This outlasts the first two delays, of three and six seconds, after which a
/// leader transfers to a preferred member.
const STAY_TIME: Duration = Duration::from_secs(7);

const POLL_INTERVAL: Duration = Duration::from_millis(100);
