//! Injects random process and network faults during the fault phase.

use std::sync::Arc;

use blockraft_raft::{Network, NodeId};

use crate::simulation::app_faults::inject_brief_app_fault;
use crate::simulation::run_state::{ProcessFault, SimulationRunState};

pub(crate) async fn make_faults(run_state: Arc<SimulationRunState>) {
    let gap = 0..run_state.draw(400..1_600);
    run_state.wait(gap.clone()).await;
    while run_state.has_faults() {
        let victim = run_state.victim();
        match run_state.draw(0..20) {
            0 => run_state.members.lock().iter().for_each(|id| run_state.strike(*id, ProcessFault::Crash)),
            1..4 => run_state.strike(victim, ProcessFault::Crash),
            4..6 => run_state.strike(victim, ProcessFault::PowerCut { after_changes: run_state.draw(0..8) as u32 }),
            6..8 => run_state.strike(victim, ProcessFault::Shutdown),
            8..10 => run_state.strike(victim, ProcessFault::Pause),
            10 => run_state.tasks.spawn(fill_disks(Arc::clone(&run_state))),
            11 => run_state.strike(victim, ProcessFault::ApplicationFailure),
            12..14 => run_state.tasks.spawn(inject_brief_app_fault(Arc::clone(&run_state), victim)),
            _ => run_state.tasks.spawn(cut(Arc::clone(&run_state), victim)),
        }
        run_state.wait(gap.clone()).await;
    }
}

/// Simulates full disks by making all snapshots fail for a while.
async fn fill_disks(run_state: Arc<SimulationRunState>) {
    run_state.checker.snapshots.lock().are_failing = true;
    run_state.outage().await;
    run_state.checker.snapshots.lock().are_failing = false;
}

/// Temporarily partitions `victim`, sometimes together with a second member, from most other members, in one or both
/// directions.
async fn cut(run_state: Arc<SimulationRunState>, victim: NodeId) {
    let side = [victim, if run_state.one_in(3) { run_state.victim() } else { victim }];
    let others = Vec::from_iter(
        run_state.processes.lock().keys().copied().filter(|id| !side.contains(id) && !run_state.one_in(8)),
    );
    let outgoing = others.iter().flat_map(|other| side.map(|id| (id, *other)));
    let incoming = outgoing.clone().map(|(id, other)| (other, id));
    let is_one_way = run_state.one_in(2);
    let variant = run_state.one_in(2);
    let (links, begin, end): (Vec<_>, NetworkChange, NetworkChange) = match (is_one_way, variant) {
        (true, true) => (outgoing.collect(), Network::cut, Network::heal),
        (true, false) => (incoming.collect(), Network::cut, Network::heal),
        (false, true) => (outgoing.chain(incoming).collect(), Network::cut, Network::heal),
        (false, false) => (outgoing.collect(), Network::disconnect, Network::reconnect),
    };
    if links.is_empty() {
        return;
    }
    run_state.report().one_way_cuts += u64::from(is_one_way);
    run_state.report().partitions += u64::from(!is_one_way);
    links.iter().for_each(|(source, target)| begin(&run_state.network, *source, *target));
    run_state.outage().await;
    links.iter().for_each(|(source, target)| end(&run_state.network, *source, *target));
}

type NetworkChange = fn(&Network, NodeId, NodeId);
