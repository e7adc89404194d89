//! The replicated state, shared by the state machine and its readers.

use std::io;

use parking_lot::RwLock;

use crate::app::App;
use crate::applied::Applied;
use crate::snapshot::Snapshot;

pub(crate) struct State<A> {
    /// `None` before the start, after the end, and after a change that failed halfway.
    replica: RwLock<Option<Box<Replica<A>>>>,
    /// With an apply thread, readers wait here for a long change, so that no thread of the runtime blocks.
    turn: Option<tokio::sync::RwLock<()>>,
}

pub(crate) struct Replica<A> {
    pub(crate) app: A,
    pub(crate) applied: Applied,
}

impl<A: App> State<A> {
    pub(crate) fn new(has_apply_thread: bool) -> Self {
        Self { replica: RwLock::new(None), turn: has_apply_thread.then(tokio::sync::RwLock::default) }
    }

    pub(crate) fn set(&self, replica: Option<Replica<A>>) {
        let old = core::mem::replace(&mut *self.replica.write(), replica.map(Box::new));
        drop(old);
    }

    pub(crate) async fn read<T>(&self, read: impl FnOnce(&A) -> T) -> Option<T> {
        let _turn = match &self.turn {
            Some(turn) => Some(turn.read().await),
            None => None,
        };
        self.replica.read().as_ref().map(|replica| read(&replica.app))
    }

    /// Changes the state. After an error or a panic, nobody sees the state again.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Replica<A>) -> io::Result<T>) -> io::Result<T> {
        let _turn = self.turn.as_ref().map(tokio::sync::RwLock::blocking_write);
        let mut place = self.replica.write();
        let mut replica = place.take().ok_or_else(gone)?;
        change(&mut replica).inspect(|_| *place = Some(replica))
    }

    /// Both parts of the state at the same entry. Blocks during a change.
    pub(crate) fn freeze(&self) -> io::Result<(Applied, Snapshot)> {
        self.replica.read().as_ref().map(|replica| (replica.applied.clone(), replica.app.snapshot())).ok_or_else(gone)
    }
}

fn gone() -> io::Error {
    io::Error::other("the state machine has stopped")
}
