//! The replicated state, shared by the state machine and its readers.

use core::time::Duration;
use std::io;
use std::sync::mpsc;

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use crate::app::App;
use crate::applied::Applied;
use crate::snapshot::Snapshot;

pub(crate) struct State<A> {
    /// `None` before the start, after the end, and after a change that failed halfway.
    replica: RwLock<Option<Box<Replica<A>>>>,
    /// With an apply thread, readers await `changed`, so that no thread of the runtime blocks during a long change.
    has_apply_thread: bool,
    changed: Notify,
    /// Each reader that a change has held up keeps a sender until it has read.
    held_up: Mutex<Option<(mpsc::Sender<()>, mpsc::Receiver<()>)>>,
}

pub(crate) struct Replica<A> {
    pub(crate) app: A,
    pub(crate) applied: Applied,
}

impl<A: App> State<A> {
    pub(crate) fn new(has_apply_thread: bool) -> Self {
        Self { replica: RwLock::new(None), has_apply_thread, changed: Notify::new(), held_up: Mutex::new(None) }
    }

    pub(crate) fn set(&self, replica: Option<Replica<A>>) {
        let old = core::mem::replace(&mut *self.replica.write(), replica.map(Box::new));
        drop(old);
    }

    pub(crate) async fn read<T>(&self, read: impl FnOnce(&A) -> T) -> Option<T> {
        let mut turn = None;
        loop {
            let changed = self.changed.notified();
            if let Some(place) = if self.has_apply_thread { self.replica.try_read() } else { Some(self.replica.read()) }
            {
                return place.as_ref().map(|replica| read(&replica.app));
            }
            turn.replace(self.held_up.lock().get_or_insert_with(mpsc::channel).0.clone());
            changed.await;
        }
    }

    /// Changes the state. After an error or a panic, nobody sees the state again.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Replica<A>) -> io::Result<T>) -> io::Result<T> {
        let readers = self.held_up.lock().take().map(|(_, readers)| readers);
        let _done_or_late = readers.map(|readers| readers.recv_timeout(TURN_TIME_MAX));
        let mut place = self.replica.write();
        let mut replica = place.take().ok_or_else(gone)?;
        let result = change(&mut replica)?;
        *place = Some(replica);
        drop(place);
        self.changed.notify_waiters();
        Ok(result)
    }

    /// Both parts of the state at the same entry. Blocks during a change.
    pub(crate) fn freeze(&self) -> io::Result<(Applied, Snapshot)> {
        self.replica.read().as_ref().map(|replica| (replica.applied.clone(), replica.app.snapshot())).ok_or_else(gone)
    }
}

fn gone() -> io::Error {
    io::Error::other("the state machine has stopped")
}

/// How long a change waits for the readers that the last change held up. A fair lock would wait for ever for a future
/// that nobody polls.
const TURN_TIME_MAX: Duration = Duration::from_millis(10);
