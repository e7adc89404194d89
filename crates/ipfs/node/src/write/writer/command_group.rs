//! Queues many commands at once, so that they share a log entry.

use blockraft_catalog::Command;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_node_core::member::write_machine::{CompletedWrite, WriteMachine, WriteStep};
use futures::future::join_all;
use tokio::time::timeout_at;

use crate::write::writer::{CommandWriter, LATE, STOPPED, submission};

impl CommandWriter {
    /// Carries out commands without session or payload, in any order. The results are in the order of `commands`.
    ///
    /// After an error, any of the commands may have been carried out.
    pub(crate) async fn run_many(&self, commands: &[Command]) -> Result<Vec<CompletedWrite>, WriteError> {
        let mut done = Vec::with_capacity(commands.len());
        // Take at most a quarter of the write permits at a time, to leave room for other writes.
        for group in commands.chunks((self.limits.puts_max / 4).max(1)) {
            done.extend(self.run_group(group).await?);
        }
        Ok(done)
    }

    async fn run_group(&self, commands: &[Command]) -> Result<Vec<CompletedWrite>, WriteError> {
        self.pass_fences().await?;
        let _permits = self.puts.acquire_many(commands.len() as u32).await.map_err(|_| WriteError::Stopping)?;
        let now = self.now();
        // Reserve queue slots for all commands at once. If the queue is too full for that, each command waits for its
        // own slot.
        let mut slots = self.commands.try_reserve_many(commands.len()).ok();
        let mut begun = Vec::with_capacity(commands.len());
        let mut ready = Vec::with_capacity(commands.len());
        for command in commands {
            let (mut machine, _admit) = WriteMachine::command(None, command.clone(), &self.limits);
            let step = machine.admitted(now);
            let mut outcome = None;
            if let WriteStep::Submit(request) = &step
                && let Some(slot) = slots.as_mut().and_then(Iterator::next)
            {
                let (queued, receiver) = submission(request.clone(), None);
                ready.push((slot, queued));
                outcome = Some(receiver);
            }
            begun.push((machine, step, outcome));
        }
        drop(slots);
        // Send all commands back to back, so that they share a log entry: the first one wakes the batching task.
        ready.into_iter().for_each(|(slot, queued)| slot.send(queued));
        let mut rest = Vec::with_capacity(begun.len());
        for (mut machine, mut step, outcome) in begun {
            if let Some(outcome) = outcome {
                step = match timeout_at(self.instant(machine.deadline()), outcome).await {
                    Ok(Ok(outcome)) => machine.submitted(outcome, self.view()),
                    Ok(Err(_)) => machine.submitted(STOPPED, self.stopping()),
                    Err(_) => machine.submitted(LATE, self.view()),
                };
            }
            rest.push(self.follow((machine, step), None));
        }
        join_all(rest).await.into_iter().collect()
    }
}
