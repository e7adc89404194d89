//! Writes and reads at any member, and tells the ledger of the answers.

use std::sync::Arc;

use blockraft_raft::{Error, ErrorKind, RaftNode};
use tokio::sync::mpsc;

use crate::simulation::watcher::Watcher;
use crate::simulation::world::World;

/// Begins requests in bursts, without waiting for answers. Each request holds a clone of `open`.
pub(crate) async fn make_requests(world: Arc<World>, open: mpsc::Sender<()>) {
    while world.has_faults() {
        world.wait(0..100).await;
        let Some(node) = world.pick(world.running.lock().values()).cloned() else { continue };
        for _ in 0..world.draw(1..5) {
            let (tasks, world, node, open) = (&world.tasks, Arc::clone(&world), node.clone(), open.clone());
            tasks.spawn(async move {
                if world.one_in(8) {
                    world.wait(0..10).await;
                }
                let _judged = if world.one_in(5) { read(&world, &node).await } else { write(&world, &node).await };
                drop(open);
            });
        }
    }
}

pub(crate) async fn write(world: &World, node: &RaftNode<Watcher>) -> Result<(), Error> {
    let judge = &world.judge;
    let Some(command) = judge.check(|| (judge.model.command)(&mut world.fork())) else { return Ok(()) };
    let ticket = judge.ledger.lock().submit(command);
    let answer = node.append_entry(ticket).await;
    match &answer {
        Ok(count) => {
            world.report().acknowledged_commands += 1;
            judge.check(|| judge.ledger.lock().acknowledged(ticket, *count));
        }
        Err(error) if error.kind() == ErrorKind::Unknown => world.report().unknown_outcomes += 1,
        Err(_) => {
            world.report().refused_commands += 1;
            judge.check(|| judge.ledger.lock().refused(ticket));
        }
    }
    answer.map(drop)
}

pub(crate) async fn read(world: &World, node: &RaftNode<Watcher>) -> Result<(), Error> {
    let before = world.judge.ledger.lock().answered;
    let count = node.read(|watcher| watcher.count).await?;
    world.report().reads += 1;
    world.judge.check(|| world.judge.ledger.lock().read(before, count));
    Ok(())
}
