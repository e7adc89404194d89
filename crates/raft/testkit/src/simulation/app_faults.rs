//! Makes one member's application slow, hang or fail, and checks that the others keep serving.

use core::time::Duration;
use std::sync::{Arc, Weak};

use blockraft_raft::internal::StorageWork;
use blockraft_raft::{Error, NodeId};
use tokio::time::{Instant, sleep};

use crate::addresses::placeholder;
use crate::simulation::clients::{read, write, write_padded};
use crate::simulation::failure::{Violation, Invariant};
use crate::simulation::maintenance::transfer;
use crate::simulation::checked_app::{SimulatedNode, AppFault};
use crate::simulation::run_state::RunState;

impl AppFault {
    fn draw(world: &RunState) -> Self {
        let all =
            [Self::SlowApply, Self::HangingApply, Self::HangingSnapshot, Self::HangingRestore, Self::FailingSnapshot];
        all[world.draw(0..5) as usize]
    }

    const fn blocks(self, work: StorageWork) -> bool {
        matches!(
            (self, work),
            (Self::HangingApply, StorageWork::Apply(_))
                | (Self::HangingSnapshot, StorageWork::Flush | StorageWork::Export)
                | (Self::HangingRestore, StorageWork::Restore)
        )
    }
}

/// Waits for as long as `work` takes at the member `id`.
pub(crate) async fn delay(world: Weak<RunState>, id: NodeId, work: StorageWork) {
    let Some(world) = world.upgrade() else { return };
    let (began, strain) = (Instant::now(), || world.judge.strains.lock().get(&id).copied());
    let slow_time = if let StorageWork::Apply(commands) = work { SLOW_COMMAND * commands as u32 } else { Duration::ZERO };
    if world.one_in(4) {
        world.wait(1..4).await;
    }
    while strain().is_some_and(|now| now.blocks(work) || now == AppFault::SlowApply && began.elapsed() < slow_time) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Strains `victim` for a moment, among the other faults.
pub(crate) async fn strain_briefly(world: Arc<RunState>, victim: NodeId) {
    begin(&world, victim);
    world.outage().await;
    world.judge.strains.lock().remove(&victim);
}

/// Strains one of three or more healthy voters, under enough writes to fill the logs several times.
pub(crate) async fn strain_one_member(world: &RunState) -> Result<(), Violation> {
    let victim = world.pick(world.members.lock().iter().copied()).filter(|_| world.one_in(3));
    let victim = victim.or_else(|| world.members.lock().iter().copied().find(|id| world.leads(*id)));
    let Some((victim, patient)) = victim.and_then(|id| Some((id, world.node(id)?))) else { return Ok(()) };
    world.report().strained_leaders += u64::from(world.leads(victim));
    let strain = begin(world, victim);
    let broken = |what: String| Invariant::Isolates.broken(format_args!("with {strain:?} at member {victim}, {what}"));
    let others = Vec::from_iter(world.running.lock().iter().map(|(id, node)| (*id, node.clone())));
    let others =
        Vec::from_iter(others.into_iter().filter(|(id, _)| *id != victim && world.members.lock().contains(id)));
    if strain == AppFault::HangingRestore {
        others.iter().for_each(|(id, _)| world.network.disconnect(victim, *id));
    }
    keep_writing(world, victim, &others).await.map_err(broken)?;

    let ((_, asker), (target, _)) = (&others[0], &others[1]);
    let serve = async {
        transfer(world, asker, *target).await?;
        asker.demote_member(victim).await?;
        for (_, node) in &others {
            write(world, node).await?;
            read(world, node).await?;
        }
        Ok(())
    };
    serve.await.map_err(|error: Error| broken(format!("another member fails: {error:?}")))?;

    world.judge.strains.lock().remove(&victim);
    let recovered =
        async { patient.wait_for(|_| Some(())).await.and(asker.add_member(victim, placeholder(victim)).await) };
    recovered.await.map_err(|error| broken(format!("it doesn't recover: {error:?}")))
}

fn begin(world: &RunState, victim: NodeId) -> AppFault {
    let strain = AppFault::draw(world);
    world.judge.strains.lock().insert(victim, strain);
    world.report().strained_members += 1;
    strain
}

/// Writes at the `others`, and watches the length of every log.
async fn keep_writing(world: &RunState, victim: NodeId, others: &[(NodeId, SimulatedNode)]) -> Result<(), String> {
    let first = others[0].1.last_entry().unwrap_or_default().index;
    let (began, mut served, mut count) = (Instant::now(), Instant::now(), 0);
    while count < WRITES || began.elapsed() < OUTAGE_MAX {
        let node = &others[world.draw(0..others.len() as u64) as usize].1;
        match write_padded(world, node, PADDING_BYTES).await {
            Ok(()) => (served, count) = (Instant::now(), count + 1),
            Err(error) if OUTAGE_MAX < served.elapsed() => return Err(format!("writes keep failing: {error:?}")),
            Err(_) => {}
        }
        if count == WRITES * 2 / 3 {
            others.iter().for_each(|(id, _)| world.network.reconnect(victim, *id));
        }
        for (id, node) in world.running.lock().iter() {
            let padded = node.last_entry().map_or(0, |last| last.index.since(first)).min(node.stats().log_size);
            // The rest is for entries without commands, those on their way, and the allowance for the snapshot.
            if 2 * world.config.max_log_bytes < padded * PADDING_BYTES as u64 {
                return Err(format!("the log of member {id} has {padded} entries of {PADDING_BYTES} bytes"));
            }
        }
        world.wait(20..100).await;
    }
    Ok(())
}

const SLOW_COMMAND: Duration = Duration::from_millis(700);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const WRITES: u32 = 60;
const PADDING_BYTES: usize = 4 << 10;

/// A leader hands over after three seconds. Reports and the election take a little longer.
const OUTAGE_MAX: Duration = Duration::from_secs(5);
