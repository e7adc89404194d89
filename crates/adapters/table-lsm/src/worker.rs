//! The background thread that flushes full write buffers and compacts. It exists only while it has work.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use parking_lot::Mutex;

use crate::tree::{CompactionStatus, Tree};

pub(crate) struct BackgroundWorker {
    tree: Arc<Tree>,
    state: Arc<Mutex<WorkerState>>,
    reclaim: Arc<Mutex<ReclaimState>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl BackgroundWorker {
    pub(crate) fn new(tree: Arc<Tree>) -> Self {
        let reclaim = Arc::new(Mutex::new(ReclaimState::NotBefore(Instant::now())));
        Self { tree, state: Arc::new(Mutex::new(WorkerState::Idle)), reclaim, thread: Mutex::new(None) }
    }

    /// Makes the thread compact all runs, unless it has done so recently.
    pub(crate) fn reclaim_space(&self) {
        if self.reclaim.lock().request(Instant::now()) {
            self.wake();
        }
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
        let reclaim = Arc::clone(&self.reclaim);
        let builder = thread::Builder::new().name("table-compaction".into());
        *thread = builder.spawn(move || work(&tree, &state, &reclaim)).ok();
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

/// Limits the compactions that `count_reusable_space` requests to a tenth of the time.
#[derive(Clone, Copy)]
enum ReclaimState {
    NotBefore(Instant),
    Requested,
    RunningSince(Instant),
}

impl ReclaimState {
    /// Returns whether a request is waiting for the thread.
    fn request(&mut self, now: Instant) -> bool {
        if matches!(*self, Self::NotBefore(next) if now >= next) {
            *self = Self::Requested;
        }
        matches!(self, Self::Requested)
    }

    /// Returns whether the thread should begin a compaction of all runs.
    const fn begin(&mut self, now: Instant) -> bool {
        let is_requested = matches!(self, Self::Requested);
        if is_requested {
            *self = Self::RunningSince(now);
        }
        is_requested
    }

    fn finish(&mut self, now: Instant) {
        if let Self::RunningSince(began) = *self {
            *self = Self::NotBefore(began + 10 * (now - began));
        }
    }
}

fn work(tree: &Tree, state: &Mutex<WorkerState>, reclaim: &Mutex<ReclaimState>) {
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
        if reclaim.lock().begin(Instant::now()) {
            tree.request_full_compaction();
        }
        status = tree.compact();
        if status == CompactionStatus::Idle {
            reclaim.lock().finish(Instant::now());
        }
    }
}

fn join(thread: Option<JoinHandle<()>>) {
    // A panic of the thread has already been printed.
    let _ = thread.map(JoinHandle::join);
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use crate::worker::ReclaimState;

    #[test]
    fn reclaiming_space_takes_at_most_a_tenth_of_the_time() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut state = ReclaimState::NotBefore(start);
        assert!(!state.begin(at(0)));
        assert!(state.request(at(0)));
        // The end of another compaction doesn't cancel the request.
        state.finish(at(0));
        assert!(state.begin(at(0)));
        assert!(!state.request(at(1)));
        state.finish(at(2));
        assert!(!state.request(at(19)));
        assert!(state.request(at(20)));
    }
}
