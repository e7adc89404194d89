//! Runs one seed: a fault phase, a recovery period, and a check that every member serves requests. Some seeds then add
//! a long application fault at one member, or damaged logs.

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::internal::ScopedTasks;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep_until, timeout};

use crate::simulation::app_faults::inject_app_fault;
use crate::simulation::checked_app::InvariantChecker;
use crate::simulation::clients::{make_requests, read, write};
use crate::simulation::damage::{damage_entries, strand_a_follower};
use crate::simulation::drills::run_drills;
use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::maintenance::{compare, snapshot, transfer};
use crate::simulation::model::AppUnderTest;
use crate::simulation::nemesis::make_faults;
use crate::simulation::operator::SimulatedOperator;
use crate::simulation::preferred_leader::{MOVE_TIME_MAX, check_leader_stays, check_preferred_leader};
use crate::simulation::report::Report;
use crate::simulation::run_state::{FAULT_TIME, SimulationRunState};

/// Runs one seed, and adds its counts to `report`.
pub(crate) fn run(model: &Arc<AppUnderTest>, seed: u64, mut report: Report) -> Result<Report, InvariantViolation> {
    report.seeds += 1;
    let (violations, mut found) = mpsc::channel(1);
    let (ledger, replies, latest, snapshots, app_faults) = Default::default();
    let checker = Arc::new(InvariantChecker {
        model: Arc::clone(model),
        ledger,
        replies,
        latest,
        snapshots,
        app_faults,
        report: Mutex::new(report),
        violations,
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without I/O needs no resources").block_on(ScopedTasks::run(|tasks| async move {
        let run_state = Arc::new(SimulationRunState::new(checker, tasks, seed));
        let played = tokio::select! {
            biased;
            Some(violation) = found.recv() => return Err(violation),
            played = timeout(RUN_TIME_MAX + MOVE_TIME_MAX, play(&run_state)) => played,
        };
        found.try_recv().map_or(Ok(()), Err)?;
        played.unwrap_or_else(|_| Err(Invariant::Recovers.broken("a request never completed"))).map_err(
            |violation| {
                violation.invariant.broken(format_args!(
                    "{}\n  members: {:?}",
                    violation.finding,
                    run_state.running.lock().values()
                ))
            },
        )?;
        Invariant::NeverPanics.catching(|| run_drills(&run_state.checker, &mut run_state.fork()))?;
        Ok(run_state.report().clone())
    }))
}

async fn play(run_state: &Arc<SimulationRunState>) -> Result<(), InvariantViolation> {
    let (open, mut requests) = mpsc::channel(1);
    run_state.tasks.spawn(make_requests(Arc::clone(run_state), open));
    run_state.tasks.spawn(make_faults(Arc::clone(run_state)));
    if run_state.disks.damages_logs {
        run_state.tasks.spawn(damage_entries(Arc::clone(run_state)));
    }
    SimulatedOperator::run(run_state).await?;
    requests.recv().await;
    sleep_until(run_state.began + FAULT_TIME + REST).await;
    let last_failure = run_state.checker.snapshots.lock().last_failure;
    sleep_until(last_failure.map_or(run_state.began, |failed| failed + TRANSFER_PAUSE + REST)).await;
    let members = run_state.members.lock().clone();
    for id in &members {
        let broken = |what: &str| Invariant::Recovers.broken(format_args!("after the faults, member {id} {what}"));
        let failed = |error| broken(&format!("fails: {error:?}"));
        let node = run_state.node(*id).ok_or_else(|| broken("doesn't start"))?;
        read(run_state, &node).await.map_err(failed)?;
        write(run_state, &node).await.map_err(failed)?;
        let known = node.members().await.map_err(failed)?;
        if !known.voters.keys().eq(&members) || known.members().count() != members.len() {
            return Err(broken(&format!("has {known:?} instead of the voters {members:?}")));
        }
        if members.last() == Some(id) {
            snapshot(run_state, &node).await.map_err(failed)?;
            let comparison = compare(run_state, &node).await.map_err(failed)?;
            if !comparison.all_equal() {
                return Err(broken(&format!("can't compare all replicas: {comparison:?}")));
            }
            check_preferred_leader(run_state).await?;
            let target = run_state.victim();
            transfer(run_state, &node, target).await.map_err(failed)?;
            if !run_state.leads(target) {
                return Err(broken(&format!("transferred leadership to member {target}, which doesn't lead")));
            }
            check_leader_stays(run_state).await?;
        }
    }
    if run_state.has_delays && members.len() >= 3 {
        inject_app_fault(run_state).await?;
    }
    if run_state.disks.damages_logs { strand_a_follower(run_state).await } else { Ok(()) }
}

/// The recovery period after the fault phase. Once it is over, every request must succeed.
const REST: Duration = Duration::from_secs(2);

/// How long a leader waits before it tries again after it failed to write a snapshot for a peer.
const TRANSFER_PAUSE: Duration = Duration::from_secs(5);

const RUN_TIME_MAX: Duration = Duration::from_secs(120);
