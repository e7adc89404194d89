//! The run of one seed: faults, a rest, a request at every member, and perhaps a long strain on one, or damaged logs.

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::internal::Tasks;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep_until, timeout};

use crate::simulation::clients::{make_requests, read, write};
use crate::simulation::damage::{damage_entries, strand_a_follower};
use crate::simulation::drills::run_drills;
use crate::simulation::failure::{Violation, Invariant};
use crate::simulation::maintenance::{compare, snapshot, transfer};
use crate::simulation::model::Model;
use crate::simulation::nemesis::make_faults;
use crate::simulation::operator::Operator;
use crate::simulation::preferred_leader::{MOVE_TIME_MAX, check_leader_stays, check_preferred_leader};
use crate::simulation::report::Report;
use crate::simulation::app_faults::strain_one_member;
use crate::simulation::checked_app::Checker;
use crate::simulation::run_state::{FAULT_TIME, RunState};

/// Adds the run to `report`.
pub(crate) fn run(model: &Arc<Model>, seed: u64, mut report: Report) -> Result<Report, Violation> {
    report.seeds += 1;
    let ((breaches, mut found), (ledger, replies, latest, snapshots, strains)) = (mpsc::channel(1), Default::default());
    let judge = Arc::new(Checker {
        model: Arc::clone(model),
        ledger,
        replies,
        latest,
        snapshots,
        strains,
        report: Mutex::new(report),
        breaches,
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without I/O needs no resources").block_on(Tasks::run(|tasks| async move {
        let world = Arc::new(RunState::new(judge, tasks, seed));
        let played = tokio::select! {
            biased;
            Some(breach) = found.recv() => return Err(breach),
            played = timeout(RUN_TIME_MAX + MOVE_TIME_MAX, play(&world)) => played,
        };
        found.try_recv().map_or(Ok(()), Err)?;
        played.unwrap_or_else(|_| Err(Invariant::Recovers.broken("a request never ended"))).map_err(|breach| {
            breach.law.broken(format_args!("{}\n  members: {:?}", breach.finding, world.running.lock().values()))
        })?;
        Invariant::NeverPanics.catching(|| run_drills(&world.judge, &mut world.fork()))?;
        Ok(world.report().clone())
    }))
}

async fn play(world: &Arc<RunState>) -> Result<(), Violation> {
    let (open, mut requests) = mpsc::channel(1);
    world.tasks.spawn(make_requests(Arc::clone(world), open));
    world.tasks.spawn(make_faults(Arc::clone(world)));
    if world.disks.get_damaged {
        world.tasks.spawn(damage_entries(Arc::clone(world)));
    }
    Operator::run(world).await?;
    requests.recv().await;
    sleep_until(world.began + FAULT_TIME + REST).await;
    let last_failure = world.judge.snapshots.lock().last_failure;
    sleep_until(last_failure.map_or(world.began, |failed| failed + TRANSFER_PAUSE + REST)).await;
    let members = world.members.lock().clone();
    for id in &members {
        let broken = |what: &str| Invariant::Recovers.broken(format_args!("after the faults, member {id} {what}"));
        let failed = |error| broken(&format!("fails: {error:?}"));
        let node = world.node(*id).ok_or_else(|| broken("doesn't start"))?;
        read(world, &node).await.map_err(failed)?;
        write(world, &node).await.map_err(failed)?;
        let known = node.members().await.map_err(failed)?;
        if !known.voters.keys().eq(&members) || known.members().count() != members.len() {
            return Err(broken(&format!("has {known:?} instead of the voters {members:?}")));
        }
        if members.last() == Some(id) {
            snapshot(world, &node).await.map_err(failed)?;
            let comparison = compare(world, &node).await.map_err(failed)?;
            if !comparison.all_equal() {
                return Err(broken(&format!("can't compare all replicas: {comparison:?}")));
            }
            check_preferred_leader(world).await?;
            let target = world.victim();
            transfer(world, &node, target).await.map_err(failed)?;
            if !world.leads(target) {
                return Err(broken(&format!("transferred leadership to member {target}, which doesn't lead")));
            }
            check_leader_stays(world).await?;
        }
    }
    if world.has_delays && members.len() >= 3 {
        strain_one_member(world).await?;
    }
    if world.disks.get_damaged { strand_a_follower(world).await } else { Ok(()) }
}

/// The time from the end of the faults until no request may fail.
const REST: Duration = Duration::from_secs(2);

/// How long a leader waits after it failed to write a snapshot for a peer.
const TRANSFER_PAUSE: Duration = Duration::from_secs(5);

const RUN_TIME_MAX: Duration = Duration::from_secs(120);
