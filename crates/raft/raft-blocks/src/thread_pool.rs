//! A pool of threads that can be abandoned, so that no shutdown has to wait for them.

use core::sync::atomic::AtomicBool;
use std::sync::{Arc, mpsc};
use std::{io, thread};

use parking_lot::{Condvar, Mutex};
use tokio::runtime::Handle;

use crate::parking::ParkedValues;

/// The threads that work on a member's store.
#[derive(Default)]
pub(crate) struct StoreThreads {
    idle: Mutex<Vec<mpsc::Sender<ThreadJob>>>,
    pub(crate) running: Mutex<usize>,
    pub(crate) ended: Condvar,
    pub(crate) is_stopping: AtomicBool,
    pub(crate) is_given_up: AtomicBool,
    /// The state of callers' unfinished reads and snapshots while no thread is working on them. It is dropped when the
    /// member stops.
    pub(crate) parking: Arc<ParkedValues>,
}

/// Work for a thread, with the sender through which the thread gets its next job. An idle thread ends when its sender
/// is dropped.
struct ThreadJob {
    work: Box<dyn FnOnce() + Send>,
    sender: mpsc::Sender<Self>,
}

impl StoreThreads {
    /// Runs `work` in the caller's runtime context. Tokio's blocking pool won't do, since a runtime waits for it when it ends.
    pub(crate) fn run(self: &Arc<Self>, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let runtime = Handle::try_current().ok();
        let work = Box::new(move || {
            let _context = runtime.as_ref().map(Handle::enter);
            work();
        });
        let idle = self.idle.lock().pop();
        let sender = idle.map_or_else(|| self.start_thread(), Ok)?;
        sender.clone().send(ThreadJob { work, sender }).map_err(|_| io::Error::other("a block store thread has exited"))
    }

    fn start_thread(self: &Arc<Self>) -> io::Result<mpsc::Sender<ThreadJob>> {
        let (sender, jobs) = mpsc::channel();
        let threads = Arc::downgrade(self);
        let serve = move || {
            for ThreadJob { work, sender } in jobs {
                work();
                let Some(threads) = threads.upgrade() else { return };
                let mut idle = threads.idle.lock();
                if idle.len() < IDLE_THREADS_MAX {
                    idle.push(sender);
                }
            }
        };
        thread::Builder::new().name("block-store".to_owned()).spawn(serve).map(|_| sender)
    }
}

/// Counts a thread as running in `StoreThreads` until this guard is dropped.
pub(crate) struct RunningThreadGuard(Arc<StoreThreads>);

impl RunningThreadGuard {
    pub(crate) fn new(threads: &Arc<StoreThreads>) -> Self {
        *threads.running.lock() += 1;
        Self(Arc::clone(threads))
    }
}

impl Drop for RunningThreadGuard {
    fn drop(&mut self) {
        *self.0.running.lock() -= 1;
        self.0.ended.notify_all();
    }
}

const IDLE_THREADS_MAX: usize = 8;
