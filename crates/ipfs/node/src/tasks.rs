//! Supervises the node's background tasks. If one dies, the node is stopped, because it would otherwise look healthy
//! while leaving work undone.
//!
//! A task dies if it panics or returns early, and the node reports its name. The `blockraft` binary exits on any panic.

use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::driver::NodeDriver;
use crate::runtime;
use crate::task_handle::TaskHandle;
use crate::work_tracker::DiskWorkTracker;

/// Stops a node when one of its background tasks panics or exits unexpectedly. The [reason](crate::Node::stopped) has
/// the task's name in its source.
///
/// Dropping or aborting a watched task stops nothing.
#[derive(Clone, Debug)]
pub struct TaskFailureWatcher {
    driver: NodeDriver,
    /// Cancelled when the node begins to stop, or its last handle is dropped. From then on, watched tasks may exit.
    may_end: CancellationToken,
}

/// The background tasks that a node aborts and waits for when it stops.
#[derive(Debug)]
pub(crate) struct NodeTasks {
    pub(crate) watch: TaskFailureWatcher,
    pub(crate) tracker: DiskWorkTracker,
    running: Mutex<Vec<TaskHandle<()>>>,
}

#[derive(Debug, Error)]
enum TaskExit {
    #[error("the task `{0}` panicked, which is a bug; start the node again")]
    Panicked(&'static str),
    #[error("the task `{0}` ended unexpectedly; start the node again")]
    Ended(&'static str),
}

impl TaskFailureWatcher {
    /// Wraps a task that has to run until the node stops.
    pub fn endless(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let watch = self.clone();
        let task = task.boxed();
        self.finite(name, async move {
            task.await;
            if timeout(CAUSE_TIMEOUT, watch.may_end.run_until_cancelled(watch.driver.stopped())).await.is_err() {
                watch.driver.fail_member(Arc::new(TaskExit::Ended(name)));
            }
        })
    }

    /// Wraps a task that may return: only a panic stops the node.
    pub fn finite(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let driver = self.driver.clone();
        let fail = move |_| driver.fail_member(Arc::new(TaskExit::Panicked(name)));
        AssertUnwindSafe(task).catch_unwind().map(|ended| ended.unwrap_or_else(fail)).boxed()
    }
}

impl NodeTasks {
    pub(crate) fn new(driver: NodeDriver, closing: &CancellationToken) -> Self {
        let watch = TaskFailureWatcher { driver, may_end: closing.child_token() };
        Self { watch, tracker: DiskWorkTracker::default(), running: Mutex::default() }
    }

    pub(crate) fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.running.lock().push(runtime::spawn(self.tracker.track(self.watch.endless(name, task))));
    }

    pub(crate) fn spawn_finite(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.running.lock().push(runtime::spawn(self.tracker.track(self.watch.finite(name, task))));
    }

    /// Allows tasks to return: from now on, only a panic in a task stops the node.
    pub(crate) fn allow_ends(&self) {
        self.watch.may_end.cancel();
    }

    pub(crate) fn abort(&self) {
        self.running.lock().drain(..).for_each(|task| task.abort());
    }
}

impl Drop for NodeTasks {
    fn drop(&mut self) {
        self.allow_ends();
    }
}

/// How long to wait before treating a task's exit as the node's failure. The task may have exited because the node is
/// failing for another reason, which is the better one to report.
const CAUSE_TIMEOUT: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
