//! The replicated state, shared by the state machine and its readers.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, mpsc};

use blockraft_log::Anchor;
use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::app::App;
use crate::applied::AppliedState;
use crate::external::store::ExternalStore;
use crate::snapshot::Snapshot;

pub(crate) struct AppState<A> {
    /// The application and its applied position. `None` before the member starts, after it stops, and after a change
    /// that failed halfway.
    replica: RwLock<Option<Box<AppReplica<A>>>>,
    /// Whether changes run on a separate apply thread. If so, readers await `changed` instead of the lock, so that no
    /// runtime thread blocks during a long change.
    has_apply_thread: bool,
    changed: Notify,
    /// Lets a change wait for the readers that the previous change blocked. Each such reader holds a sender until it
    /// has read, so the channel closes when all are done.
    held_up: Mutex<Option<(mpsc::Sender<()>, mpsc::Receiver<()>)>>,
    busy_since: Mutex<Option<Instant>>,
    /// Set while a change to the state waits for readers to release the `replica` lock.
    pub(crate) waits_for_reader: Arc<AtomicBool>,
    /// Set before a shutdown. It cancels any full snapshot or restore in progress, so that the shutdown needn't wait
    /// for them.
    pub(crate) is_stopping: AtomicBool,
    pub(crate) store: Option<Arc<dyn ExternalStore>>,
}

pub(crate) struct AppReplica<A> {
    pub(crate) app: A,
    pub(crate) applied: AppliedState,
}

impl<A: App> AppState<A> {
    pub(crate) fn new(has_apply_thread: bool, store: Option<Arc<dyn ExternalStore>>) -> Self {
        Self {
            replica: RwLock::default(),
            has_apply_thread,
            changed: Notify::new(),
            held_up: Mutex::default(),
            busy_since: Mutex::default(),
            waits_for_reader: Arc::default(),
            is_stopping: AtomicBool::new(false),
            store,
        }
    }

    pub(crate) fn set(&self, replica: Option<AppReplica<A>>) {
        let old = core::mem::replace(&mut *self.replica.write(), replica.map(Box::new));
        drop(old);
    }

    pub(crate) async fn read<T>(&self, read: impl FnOnce(&A) -> T) -> Option<T> {
        let mut reader_permit = None;
        loop {
            let changed = self.changed.notified();
            if let Some(guard) = if self.has_apply_thread { self.replica.try_read() } else { Some(self.replica.read()) }
            {
                return guard.as_ref().map(|replica| read(&replica.app)).filter(|_| self.is_readable());
            }
            reader_permit.replace(self.held_up.lock().get_or_insert_with(mpsc::channel).0.clone());
            changed.await;
        }
    }

    /// As [`read`](Self::read), on a thread that may block. Waits at most `timeout` for a running change to finish.
    pub(crate) async fn read_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        timeout: Duration,
        read: impl FnOnce(&A) -> T + Send + 'static,
    ) -> Option<T> {
        if !self.has_apply_thread {
            return self.read(read).await;
        }
        let state = Arc::clone(self);
        let done = spawn_blocking(move || Some(read(&state.replica.try_read_for(timeout)?.as_ref()?.app))).await;
        let read = done.unwrap_or_else(|error| error.try_into_panic().map_or(None, |panic| resume_unwind(panic)));
        read.filter(|_| self.is_readable())
    }

    fn is_readable(&self) -> bool {
        self.store.as_ref().is_none_or(|store| store.is_readable())
    }

    /// Makes [`wait_for`](Self::wait_for) check again, although no command has changed the state.
    pub(crate) fn wake_waiters(&self) {
        self.changed.notify_waiters();
    }

    /// Calls `found` on the application now and after each change of its state, until `found` returns `Some`.
    pub(crate) async fn wait_for<T>(&self, mut found: impl FnMut(&A) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            if let Some(Some(value)) = self.read(&mut found).await {
                return value;
            }
            changed.await;
        }
    }

    /// Changes the state. After an error or a panic, the state is never accessed again.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut AppReplica<A>) -> io::Result<T>) -> io::Result<T> {
        if self.has_apply_thread {
            self.mark_busy();
        }
        let readers = self.held_up.lock().take().map(|(_, readers)| readers);
        let _done_or_late = readers.map(|readers| readers.recv_timeout(READER_TIME_MAX));
        self.waits_for_reader.store(true, Ordering::Relaxed);
        let mut guard = self.replica.write();
        self.waits_for_reader.store(false, Ordering::Relaxed);
        let mut replica = guard.take().ok_or_else(gone)?;
        let result = catching(|| change(&mut replica))?;
        *guard = Some(replica);
        *self.busy_since.lock() = None;
        // Unlock fairly: under a backlog the next change follows at once, and would otherwise overtake the threads that
        // wait to read.
        RwLockWriteGuard::unlock_fair(guard);
        self.changed.notify_waiters();
        Ok(result)
    }

    /// Returns the last applied entry. Blocks while the application's state is being changed.
    pub(crate) fn anchor(&self) -> Option<Anchor> {
        self.replica.read().as_ref().map(|replica| replica.applied.anchor())
    }

    /// Marks the state machine as busy with a change, unless it already is, and returns when it became busy.
    pub(crate) fn mark_busy(&self) -> Instant {
        *self.busy_since.lock().get_or_insert_with(Instant::now)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// How long the current change of the application's state has been running, or waiting for a reader to finish;
    /// `None` if there is no such change.
    pub(crate) fn busy_for(&self) -> Option<Duration> {
        self.busy_since.lock().map(|since| since.elapsed())
    }

    /// Takes a snapshot of the application, together with the library's state at the same log entry. Blocks during a
    /// change. A panic in the snapshot becomes an error.
    pub(crate) fn freeze(&self) -> io::Result<(AppliedState, Snapshot)> {
        self.freeze_as(A::snapshot)
    }

    /// As [`freeze`](Self::freeze), but `take` makes the snapshot, for example with `App::fingerprint`.
    pub(crate) fn freeze_as(&self, take: impl FnOnce(&A) -> Snapshot) -> io::Result<(AppliedState, Snapshot)> {
        self.freeze_with(|app| Some(take(app)))?.ok_or_else(gone)
    }

    /// As [`freeze`](Self::freeze), but `take` makes the snapshot, and returns `None` if the application doesn't offer
    /// that kind.
    pub(crate) fn freeze_with(
        &self,
        take: impl FnOnce(&A) -> Option<Snapshot>,
    ) -> io::Result<Option<(AppliedState, Snapshot)>> {
        let guard = self.replica.read();
        let AppReplica { app, applied } = guard.as_deref().ok_or_else(gone)?;
        let snapshot = catching(|| Ok(take(app)))?;
        Ok(snapshot.map(|snapshot| (applied.clone(), Snapshot::of_bytes(|out| catching(|| snapshot.write_to(out))))))
    }
}

/// Turns a panic of the application into an error with the panic's message.
fn catching<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
        Err(io::Error::other(format!("the application panicked: {}", text.unwrap_or("no message"))))
    })
}

fn gone() -> io::Error {
    io::Error::other("the state machine has stopped")
}

/// The maximum time that a change waits for the readers that the previous change blocked. A fair lock would wait
/// forever for a reader whose future is no longer polled.
const READER_TIME_MAX: Duration = Duration::from_millis(10);
