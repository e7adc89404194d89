//! The counters and problems that the parts of a swarm report.

use std::collections::BTreeMap;

use blockraft_node::swarm::SwarmStatus;
use parking_lot::Mutex;
use tracing::warn;

#[derive(Debug, Default)]
pub(crate) struct SwarmCounters {
    status: Mutex<SwarmStatus>,
    /// The current problems, keyed by their subject: a part of the swarm, a configured peer or a published key.
    problems: Mutex<BTreeMap<String, String>>,
}

impl SwarmCounters {
    pub(crate) fn change(&self, change: impl FnOnce(&mut SwarmStatus)) {
        change(&mut self.status.lock());
    }

    /// Sets the current problem of `subject`, or clears it with `None`. Logs a warning if the subject had no problem
    /// before.
    pub(crate) fn note(&self, subject: &str, problem: Option<String>) {
        let mut problems = self.problems.lock();
        match problem {
            Some(problem) if problems.insert(subject.to_owned(), problem.clone()).is_none() => {
                warn!(trouble = problem, "swarm_trouble");
            }
            Some(_) => {}
            None => drop(problems.remove(subject)),
        }
    }

    pub(crate) fn status(&self) -> SwarmStatus {
        let mut status = self.status.lock().clone();
        status.problems = self.problems.lock().values().take(PROBLEMS_MAX).cloned().collect();
        status
    }
}

const PROBLEMS_MAX: usize = 20;
