//! An application as the driver's state machine.

use core::sync::atomic::{AtomicBool, Ordering};
use std::io::{self, BufRead};
use std::sync::Arc;

use blockraft_driver::{ApplyError, BackgroundFlush, FlushError, InstallError, StateMachine};
use blockraft_log::Anchor;
use blockraft_types::{Entry, EntryKind, LogIndex};
use parking_lot::Mutex;

use crate::app::App;
use crate::applied::Applied;
use crate::batch;
use crate::snapshot::{SnapshotReader, decode};
use crate::state::{Replica, State};
use crate::storage::checked_file;
use crate::storage::files::{Files, RECEIVED, SNAPSHOT, if_found};
use crate::writes::Writes;

pub(crate) struct Machine<A: App> {
    state: Arc<State<A>>,
    writes: Arc<Writes<A::Reply>>,
    files: Arc<dyn Files>,
    has_database: bool,
    /// About the bytes of all entries applied since the start.
    applied_bytes: u64,
    stored: Arc<Mutex<Stored>>,
    /// Set before a shutdown, which needs no snapshot.
    pub(crate) is_stopping: Arc<AtomicBool>,
}

/// The state from which the next start begins.
struct Stored {
    anchor: Anchor,
    /// The value of `applied_bytes` from which another snapshot is worth its cost.
    next_at: u64,
}

/// Brings `app` to its stored state, if any, and finishes an installation that a crash cut short.
pub(crate) fn load<A: App>(app: &mut A, files: &dyn Files) -> io::Result<Option<Applied>> {
    if if_found(checked_file::verify(files, SNAPSHOT))?.is_some() {
        return restore(app, files).map(Some);
    }
    let Some(database) = app.database() else { return Ok(None) };
    database.position()?.map(|record| Applied::of_record(&record)).transpose()
}

fn restore<A: App>(app: &mut A, files: &dyn Files) -> io::Result<Applied> {
    let (applied, mut body) = checked_file::open::<Applied>(files, SNAPSHOT)?;
    app.restore(SnapshotReader::new(&mut body))?;
    if !body.fill_buf()?.is_empty() {
        return Err(io::Error::other("`App::restore` must read all that `App::snapshot` wrote"));
    }
    if let Some(database) = app.database() {
        database.commit(&applied.to_record()?)?;
        database.sync()?;
        files.remove(SNAPSHOT)?;
    }
    Ok(applied)
}

impl<A: App> Machine<A> {
    pub(crate) fn new(
        mut replica: Replica<A>,
        state: Arc<State<A>>,
        writes: Arc<Writes<A::Reply>>,
        files: Arc<dyn Files>,
    ) -> Self {
        let stored = Arc::new(Mutex::new(Stored::new(replica.applied.anchor(), 0, files.as_ref())));
        let has_database = replica.app.database().is_some();
        writes.skipped(replica.applied.executed(writes.own.node));
        state.set(Some(replica));
        Self { state, writes, files, has_database, applied_bytes: 0, stored, is_stopping: Arc::default() }
    }

    /// Once the file has its name, a start restores the state again. So `App::restore` needn't be atomic.
    fn install_received(&self) -> io::Result<()> {
        self.files.rename(RECEIVED, SNAPSHOT)?;
        self.state.change(|Replica { app, applied }| {
            *applied = restore(app, self.files.as_ref())?;
            *self.stored.lock() = Stored::new(applied.anchor(), self.applied_bytes, self.files.as_ref());
            self.writes.skipped(applied.executed(self.writes.own.node));
            Ok(())
        })
    }
}

impl<A: App> StateMachine for Machine<A> {
    type Output = ();

    fn applied(&self) -> Anchor {
        self.stored.lock().anchor
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<()>, ApplyError> {
        let (mut index, mut own, mut is_removed_now) = (LogIndex::ZERO, Vec::new(), false);
        let changed = self.state.change(|Replica { app, applied }| {
            // A removal within a snapshot doesn't tell which batches came before it.
            let was_removed = applied.membership.is_removed(self.writes.own.node);
            for Entry { head, body } in entries {
                index = head.position.index;
                self.applied_bytes += body.len() as u64 + ENTRY_BYTES;
                applied.advance(head);
                if head.kind != EntryKind::Command {
                    continue;
                }
                let (batch, commands) = batch::decode(body)?;
                if !applied.admit(batch) {
                    continue;
                }
                let mut replies = commands.map(|command| Ok(app.apply(decode(command?).map_err(other_version)?)));
                if batch.node == self.writes.own.node {
                    own.push((batch, replies.collect::<io::Result<_>>()?));
                } else {
                    replies.try_for_each(|reply| reply.map(drop))?;
                }
            }
            is_removed_now = !was_removed && applied.membership.is_removed(self.writes.own.node);
            app.database().map_or(Ok(()), |database| database.commit(&applied.to_record()?))
        });
        changed.map_err(|error| ApplyError { index, source: error.into() })?;
        own.into_iter().for_each(|(batch, replies)| self.writes.executed(batch, replies));
        if is_removed_now {
            self.writes.removed();
        }
        Ok(vec![(); entries.len()])
    }

    fn install(&mut self, anchor: Anchor) -> Result<(), InstallError> {
        self.install_received().map_err(|error| InstallError { index: anchor.position.index, source: error.into() })
    }

    /// Without a new snapshot, the result is the entry of the old snapshot, and the log keeps all later entries.
    fn flush(&mut self) -> Result<Anchor, FlushError> {
        if self.has_database {
            let sync = |Replica { app, applied }: &mut Replica<A>| {
                app.database().map_or(Ok(()), |database| database.sync()).map(|()| applied.anchor())
            };
            return self.state.change(sync).map_err(flush_error);
        }
        self.background_flush().map_or_else(|| Ok(self.applied()), |flush| flush())
    }

    fn background_flush(&self) -> Option<BackgroundFlush> {
        if self.has_database
            || self.is_stopping.load(Ordering::Relaxed)
            || self.applied_bytes < self.stored.lock().next_at
        {
            return None;
        }
        let (frozen, applied_bytes) = (self.state.freeze(), self.applied_bytes);
        let (files, stored) = (Arc::clone(&self.files), Arc::clone(&self.stored));
        Some(Box::new(move || {
            let (applied, snapshot) = frozen.map_err(flush_error)?;
            checked_file::write(files.as_ref(), SNAPSHOT, &applied, snapshot).map_err(flush_error)?;
            *stored.lock() = Stored::new(applied.anchor(), applied_bytes, files.as_ref());
            Ok(applied.anchor())
        }))
    }
}

impl Stored {
    /// A large snapshot is replaced only after entries of a quarter of its size, so that the cost of snapshots grows no
    /// faster than the log.
    fn new(anchor: Anchor, applied_bytes: u64, files: &dyn Files) -> Self {
        let large = files.length(SNAPSHOT).ok().filter(|bytes| LARGE_BYTES_MIN <= *bytes);
        Self { anchor, next_at: applied_bytes + large.map_or(1, |bytes| bytes / 4) }
    }
}

fn other_version(error: io::Error) -> io::Error {
    io::Error::other(format!("{error}; run a version of the program that knows this command"))
}

fn flush_error(error: io::Error) -> FlushError {
    FlushError { source: error.into() }
}

/// What an entry counts beside its body: the cost of its replay at a start.
const ENTRY_BYTES: u64 = 1 << 10;

const LARGE_BYTES_MIN: u64 = 16 << 20;
