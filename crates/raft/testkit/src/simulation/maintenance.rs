//! Transfers leadership, takes snapshots and compares replicas, at any time and at any member.

use blockraft_raft::{Agreement, Comparison, Error, NodeId};

use crate::simulation::failure::Invariant;
use crate::simulation::checked_app::SimulatedNode;
use crate::simulation::run_state::RunState;

pub(crate) async fn maintain(world: &RunState, node: &SimulatedNode) -> Result<(), Error> {
    match world.draw(0..3) {
        0 => transfer(world, node, world.victim()).await,
        1 => snapshot(world, node).await,
        _ => compare(world, node).await.map(drop),
    }
}

pub(crate) async fn transfer(world: &RunState, node: &SimulatedNode, target: NodeId) -> Result<(), Error> {
    let was_leader = world.leads(target);
    let outcome = node.transfer_leadership(target).await;
    // Even a call that has failed may decide the next term.
    let newest = world.running.lock().values().map(SimulatedNode::current_term).fold(node.current_term(), Ord::max);
    world.priorities.overrides.lock().insert(target, newest.next());
    outcome?;
    world.report().leadership_transfers += u64::from(!was_leader);
    Ok(())
}

pub(crate) async fn snapshot(world: &RunState, node: &SimulatedNode) -> Result<(), Error> {
    node.snapshot().await?;
    world.report().requested_snapshots += 1;
    Ok(())
}

pub(crate) async fn compare(world: &RunState, node: &SimulatedNode) -> Result<Comparison, Error> {
    let comparison = node.compare_replicas().await?;
    if !comparison.members.values().all(|member| matches!(member, Agreement::Equal | Agreement::Unknown(_))) {
        world.judge.fail(Invariant::SameOrder.broken(format_args!("`compare_replicas` found a difference: {comparison:?}")));
    }
    world.report().replica_comparisons += u64::from(comparison.all_equal() && comparison.members.len() > 1);
    Ok(comparison)
}
