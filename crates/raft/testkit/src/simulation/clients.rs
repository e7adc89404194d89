//! Writes and reads at any member, and tells the ledger of the answers.

use std::sync::Arc;

use blockraft_raft::{Error, ErrorKind, NodeId, Request, RequestError};
use tokio::sync::mpsc;

use crate::simulation::failure::Invariant;
use crate::simulation::maintenance::maintain;
use crate::simulation::checked_app::SimulatedNode;
use crate::simulation::run_state::RunState;

/// Begins requests in bursts, without waiting for answers. Each request holds a clone of `open`.
pub(crate) async fn make_requests(world: Arc<RunState>, open: mpsc::Sender<()>) {
    while world.has_faults() {
        world.wait(0..100).await;
        let Some((id, node)) = world.any_node_but(None) else { continue };
        for _ in 0..world.draw(1..5) {
            let (tasks, world, node, open) = (&world.tasks, Arc::clone(&world), node.clone(), open.clone());
            tasks.spawn(async move {
                if world.one_in(8) {
                    world.wait(0..10).await;
                }
                let _judged = match world.draw(0..50) {
                    0 => maintain(&world, &node).await,
                    1..3 => write_many(&world, &node).await,
                    3..9 => write_with_id(&world, id, node).await,
                    9..21 => read(&world, &node).await,
                    _ => write(&world, &node).await,
                };
                drop(open);
            });
        }
    }
}

pub(crate) async fn write(world: &RunState, node: &SimulatedNode) -> Result<(), Error> {
    write_padded(world, node, 0).await
}

pub(crate) async fn write_padded(world: &RunState, node: &SimulatedNode, bytes: usize) -> Result<(), Error> {
    let Some((ticket, version, _)) = generate(world) else { return Ok(()) };
    record(world, ticket, node.append_entry((ticket, version, "x".repeat(bytes)).into()).await)
}

async fn write_many(world: &RunState, node: &SimulatedNode) -> Result<(), Error> {
    let commands = Vec::from_iter((0..world.draw(2..5)).filter_map(|_| generate(world)));
    world.judge.ledger.lock().join(commands.iter().map(|(ticket, ..)| *ticket));
    let replies = node.append_entries(commands.iter().cloned().map(Request::from)).await;
    world.report().multi_command_calls += u64::from(replies.is_ok());
    for (index, (ticket, ..)) in commands.iter().enumerate() {
        let _same_for_all = record(world, *ticket, replies.clone().map(|replies| replies[index]));
    }
    replies.map(drop)
}

/// Repeats a command at other members while its outcome is unknown.
async fn write_with_id(world: &RunState, mut id: NodeId, mut node: SimulatedNode) -> Result<(), Error> {
    let Some(command @ (ticket, ..)) = generate(world) else { return Ok(()) };
    let request =
        if world.judge.model.omits_request_ids { command.into() } else { Request::new(ticket.to_le_bytes(), command) };
    let mut outcome = node.append_entry(request.clone()).await;
    while outcome.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unknown) && world.has_faults() {
        world.wait(1..200).await;
        let Some(other) = world.any_node_but(Some(id)) else { continue };
        (id, node) = other;
        world.report().repeated_requests += 1;
        let was_applied = world.judge.ledger.lock().is_applied(ticket);
        // A refused repetition says nothing about the first attempt.
        outcome = node.append_entry(request.clone()).await.or(outcome);
        world.report().deduplicated_requests += u64::from(was_applied && outcome.is_ok());
    }
    record(world, ticket, outcome)
}

fn generate(world: &RunState) -> Option<(usize, u32, String)> {
    world
        .judge
        .check(|| world.judge.generate(&mut world.fork()))
        .map(|(ticket, version)| (ticket, version, String::new()))
}

fn record(world: &RunState, ticket: usize, outcome: Result<Result<usize, RequestError>, Error>) -> Result<(), Error> {
    let judge = &world.judge;
    match &outcome {
        Ok(Ok(count)) => {
            world.report().acknowledged_commands += 1;
            judge.check(|| judge.ledger.lock().acknowledged(ticket, *count));
        }
        Ok(Err(error)) => judge.fail(Invariant::Once.broken(format_args!("a valid request id was rejected: {error}"))),
        Err(error) if error.kind() == ErrorKind::Unknown => world.report().unknown_outcomes += 1,
        Err(_) => {
            world.report().refused_commands += 1;
            judge.check(|| judge.ledger.lock().refused(ticket));
        }
    }
    outcome.map(drop)
}

pub(crate) async fn read(world: &RunState, node: &SimulatedNode) -> Result<(), Error> {
    let before = world.judge.ledger.lock().answered;
    let count = node.read(|watcher| watcher.count).await?;
    world.report().reads += 1;
    world.judge.check(|| world.judge.ledger.lock().read(before, count));
    Ok(())
}
