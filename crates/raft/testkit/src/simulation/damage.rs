//! Makes applied log entries of running members unreadable in some runs.
//!
//! The damage ends with its process, because a start refuses a damaged log.

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::{LogIndex, NodeId};
use tokio::time::{Instant, sleep};

use crate::simulation::clients::{read, write};
use crate::simulation::failure::{Violation, Invariant};
use crate::simulation::run_state::{ProcessFault, RunState};

/// Damages an entry now and then, among the other faults.
pub(crate) async fn damage_entries(world: Arc<RunState>) {
    let disks = &world.disks;
    while world.has_faults() {
        let running = Vec::from_iter(world.running.lock().keys().copied());
        if let Some(id) = running.get(disks.draw(0..running.len().max(1) as u64) as usize) {
            damage_applied_entry(&world, *id, disks.draw(0..4));
        }
        sleep(Duration::from_millis(disks.draw(1..400))).await;
    }
    disks.storages.lock().values().for_each(|storage| storage.log_disk().repair());
}

/// Damages entries that one of three or more healthy voters lacks, and checks that it catches up.
pub(crate) async fn strand_a_follower(world: &RunState) -> Result<(), Violation> {
    let mut others = Vec::from_iter(world.members.lock().iter().copied());
    others.sort_by_key(|id| !world.leads(*id));
    let Some(late) = others.pop().filter(|_| others.len() >= 2) else { return Ok(()) };
    others.iter().for_each(|id| world.network.disconnect(late, *id));
    let missed = world.disks.draw(1..5);
    for _ in 0..missed {
        serve(world, others[0], "without a member").await?;
    }
    // After a start, a member has no entries in memory.
    others.iter().for_each(|id| world.strike(*id, ProcessFault::Restart));
    sleep(POLL_INTERVAL).await;
    for id in &others {
        serve(world, *id, "after a restart").await?;
    }

    others.sort_by_key(|id| !world.leads(*id));
    let damaged = world.disks.draw(1..others.len() as u64 + 1) as usize;
    // The entries that are in memory again: the new term's first one, and a write for each member.
    let cached = others.len() as u64 + 1;
    for id in &others[..damaged] {
        damage_applied_entry(world, *id, cached + world.disks.draw(0..missed));
    }
    // Perhaps so many others leave that the quorum needs the late member.
    let leaving = if world.disks.draw(0..2) == 0 { others.len() / 2 } else { 0 };
    let (staying, leaving) = others.split_at(others.len() - leaving);
    for id in staying {
        leaving.iter().for_each(|other| world.network.disconnect(*id, *other));
        world.network.reconnect(late, *id);
    }
    serve(world, late, &format!("with damaged logs at {:?}, and without {leaving:?}", &others[..damaged])).await
}

/// Damages the entry that is `distance` entries before the last applied one, if the log has it.
fn damage_applied_entry(world: &RunState, id: NodeId, distance: u64) {
    let Some(applied) = world.node(id).map(|node| node.stats().last_applied) else { return };
    if let Some(storage) = world.disks.storages.lock().get(&id) {
        storage.log_disk().damage(LogIndex(applied.0.saturating_sub(distance)));
        world.report().damaged_entries += u64::from(storage.log_disk().is_damaged());
    }
}

/// A write and a read at the member `id` must succeed in time.
async fn serve(world: &RunState, id: NodeId, situation: &str) -> Result<(), Violation> {
    let began = Instant::now();
    loop {
        let outcome = match world.node(id) {
            Some(node) => write(world, &node).await.and(read(world, &node).await).map_err(|error| format!("{error:?}")),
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

/// A leader offers a snapshot after three seconds at the latest, and pauses for five after a transfer that has failed.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
