//! Makes applied log entries of running members unreadable in some runs.
//!
//! The damage is repaired when the member's process exits, because a member refuses to start with a damaged log.

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::{LogIndex, NodeId};
use tokio::time::{Instant, sleep};

use crate::simulation::clients::{read, write};
use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::run_state::{ProcessFault, SimulationRunState};

/// Damages a random log entry from time to time during the fault phase, and repairs all logs afterwards.
pub(crate) async fn damage_entries(run_state: Arc<SimulationRunState>) {
    let disks = &run_state.disks;
    while run_state.has_faults() {
        let running = Vec::from_iter(run_state.running.lock().keys().copied());
        if let Some(id) = running.get(disks.draw(0..running.len().max(1) as u64) as usize) {
            damage_applied_entry(&run_state, *id, disks.draw(0..4));
        }
        sleep(Duration::from_millis(disks.draw(1..400))).await;
    }
    disks.storages.lock().values().for_each(|storage| storage.log_disk().repair());
}

/// Lets one of three or more healthy voters fall behind, damages the entries that it lacks in other members' logs, and
/// checks that it still catches up.
pub(crate) async fn strand_a_follower(run_state: &SimulationRunState) -> Result<(), InvariantViolation> {
    let mut others = Vec::from_iter(run_state.members.lock().iter().copied());
    others.sort_by_key(|id| !run_state.leads(*id));
    let Some(late) = others.pop().filter(|_| others.len() >= 2) else { return Ok(()) };
    others.iter().for_each(|id| run_state.network.disconnect(late, *id));
    let missed = run_state.disks.draw(1..5);
    for _ in 0..missed {
        serve(run_state, others[0], "without a member").await?;
    }
    // Restart the other members to empty their entry caches, so that they must read the damaged entries from their
    // logs.
    others.iter().for_each(|id| run_state.strike(*id, ProcessFault::Restart));
    sleep(POLL_INTERVAL).await;
    for id in &others {
        serve(run_state, *id, "after a restart").await?;
    }

    others.sort_by_key(|id| !run_state.leads(*id));
    let damaged = run_state.disks.draw(1..others.len() as u64 + 1) as usize;
    // The number of newest entries not to damage, because members serve them from their caches: those appended since
    // the restart, which are the new term's first entry and one write per member.
    let cached = others.len() as u64 + 1;
    for id in &others[..damaged] {
        damage_applied_entry(run_state, *id, cached + run_state.disks.draw(0..missed));
    }
    // In half of the runs, disconnect so many other members that the quorum needs the lagging one.
    let leaving = if run_state.disks.draw(0..2) == 0 { others.len() / 2 } else { 0 };
    let (staying, leaving) = others.split_at(others.len() - leaving);
    for id in staying {
        leaving.iter().for_each(|other| run_state.network.disconnect(*id, *other));
        run_state.network.reconnect(late, *id);
    }
    serve(run_state, late, &format!("with damaged logs at {:?}, and without {leaving:?}", &others[..damaged])).await
}

/// Damages the entry that is `distance` entries before the last applied one, if the log has it.
fn damage_applied_entry(run_state: &SimulationRunState, id: NodeId, distance: u64) {
    let Some(applied) = run_state.node(id).map(|node| node.stats().last_applied) else { return };
    if let Some(storage) = run_state.disks.storages.lock().get(&id) {
        storage.log_disk().damage(LogIndex(applied.0.saturating_sub(distance)));
        run_state.report().damaged_entries += u64::from(storage.log_disk().is_damaged());
    }
}

/// Checks that a write and a read succeed at member `id` within `OUTAGE_MAX`.
async fn serve(run_state: &SimulationRunState, id: NodeId, situation: &str) -> Result<(), InvariantViolation> {
    let began = Instant::now();
    loop {
        let outcome = match run_state.node(id) {
            Some(node) => {
                write(run_state, &node).await.and(read(run_state, &node).await).map_err(|error| format!("{error:?}"))
            }
            None => Err("it doesn't run".to_owned()),
        };
        match outcome {
            Ok(()) => return Ok(()),
            Err(error) if began.elapsed() > OUTAGE_MAX => {
                return Err(Invariant::Recovers.broken(format_args!("{situation}, member {id} fails: {error}")));
            }
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The maximum time until a member must serve requests again. A leader offers a snapshot within three seconds, and
/// pauses for five after a failed transfer.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
