//! Traces each command from the task that submits it to its log entry, so that equal writes can be told apart.
//!
//! Equal batches differ in the address of their bytes. A leader appends either the body that it has encoded itself, or
//! a slice of the frame that brought the body. If a node ever copies a body, [`Origins::acknowledged`] fails.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_node::internal::simulation::{TaskEvent, TaskId};
use blockraft_types::{LogIndex, Position};
use bytes::Bytes;

use crate::invariant::{Invariant, Verdict, demand};

/// The origins of the commands of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origins {
    /// The requests that may be in the log at most once, by the task that performs them.
    requests: BTreeMap<TaskId, OriginOutcome>,
    /// The applied index at which each task last began to select garbage.
    selections: BTreeMap<TaskId, LogIndex>,
    /// The batch that each task proposes.
    batches: BTreeMap<TaskId, Batch>,
    /// The batch at each address. The bytes are kept, so that no other body gets the address.
    bodies: BTreeMap<usize, (Bytes, Batch)>,
    entries: BTreeMap<Position, Batch>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OriginOutcome {
    /// The request is under way, or its outcome is unknown.
    Open,
    Refused,
    Committed(Position),
}

type Batch = Arc<[Origin]>;

#[derive(Clone, Copy, Debug)]
struct Origin {
    task: TaskId,
    selected_at: Option<LogIndex>,
}

impl Origins {
    /// Notes that `task` performs a write that must not be repeated.
    pub(crate) fn requested(&mut self, task: TaskId) {
        self.requests.insert(task, OriginOutcome::Open);
    }

    pub(crate) fn observe(&mut self, task: TaskId, event: TaskEvent<'_>) {
        match event {
            TaskEvent::SelectsGarbage(applied) => drop(self.selections.insert(task, applied)),
            TaskEvent::Proposes { body, submitters } => {
                let origin = |task| Origin { task, selected_at: self.selections.get(&task).copied() };
                self.batches.insert(task, submitters.into_iter().map(origin).collect());
                self.carries(task, body.clone());
            }
            TaskEvent::Appended(entries) => {
                for entry in entries {
                    if let Some((_, batch)) = self.bodies.get(&entry.body.as_ptr().addr()) {
                        self.entries.insert(entry.head.position, Arc::clone(batch));
                    }
                }
            }
        }
    }

    /// Notes that `body` is the batch of `task`, or its copy in a frame for the leader.
    pub(crate) fn carries(&mut self, task: TaskId, body: Bytes) {
        if let Some(batch) = self.batches.get(&task) {
            self.bodies.insert(body.as_ptr().addr(), (body, Arc::clone(batch)));
        }
    }

    /// Demands that a newly committed entry has no request that was committed or refused before.
    pub(crate) fn committed(&mut self, position: Position) -> Verdict {
        for Origin { task, .. } in self.entries.get(&position).into_iter().flat_map(|batch| batch.iter()) {
            let Some(outcome) = self.requests.get_mut(task) else { continue };
            let invariant = if *outcome == OriginOutcome::Refused {
                Invariant::NotProposedNeverHappens
            } else {
                Invariant::AtMostOnce
            };
            demand(*outcome == OriginOutcome::Open, invariant, || {
                format!("{position} has the write of {task:?}, which is {outcome:?}")
            })?;
            *outcome = OriginOutcome::Committed(position);
        }
        Ok(())
    }

    /// Demands that the entry in a response has this very request.
    pub(crate) fn acknowledged(&self, task: TaskId, position: Position) -> Verdict {
        let Some(outcome) = self.requests.get(&task) else { return Ok(()) };
        demand(*outcome == OriginOutcome::Committed(position), Invariant::WritesAreTrue, || {
            format!("the write of {task:?} is acknowledged at {position}, but is {outcome:?}")
        })
    }

    /// Demands that a refused request is not committed, now or later.
    pub(crate) fn refused(&mut self, task: TaskId) -> Verdict {
        let Some(outcome) = self.requests.get_mut(&task) else { return Ok(()) };
        let outcome = core::mem::replace(outcome, OriginOutcome::Refused);
        demand(outcome == OriginOutcome::Open, Invariant::NotProposedNeverHappens, || {
            format!("the write of {task:?} is refused, but is {outcome:?}")
        })
    }

    /// The index that a node had applied when it selected the garbage for command `number` of an entry.
    pub(crate) fn selected_at(&self, position: Position, number: usize) -> Option<LogIndex> {
        self.entries.get(&position)?.get(number)?.selected_at
    }
}

#[cfg(test)]
mod tests;
