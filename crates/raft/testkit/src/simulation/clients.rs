//! Writes and reads at any member, and records the responses in the ledger.

use std::sync::Arc;

use blockraft_raft::{Error, ErrorKind, NodeId, Request, RequestError};
use tokio::sync::mpsc;

use crate::simulation::checked_app::SimulatedNode;
use crate::simulation::failure::Invariant;
use crate::simulation::maintenance::maintain;
use crate::simulation::run_state::SimulationRunState;

/// Starts client requests in bursts during the fault phase, without waiting for responses. Each request holds a clone
/// of `open`, so that channel closes when all have finished.
pub(crate) async fn make_requests(run_state: Arc<SimulationRunState>, open: mpsc::Sender<()>) {
    while run_state.has_faults() {
        run_state.wait(0..100).await;
        let Some((id, node)) = run_state.any_node_but(None) else { continue };
        for _ in 0..run_state.draw(1..5) {
            let tasks = &run_state.tasks;
            let run_state = Arc::clone(&run_state);
            let node = node.clone();
            let open = open.clone();
            tasks.spawn(async move {
                if run_state.one_in(8) {
                    run_state.wait(0..10).await;
                }
                let _checked = match run_state.draw(0..50) {
                    0 => maintain(&run_state, &node).await,
                    1..3 => write_many(&run_state, &node).await,
                    3..9 => write_with_id(&run_state, id, node).await,
                    9..21 => read(&run_state, &node).await,
                    _ => write(&run_state, &node).await,
                };
                drop(open);
            });
        }
    }
}

pub(crate) async fn write(run_state: &SimulationRunState, node: &SimulatedNode) -> Result<(), Error> {
    write_padded(run_state, node, 0).await
}

pub(crate) async fn write_padded(
    run_state: &SimulationRunState,
    node: &SimulatedNode,
    bytes: usize,
) -> Result<(), Error> {
    let Some((ticket, version, _)) = generate(run_state) else { return Ok(()) };
    record(run_state, ticket, node.append_entry((ticket, version, "x".repeat(bytes)).into()).await)
}

async fn write_many(run_state: &SimulationRunState, node: &SimulatedNode) -> Result<(), Error> {
    let commands = Vec::from_iter((0..run_state.draw(2..5)).filter_map(|_| generate(run_state)));
    run_state.checker.ledger.lock().join(commands.iter().map(|(ticket, ..)| *ticket));
    let replies = node.append_entries(commands.iter().cloned().map(Request::from)).await;
    run_state.report().multi_command_calls += u64::from(replies.is_ok());
    for (index, (ticket, ..)) in commands.iter().enumerate() {
        let _same_for_all = record(run_state, *ticket, replies.clone().map(|replies| replies[index]));
    }
    replies.map(drop)
}

/// Writes a command with a request id, and retries it at other members while its outcome is unknown.
async fn write_with_id(run_state: &SimulationRunState, mut id: NodeId, mut node: SimulatedNode) -> Result<(), Error> {
    let Some(command @ (ticket, ..)) = generate(run_state) else { return Ok(()) };
    let request = if run_state.checker.model.omits_request_ids {
        command.into()
    } else {
        Request::new(ticket.to_le_bytes(), command)
    };
    let mut outcome = node.append_entry(request.clone()).await;
    while outcome.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unknown) && run_state.has_faults() {
        run_state.wait(1..200).await;
        let Some(other) = run_state.any_node_but(Some(id)) else { continue };
        (id, node) = other;
        run_state.report().repeated_requests += 1;
        let was_applied = run_state.checker.ledger.lock().is_applied(ticket);
        // If the retry fails, keep the unknown outcome: a refused retry says nothing about the first attempt.
        outcome = node.append_entry(request.clone()).await.or(outcome);
        run_state.report().deduplicated_requests += u64::from(was_applied && outcome.is_ok());
    }
    record(run_state, ticket, outcome)
}

fn generate(run_state: &SimulationRunState) -> Option<(usize, u32, String)> {
    run_state
        .checker
        .check(|| run_state.checker.generate(&mut run_state.fork()))
        .map(|(ticket, version)| (ticket, version, String::new()))
}

fn record(
    run_state: &SimulationRunState,
    ticket: usize,
    outcome: Result<Result<usize, RequestError>, Error>,
) -> Result<(), Error> {
    let checker = &run_state.checker;
    match &outcome {
        Ok(Ok(count)) => {
            run_state.report().acknowledged_commands += 1;
            checker.check(|| checker.ledger.lock().acknowledged(ticket, *count));
        }
        Ok(Err(error)) => {
            checker.fail(Invariant::Once.broken(format_args!("a valid request id was rejected: {error}")));
        }
        Err(error) if error.kind() == ErrorKind::Unknown => run_state.report().unknown_outcomes += 1,
        Err(_) => {
            run_state.report().refused_commands += 1;
            checker.check(|| checker.ledger.lock().refused(ticket));
        }
    }
    outcome.map(drop)
}

pub(crate) async fn read(run_state: &SimulationRunState, node: &SimulatedNode) -> Result<(), Error> {
    let before = run_state.checker.ledger.lock().responded;
    let count = node.read(|checked_app| checked_app.count).await?;
    run_state.report().reads += 1;
    run_state.checker.check(|| run_state.checker.ledger.lock().read(before, count));
    Ok(())
}
