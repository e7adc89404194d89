//! Faults that delay news between the parts of one node, as a busy scheduler does.

use blockraft_blocks::VouchedBlock;
use blockraft_node::internal::simulation::{self, SimulatedProcess};
use blockraft_node_core::member::components::MemberComponents;
use blockraft_node_core::payloads::ExchangeInput;
use blockraft_types::Role;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::fault::Fault;
use crate::real::host::{Boot, Host};

/// Delays the state machine's reports to the data plane, in their order.
pub(super) fn delay_applied(boot: Boot, assembly: &mut MemberComponents<VouchedBlock>) -> Option<()> {
    let draw_max = |env: &mut Environment| env.delays.between(NOTICE_MICROS_MAX / 30, NOTICE_MICROS_MAX);
    let micros_max = boot.env(|env| env.parameters.faults.has(Fault::LateNotice).then(|| draw_max(env)))??;
    let (sender, late) = mpsc::unbounded_channel();
    let mut reports = core::mem::replace(&mut assembly.machine_inputs, late);
    simulation::spawn(async move {
        while let Some(first) = reports.recv().await {
            let micros = wait(&boot, Fault::LateNotice, micros_max).await;
            if matches!(first, ExchangeInput::Applied { .. }) && boot.env(|env| env.parameters.tick < micros)? {
                boot.env(|env| env.meet(CoveragePoint::AppliedNoticedLate));
            }
            sender.send(first).ok()?;
            while let Ok(report) = reports.try_recv() {
                sender.send(report).ok()?;
            }
        }
        Some(())
    });
    Some(())
}

/// Lets the leader's background tasks continue after it is deposed. Call this before the tasks first run.
pub(super) fn delay_deposal(host: &Host) -> Option<()> {
    host.boot.env(|env| env.parameters.faults.has(Fault::Lingering).then_some(()))??;
    let boot = host.boot.clone();
    let mut roles = host.node.roles();
    let (seen, task_roles) = watch::channel(*roles.borrow_and_update());
    host.process.set_task_roles(task_roles);
    host.process.spawn(async move {
        while roles.changed().await.is_ok() {
            if seen.borrow().role == Role::Leader && roles.borrow().role != Role::Leader {
                wait(&boot, Fault::Lingering, LINGERING_MICROS_MAX).await;
            }
            seen.send_replace(*roles.borrow_and_update());
        }
    });
    Some(())
}

/// Whether [`delay_deposal`] shows the background tasks of the calling node that it leads.
pub(super) fn tasks_lead() -> bool {
    SimulatedProcess::current()
        .and_then(|process| process.task_roles())
        .is_some_and(|roles| roles.borrow().role == Role::Leader)
}

/// Waits for a random time, but not beyond the end of the faults. Returns the microseconds.
async fn wait(boot: &Boot, fault: Fault, micros_max: u64) -> u64 {
    let draw = |env: &mut Environment| {
        let micros = env.delays.between(0, micros_max).min(env.parameters.fault_duration.saturating_sub(env.now.0));
        (micros > 0).then(|| {
            env.strike(fault);
            (micros, env.duration(micros))
        })
    };
    let Some((micros, time)) = boot.env(draw).flatten() else { return 0 };
    sleep(time).await;
    micros
}

const NOTICE_MICROS_MAX: u64 = 150_000;

const LINGERING_MICROS_MAX: u64 = 3_000_000;
