//! Transfers leadership, takes snapshots and compares replicas, at any time and at any member.

use blockraft_raft::{Agreement, Comparison, Error, NodeId};

use crate::simulation::checked_app::SimulatedNode;
use crate::simulation::failure::Invariant;
use crate::simulation::run_state::SimulationRunState;

pub(crate) async fn maintain(run_state: &SimulationRunState, node: &SimulatedNode) -> Result<(), Error> {
    match run_state.draw(0..3) {
        0 => transfer(run_state, node, run_state.victim()).await,
        1 => snapshot(run_state, node).await,
        _ => compare(run_state, node).await.map(drop),
    }
}

pub(crate) async fn transfer(
    run_state: &SimulationRunState,
    node: &SimulatedNode,
    target: NodeId,
) -> Result<(), Error> {
    let was_leader = run_state.leads(target);
    let outcome = node.transfer_leadership(target).await;
    // An explicit transfer overrides leader priorities, so allow `target` to lead whatever its priority. Do so even if
    // the transfer has failed, since `target` may still win the next term.
    let newest = run_state.running.lock().values().map(SimulatedNode::current_term).fold(node.current_term(), Ord::max);
    run_state.priorities.overrides.lock().insert(target, newest.next());
    outcome?;
    run_state.report().leadership_transfers += u64::from(!was_leader);
    Ok(())
}

pub(crate) async fn snapshot(run_state: &SimulationRunState, node: &SimulatedNode) -> Result<(), Error> {
    node.snapshot().await?;
    run_state.report().requested_snapshots += 1;
    Ok(())
}

pub(crate) async fn compare(run_state: &SimulationRunState, node: &SimulatedNode) -> Result<Comparison, Error> {
    let comparison = node.compare_replicas().await?;
    if !comparison.members.values().all(|member| matches!(member, Agreement::Equal | Agreement::Unknown(_))) {
        run_state
            .checker
            .fail(Invariant::SameOrder.broken(format_args!("`compare_replicas` found a difference: {comparison:?}")));
    }
    run_state.report().replica_comparisons += u64::from(comparison.all_equal() && comparison.members.len() > 1);
    Ok(comparison)
}
