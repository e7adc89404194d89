//! A set of tasks that are all stopped together.

use parking_lot::Mutex;
use tokio::task::{AbortHandle, JoinSet};

#[derive(Debug, Default)]
pub(crate) struct TransportTasks {
    running: Mutex<RunningTasks>,
}

#[derive(Debug, Default)]
struct RunningTasks {
    tasks: JoinSet<()>,
    ended: bool,
}

impl TransportTasks {
    /// Starts a task; after [`end`](Self::end) the task is dropped instead.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> Option<AbortHandle> {
        let mut running = self.running.lock();
        if running.ended {
            return None;
        }
        while running.tasks.try_join_next().is_some() {}
        Some(running.tasks.spawn(task))
    }

    /// Aborts all tasks at their next await point, and prevents new ones from starting.
    pub(crate) fn end(&self) {
        let mut running = self.running.lock();
        running.ended = true;
        running.tasks.abort_all();
    }
}
