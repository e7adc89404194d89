//! The background tasks of a server. If a task fails, the node stops, and the server with it.

use blockraft_node::{Node, TaskFailureWatcher};
use tokio::task::JoinSet;

pub(crate) struct BackgroundTasks {
    watch: TaskFailureWatcher,
    running: JoinSet<()>,
}

impl BackgroundTasks {
    pub(crate) fn of(node: &Node) -> Self {
        Self { watch: node.task_watch(), running: JoinSet::new() }
    }

    /// Starts a task that has to run until the node stops.
    pub(crate) fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.running.spawn(self.watch.endless(name, task));
    }

    /// Starts a task that may return.
    pub(crate) fn spawn_finite(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.running.spawn(self.watch.finite(name, task));
    }

    pub(crate) async fn shutdown(&mut self) {
        self.running.shutdown().await;
    }
}
