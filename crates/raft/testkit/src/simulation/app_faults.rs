//! Makes one member's application slow, hang or fail, and checks that the others keep serving.

use core::time::Duration;
use std::sync::{Arc, Weak};

use blockraft_raft::internal::StorageWorkKind;
use blockraft_raft::{Error, NodeId};
use tokio::time::{Instant, sleep};

use crate::addresses::placeholder;
use crate::simulation::checked_app::{AppFault, SimulatedNode};
use crate::simulation::clients::{read, write, write_padded};
use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::maintenance::transfer;
use crate::simulation::run_state::SimulationRunState;

impl AppFault {
    fn draw(run_state: &SimulationRunState) -> Self {
        let all =
            [Self::SlowApply, Self::HangingApply, Self::HangingSnapshot, Self::HangingRestore, Self::FailingSnapshot];
        all[run_state.draw(0..5) as usize]
    }

    const fn blocks(self, work: StorageWorkKind) -> bool {
        matches!(
            (self, work),
            (Self::HangingApply, StorageWorkKind::Apply(_))
                | (Self::HangingSnapshot, StorageWorkKind::Flush | StorageWorkKind::Export)
                | (Self::HangingRestore, StorageWorkKind::Restore)
        )
    }
}

/// Simulates the time that `work` takes on member `id`, including any injected slowness or hang.
pub(crate) async fn delay(run_state: Weak<SimulationRunState>, id: NodeId, work: StorageWorkKind) {
    let Some(run_state) = run_state.upgrade() else { return };
    let began = Instant::now();
    let app_fault = || run_state.checker.app_faults.lock().get(&id).copied();
    let slow_time =
        if let StorageWorkKind::Apply(commands) = work { SLOW_COMMAND * commands as u32 } else { Duration::ZERO };
    if run_state.one_in(4) {
        run_state.wait(1..4).await;
    }
    while app_fault().is_some_and(|now| now.blocks(work) || now == AppFault::SlowApply && began.elapsed() < slow_time) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Injects a brief application fault into `victim` during the fault phase.
pub(crate) async fn inject_brief_app_fault(run_state: Arc<SimulationRunState>, victim: NodeId) {
    begin(&run_state, victim);
    run_state.outage().await;
    run_state.checker.app_faults.lock().remove(&victim);
}

/// Injects an application fault into one of three or more healthy voters, under enough writes to fill the logs several
/// times.
pub(crate) async fn inject_app_fault(run_state: &SimulationRunState) -> Result<(), InvariantViolation> {
    let victim = run_state.pick(run_state.members.lock().iter().copied()).filter(|_| run_state.one_in(3));
    let victim = victim.or_else(|| run_state.members.lock().iter().copied().find(|id| run_state.leads(*id)));
    let Some((victim, victim_node)) = victim.and_then(|id| Some((id, run_state.node(id)?))) else { return Ok(()) };
    run_state.report().strained_leaders += u64::from(run_state.leads(victim));
    let app_fault = begin(run_state, victim);
    let broken =
        |what: String| Invariant::Isolates.broken(format_args!("with {app_fault:?} at member {victim}, {what}"));
    let others = Vec::from_iter(run_state.running.lock().iter().map(|(id, node)| (*id, node.clone())));
    let others =
        Vec::from_iter(others.into_iter().filter(|(id, _)| *id != victim && run_state.members.lock().contains(id)));
    if app_fault == AppFault::HangingRestore {
        others.iter().for_each(|(id, _)| run_state.network.disconnect(victim, *id));
    }
    keep_writing(run_state, victim, &others).await.map_err(broken)?;

    let ((_, requester), (target, _)) = (&others[0], &others[1]);
    let serve = async {
        transfer(run_state, requester, *target).await?;
        requester.demote_member(victim).await?;
        for (_, node) in &others {
            write(run_state, node).await?;
            read(run_state, node).await?;
        }
        Ok(())
    };
    serve.await.map_err(|error: Error| broken(format!("another member fails: {error:?}")))?;

    run_state.checker.app_faults.lock().remove(&victim);
    let recovered =
        async { victim_node.wait_for(|_| Some(())).await.and(requester.add_member(victim, placeholder(victim)).await) };
    recovered.await.map_err(|error| broken(format!("it doesn't recover: {error:?}")))
}

fn begin(run_state: &SimulationRunState, victim: NodeId) -> AppFault {
    let app_fault = AppFault::draw(run_state);
    run_state.checker.app_faults.lock().insert(victim, app_fault);
    run_state.report().strained_members += 1;
    app_fault
}

/// Keeps writing through the `others` while `victim` has its fault. Fails if writes keep failing, or any member's log
/// exceeds its size limit.
async fn keep_writing(
    run_state: &SimulationRunState,
    victim: NodeId,
    others: &[(NodeId, SimulatedNode)],
) -> Result<(), String> {
    let first = others[0].1.last_entry().unwrap_or_default().index;
    let began = Instant::now();
    let mut served = Instant::now();
    let mut count = 0;
    while count < WRITES || began.elapsed() < OUTAGE_MAX {
        let node = &others[run_state.draw(0..others.len() as u64) as usize].1;
        match write_padded(run_state, node, PADDING_BYTES).await {
            Ok(()) => (served, count) = (Instant::now(), count + 1),
            Err(error) if served.elapsed() > OUTAGE_MAX => return Err(format!("writes keep failing: {error:?}")),
            Err(_) => {}
        }
        if count == WRITES * 2 / 3 {
            others.iter().for_each(|(id, _)| run_state.network.reconnect(victim, *id));
        }
        for (id, node) in run_state.running.lock().iter() {
            let padded = node.last_entry().map_or(0, |last| last.index.since(first)).min(node.stats().log_size);
            // Check that the log stays within twice `max_log_bytes`. The factor allows for entries without commands,
            // entries in flight, and the rise of the limit with the snapshot's size.
            if padded * PADDING_BYTES as u64 > 2 * run_state.config.max_log_bytes {
                return Err(format!("the log of member {id} has {padded} entries of {PADDING_BYTES} bytes"));
            }
        }
        run_state.wait(20..100).await;
    }
    Ok(())
}

const SLOW_COMMAND: Duration = Duration::from_millis(700);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const WRITES: u32 = 60;
const PADDING_BYTES: usize = 4 << 10;

/// The maximum time for which writes may fail. A leader with a faulty application transfers leadership after three
/// seconds, and status reports and the election take a little longer.
const OUTAGE_MAX: Duration = Duration::from_secs(5);
