//! Gives the members leader priorities in some runs, and checks that leadership settles at the best one.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_raft::{NodeId, Term};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::time::{Instant, sleep};

use crate::simulation::failure::{Breach, Law};
use crate::simulation::world::World;

pub(crate) struct Priorities {
    /// By id, repeating. `None` in a run without priorities.
    table: Option<[i32; 16]>,
    /// By target of an explicit transfer: the last term for which the transfer may override the priorities.
    pub(crate) overrides: Mutex<BTreeMap<NodeId, Term>>,
}

impl Priorities {
    /// Has a random stream of its own, so that it doesn't change the seed's other choices.
    pub(crate) fn new(seed: u64) -> Self {
        let mut chance = StdRng::seed_from_u64(!seed);
        let table = chance.random_ratio(1, 4).then(|| core::array::from_fn(|_| chance.random_range(-1..3)));
        Self { table, overrides: Mutex::default() }
    }

    pub(crate) fn of(&self, id: NodeId) -> i32 {
        self.table.map_or(0, |table| table[id.0 as usize % table.len()])
    }
}

/// After the faults, a member of the highest priority must get the leadership and keep it.
pub(crate) async fn check_preferred_leader(world: &World) -> Result<(), Breach> {
    let priorities = &world.priorities;
    let Some(highest) = highest_of_unequal(world) else { return Ok(()) };
    let may_lead = |(id, term): &(NodeId, Term)| {
        priorities.of(*id) == highest || priorities.overrides.lock().get(id).is_some_and(|last| term <= last)
    };
    let began = Instant::now();
    while !leader(world).as_ref().is_some_and(may_lead) {
        if MOVE_TIME_MAX < began.elapsed() {
            let found = leader(world);
            return Err(Law::Prefers.broken(format_args!("the leader {found:?} doesn't have priority {highest}")));
        }
        sleep(POLL_INTERVAL).await;
    }
    if leader(world).is_some_and(|(id, _)| priorities.of(id) == highest) {
        world.report().preferred_leaders += 1;
        check_leader_stays(world).await?;
    }
    Ok(())
}

/// The leader has the highest priority, or was chosen by an explicit transfer.
pub(crate) async fn check_leader_stays(world: &World) -> Result<(), Breach> {
    if highest_of_unequal(world).is_none() {
        return Ok(());
    }
    let before = leader(world);
    sleep(STAY_TIME).await;
    let after = leader(world);
    if before == after {
        return Ok(());
    }
    Err(Law::Prefers.broken(format_args!("without a fault, leadership moved from {before:?} to {after:?}")))
}

/// The highest priority of a member, unless all have the same.
fn highest_of_unequal(world: &World) -> Option<i32> {
    let all = Vec::from_iter(world.members.lock().iter().map(|id| world.priorities.of(*id)));
    all.iter().max().copied().filter(|highest| all.iter().any(|other| other != highest))
}

fn leader(world: &World) -> Option<(NodeId, Term)> {
    let running = world.running.lock();
    let leaders = running.iter().filter(|(_, node)| node.is_leader()).map(|(id, node)| (*id, node.current_term()));
    leaders.max_by_key(|(_, term)| *term)
}

/// A member whose snapshot has failed is unfit for 300 seconds, and the longest probation takes 384.
pub(crate) const MOVE_TIME_MAX: Duration = Duration::from_secs(700);

/// Outlasts the first two probations.
const STAY_TIME: Duration = Duration::from_secs(7);

const POLL_INTERVAL: Duration = Duration::from_millis(100);
