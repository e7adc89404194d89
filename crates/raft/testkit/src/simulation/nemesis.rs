//! Draws the faults of processes and links.

use std::sync::Arc;

use blockraft_raft::{Network, NodeId};

use crate::simulation::app_faults::strain_briefly;
use crate::simulation::run_state::{ProcessFault, RunState};

pub(crate) async fn make_faults(world: Arc<RunState>) {
    let gap = 0..world.draw(400..1_600);
    world.wait(gap.clone()).await;
    while world.has_faults() {
        let victim = world.victim();
        match world.draw(0..20) {
            0 => world.members.lock().iter().for_each(|id| world.strike(*id, ProcessFault::Crash)),
            1..4 => world.strike(victim, ProcessFault::Crash),
            4..6 => world.strike(victim, ProcessFault::PowerCut { after_changes: world.draw(0..8) as u32 }),
            6..8 => world.strike(victim, ProcessFault::Shutdown),
            8..10 => world.strike(victim, ProcessFault::Pause),
            10 => world.tasks.spawn(fill_disks(Arc::clone(&world))),
            11 => world.strike(victim, ProcessFault::ApplicationFailure),
            12..14 => world.tasks.spawn(strain_briefly(Arc::clone(&world), victim)),
            _ => world.tasks.spawn(cut(Arc::clone(&world), victim)),
        }
        world.wait(gap.clone()).await;
    }
}

/// Makes all snapshots fail for a while.
async fn fill_disks(world: Arc<RunState>) {
    world.judge.snapshots.lock().are_failing = true;
    world.outage().await;
    world.judge.snapshots.lock().are_failing = false;
}

/// Cuts most links between `victim`, perhaps with a second member, and the others.
async fn cut(world: Arc<RunState>, victim: NodeId) {
    let side = [victim, if world.one_in(3) { world.victim() } else { victim }];
    let others =
        Vec::from_iter(world.processes.lock().keys().copied().filter(|id| !side.contains(id) && !world.one_in(8)));
    let outgoing = others.iter().flat_map(|other| side.map(|id| (id, *other)));
    let incoming = outgoing.clone().map(|(id, other)| (other, id));
    let (is_one_way, variant) = (world.one_in(2), world.one_in(2));
    let (links, begin, end): (Vec<_>, NetworkChange, NetworkChange) = match (is_one_way, variant) {
        (true, true) => (outgoing.collect(), Network::cut, Network::heal),
        (true, false) => (incoming.collect(), Network::cut, Network::heal),
        (false, true) => (outgoing.chain(incoming).collect(), Network::cut, Network::heal),
        (false, false) => (outgoing.collect(), Network::disconnect, Network::reconnect),
    };
    if links.is_empty() {
        return;
    }
    world.report().one_way_cuts += u64::from(is_one_way);
    world.report().partitions += u64::from(!is_one_way);
    links.iter().for_each(|(source, target)| begin(&world.network, *source, *target));
    world.outage().await;
    links.iter().for_each(|(source, target)| end(&world.network, *source, *target));
}

type NetworkChange = fn(&Network, NodeId, NodeId);
