//! Queues many commands at once, so that they share a log entry.

use blockraft_catalog::Command;
use blockraft_node_core::member::write_machine::{CompletedWrite, WriteStep, WriteMachine};
use blockraft_node_core::member::write_error::WriteError;
use futures::future::join_all;
use tokio::time::timeout_at;

use crate::write::writer::{LATE, STOPPED, CommandWriter, submission};

impl CommandWriter {
    /// Carries out commands without session or payload, in any order. The results are in the order of `commands`.
    ///
    /// After an error, any of the commands may have been carried out.
    pub(crate) async fn run_many(&self, commands: &[Command]) -> Result<Vec<CompletedWrite>, WriteError> {
        let mut done = Vec::with_capacity(commands.len());
        // Most places stay free for other writes.
        for group in commands.chunks((self.limits.puts_max / 4).max(1)) {
            done.extend(self.run_group(group).await?);
        }
        Ok(done)
    }

    async fn run_group(&self, commands: &[Command]) -> Result<Vec<CompletedWrite>, WriteError> {
        self.pass_fences().await?;
        let _places = self.puts.acquire_many(commands.len() as u32).await.map_err(|_| WriteError::Stopping)?;
        let now = self.now();
        // If the queue is too full, each command waits for its own slot.
        let mut slots = self.commands.try_reserve_many(commands.len()).ok();
        let (mut begun, mut ready) = (Vec::with_capacity(commands.len()), Vec::with_capacity(commands.len()));
        for command in commands {
            let (mut course, _admit) = WriteMachine::command(None, command.clone(), &self.limits);
            let (step, mut fate) = (course.admitted(now), None);
            if let WriteStep::Submit(request) = &step
                && let Some(slot) = slots.as_mut().and_then(Iterator::next)
            {
                let (queued, receiver) = submission(request.clone(), None);
                ready.push((slot, queued));
                fate = Some(receiver);
            }
            begun.push((course, step, fate));
        }
        drop(slots);
        // The first command wakes the batching task, so no other work comes in between.
        ready.into_iter().for_each(|(slot, queued)| slot.send(queued));
        let mut rest = Vec::with_capacity(begun.len());
        for (mut course, mut step, fate) in begun {
            if let Some(fate) = fate {
                step = match timeout_at(self.instant(course.deadline()), fate).await {
                    Ok(Ok(fate)) => course.submitted(fate, self.view()),
                    Ok(Err(_)) => course.submitted(STOPPED, self.stopping()),
                    Err(_) => course.submitted(LATE, self.view()),
                };
            }
            rest.push(self.follow((course, step), None));
        }
        join_all(rest).await.into_iter().collect()
    }
}
