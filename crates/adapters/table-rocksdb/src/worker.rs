//! A thread that repeats one job on request.

use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::{Builder, JoinHandle};

use blockraft_table::table::WriteError;

/// The thread `table-write`, which exits when this value is dropped.
///
/// One thread serves all runs: an allocator keeps freed memory per thread, so with a new thread for each run, every
/// thread would retain a memtable's worth of memory.
pub(crate) struct WriterThread {
    // Declared first so that it is dropped before the thread is joined: closing the channel makes the thread exit.
    requests: SyncSender<()>,
    results: Receiver<Result<(), WriteError>>,
    is_running: bool,
    _thread: JoinOnDrop,
}

/// Joins the thread on drop, so that the thread has released its table by the time the drop returns.
struct JoinOnDrop(Option<JoinHandle<()>>);

impl WriterThread {
    /// Spawns a thread that runs `job` on each request. Returns `None` if the thread can't be spawned.
    pub(crate) fn start(job: impl Fn() -> Result<(), WriteError> + Send + 'static) -> Option<Self> {
        let (requests, requested) = sync_channel(1);
        let (done, results) = sync_channel(1);
        let serve = move || while requested.recv().is_ok() && done.send(job()).is_ok() {};
        let thread = Builder::new().name("table-write".into()).spawn(serve).ok()?;
        Some(Self { requests, results, is_running: false, _thread: JoinOnDrop(Some(thread)) })
    }

    /// Asks the thread to run the job once. The caller must have [waited](Self::wait) for the previous run.
    pub(crate) fn run(&mut self) {
        self.is_running = true;
        // Ignore a send error: if the thread has exited, `wait` or `check` reports that.
        let _ = self.requests.send(());
    }

    /// Waits until the job has finished, if it is running, and returns its result.
    pub(crate) fn wait(&mut self) -> Result<(), WriteError> {
        if core::mem::take(&mut self.is_running) { self.results.recv().unwrap_or_else(|_| panicked()) } else { Ok(()) }
    }

    /// Returns the job's error if the job has failed since it was last started. Doesn't wait for a running job.
    pub(crate) fn check(&mut self) -> Result<(), WriteError> {
        let result = match self.results.try_recv() {
            Ok(result) => result,
            Err(TryRecvError::Empty) => return Ok(()),
            Err(TryRecvError::Disconnected) => panicked(),
        };
        self.is_running = false;
        result
    }
}

impl Drop for JoinOnDrop {
    fn drop(&mut self) {
        // Ignore the join result: a panic in the job is reported by `wait` or `check`.
        let _ = self.0.take().map(JoinHandle::join);
    }
}

fn panicked() -> Result<(), WriteError> {
    Err(WriteError { source: "the `table-write` thread panicked".into() })
}
