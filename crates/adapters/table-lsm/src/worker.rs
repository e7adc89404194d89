//! The background thread that flushes full write buffers and compacts. It exists only while it has work.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;

use crate::tree::{CompactionStatus, Tree};

pub(crate) struct BackgroundWorker {
    tree: Arc<Tree>,
    state: Arc<Mutex<WorkerState>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl BackgroundWorker {
    pub(crate) fn new(tree: Arc<Tree>) -> Self {
        Self { tree, state: Arc::new(Mutex::new(WorkerState::Idle)), thread: Mutex::new(None) }
    }

    /// Makes the thread look for work. If it can't be started, writers do the work once they get backpressure.
    pub(crate) fn wake(&self) {
        let mut thread = self.thread.lock();
        if core::mem::replace(&mut *self.state.lock(), WorkerState::Woken) != WorkerState::Idle {
            return;
        }
        join(thread.take());
        let tree = Arc::clone(&self.tree);
        let state = Arc::clone(&self.state);
        *thread = thread::Builder::new().name("table-compaction".into()).spawn(move || work(&tree, &state)).ok();
        if thread.is_none() {
            *self.state.lock() = WorkerState::Idle;
        }
    }
}

impl Drop for BackgroundWorker {
    /// Waits for the current step, so that the directory is unlocked once the table is dropped.
    fn drop(&mut self) {
        *self.state.lock() = WorkerState::Closed;
        join(self.thread.get_mut().take());
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WorkerState {
    Idle,
    /// The thread must look for work at least once more.
    Woken,
    Working,
    Closed,
}

fn work(tree: &Tree, state: &Mutex<WorkerState>) {
    let mut status = CompactionStatus::Idle;
    loop {
        let mut state = state.lock();
        match (*state, status) {
            (WorkerState::Woken, _) | (WorkerState::Working, CompactionStatus::Due) => *state = WorkerState::Working,
            (WorkerState::Working, CompactionStatus::Idle) => return *state = WorkerState::Idle,
            (WorkerState::Idle | WorkerState::Closed, _) => return,
        }
        drop(state);
        if tree.is_background_flush_due() {
            // The tree keeps either the batches for the next flush, or the error for the next call.
            let _ = tree.flush();
        }
        status = tree.compact();
    }
}

fn join(thread: Option<JoinHandle<()>>) {
    // A panic of the thread has already been printed.
    let _ = thread.map(JoinHandle::join);
}
