//! The handle of a spawned task, on tokio or in a simulation.

use core::pin::Pin;
use core::task::{Context, Poll};

use futures::FutureExt;
use futures::future::{AbortHandle, abortable};
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Resolves to the result of a task. Dropping the handle detaches the task.
#[derive(Debug)]
pub struct TaskHandle<T> {
    kind: TaskHandleKind<T>,
    aborts_on_drop: bool,
}

#[derive(Debug)]
enum TaskHandleKind<T> {
    Tokio(JoinHandle<T>),
    Simulated(oneshot::Receiver<T>, AbortHandle),
}

/// A task was aborted, panicked, or was dropped with its runtime or process.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("the task was cancelled")]
pub struct TaskCancelled;

impl<T> TaskHandle<T> {
    pub(crate) const fn on_tokio(handle: JoinHandle<T>) -> Self {
        Self { kind: TaskHandleKind::Tokio(handle), aborts_on_drop: false }
    }

    /// Creates the handle of a simulated task. Also returns the future that the simulation's executor must poll.
    pub(crate) fn simulated(task: Pin<Box<dyn Future<Output = T>>>) -> (Self, impl Future<Output = ()>) {
        let (task, abort) = abortable(task);
        let (sender, result) = oneshot::channel();
        let finished = abort.clone();
        let task = task.map(move |output| {
            finished.abort();
            drop(output.map(|output| sender.send(output)));
        });
        (Self { kind: TaskHandleKind::Simulated(result, abort), aborts_on_drop: false }, task)
    }

    /// Aborts the task, which is then dropped instead of being polled again.
    pub fn abort(&self) {
        match &self.kind {
            TaskHandleKind::Tokio(handle) => handle.abort(),
            TaskHandleKind::Simulated(_, handle) => handle.abort(),
        }
    }

    /// Aborts the task when the handle is dropped.
    #[must_use]
    pub const fn abort_on_drop(mut self) -> Self {
        self.aborts_on_drop = true;
        self
    }

    pub(crate) fn is_finished(&self) -> bool {
        match &self.kind {
            TaskHandleKind::Tokio(handle) => handle.is_finished(),
            TaskHandleKind::Simulated(_, handle) => handle.is_aborted(),
        }
    }
}

impl<T> Future for TaskHandle<T> {
    type Output = Result<T, TaskCancelled>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.kind {
            TaskHandleKind::Tokio(handle) => handle.poll_unpin(context).map_err(|_| TaskCancelled),
            TaskHandleKind::Simulated(result, _) => result.poll_unpin(context).map_err(|_| TaskCancelled),
        }
    }
}

// Unwind safe like tokio's `JoinHandle`, so that public types that contain a task handle stay unwind safe.
impl<T> core::panic::UnwindSafe for TaskHandle<T> {}
impl<T> core::panic::RefUnwindSafe for TaskHandle<T> {}

impl<T> Drop for TaskHandle<T> {
    fn drop(&mut self) {
        if self.aborts_on_drop {
            self.abort();
        }
    }
}
