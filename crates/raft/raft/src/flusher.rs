//! Makes the state durable, so that the log can be compacted: writes a snapshot, or syncs the database.
//!
//! A failed snapshot is retried with backoff instead of stopping the member: all members snapshot the same state at
//! about the same time, so they might all stop.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_log::Anchor;
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::app::{App, Database};
use crate::cancellable::cancellable;
use crate::log_limit::LogSizeLimit;
use crate::observer::{MemberMeasurement, ObserverSlot};
use crate::schema::MemberTypeSchema;
use crate::snapshot::Snapshot;
use crate::state::{AppReplica, AppState};
use crate::storage::files::{FileStore, SNAPSHOT};

pub(crate) struct StateFlusher<A> {
    pub(crate) state: Arc<AppState<A>>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) observer: Arc<ObserverSlot>,
    pub(crate) has_database: bool,
    pub(crate) syncs_in_background: bool,
    log_limit: Arc<LogSizeLimit>,
    schema: Arc<MemberTypeSchema>,
    /// The approximate total size of the entries applied since the member started.
    pub(crate) applied_bytes: AtomicU64,
    /// Lock this before `state`. It stays locked while the snapshot file is being replaced.
    stored: Mutex<StoredState>,
}

/// Describes the last durable state, from which the member would restart.
struct StoredState {
    anchor: Anchor,
    /// The value of `StateFlusher::applied_bytes` when this state was stored.
    applied_bytes: u64,
    /// The minimum number of entry bytes to apply before the next snapshot is worth its cost.
    interval: u64,
    /// Whether this snapshot was written on request, and hasn't been reported to the driver yet.
    is_unreported: bool,
    /// When writing a snapshot last failed, and how long to wait before retrying.
    failure: Option<(Instant, Duration)>,
}

impl<A: App> StateFlusher<A> {
    pub(crate) fn new(
        replica: &mut AppReplica<A>,
        state: Arc<AppState<A>>,
        files: Arc<dyn FileStore>,
        observer: Arc<ObserverSlot>,
        log_limit: Arc<LogSizeLimit>,
        schema: Arc<MemberTypeSchema>,
    ) -> Self {
        let stored = Mutex::new(StoredState::new(replica.applied.anchor(), 0, files.as_ref()));
        let has_database = replica.app.database().is_some();
        let syncs_in_background = replica.app.database().and_then(Database::background_sync).is_some();
        let applied_bytes = AtomicU64::new(0);
        Self { state, files, observer, has_database, syncs_in_background, log_limit, schema, applied_bytes, stored }
    }

    pub(crate) fn anchor(&self) -> Anchor {
        self.stored.lock().anchor
    }

    /// Syncs the database, and returns the last entry that is durable in it. A failed sync isn't retried: the member
    /// stops.
    pub(crate) fn sync(&self) -> io::Result<Anchor> {
        Ok(self.try_sync()?.unwrap_or_else(|| self.anchor()))
    }

    /// As [`sync`](Self::sync); `None` if the database has deferred the sync.
    pub(crate) fn try_sync(&self) -> io::Result<Option<Anchor>> {
        let mut stored = self.stored.lock();
        let (anchor, rest) = self.state.change(|AppReplica { app, applied }| {
            let Some(database) = app.database() else { return Ok((applied.anchor(), None)) };
            let rest = database.background_sync();
            if rest.is_none() {
                database.sync()?;
            }
            Ok((applied.anchor(), rest))
        })?;
        let synced = rest.map_or(Ok(true), |sync| sync())?.then_some(anchor);
        stored.anchor = synced.unwrap_or(stored.anchor);
        Ok(synced)
    }

    /// Writes a snapshot if one is due, and returns the last entry of the newest snapshot.
    ///
    /// A failure is only logged. It is harmless, because the log keeps all entries after the old snapshot.
    pub(crate) fn snapshot_if_due(&self) -> Anchor {
        let mut stored = self.stored.lock();
        let is_urgent = self.log_limit.must_pass(stored.anchor.position.index);
        let interval = if is_urgent { 1 } else { stored.interval.min(self.log_limit.bytes() / 4) };
        let is_due = !core::mem::take(&mut stored.is_unreported)
            && stored.applied_bytes + interval <= self.applied_bytes.load(Ordering::Relaxed)
            && stored.failure.is_none_or(|(at, pause)| pause <= at.elapsed());
        if is_due
            && let Err(error) = self.write_unless_stopping(&mut stored)
            && !self.state.is_stopping()
        {
            let retry_in = stored.failure.map_or(PAUSE_MIN, |(_, pause)| PAUSE_MAX.min(2 * pause));
            stored.failure = Some((Instant::now(), retry_in));
            warn!(storage = %self.files, %error, ?retry_in, "snapshot_not_written");
        }
        stored.anchor
    }

    pub(crate) fn snapshot_now(&self) -> io::Result<Anchor> {
        let mut stored = self.stored.lock();
        self.write_unless_stopping(&mut stored)?;
        stored.is_unreported = true;
        Ok(stored.anchor)
    }

    /// Runs `install`, which replaces the snapshot file and the state, while no snapshot is being written.
    pub(crate) fn replace(&self, install: impl FnOnce() -> io::Result<Anchor>) -> io::Result<()> {
        let mut stored = self.stored.lock();
        *stored = StoredState::new(install()?, self.applied_bytes.load(Ordering::Relaxed), self.files.as_ref());
        Ok(())
    }

    /// Writes a [local snapshot](App::local_snapshot) before a shutdown, so that the next start repeats no command.
    pub(crate) fn snapshot_at_stop(&self) -> Anchor {
        let mut stored = self.stored.lock();
        if self.state.anchor().is_some_and(|anchor| anchor != stored.anchor)
            && let Err(error) = self.write(&mut stored, A::local_snapshot)
        {
            warn!(storage = %self.files, %error, "snapshot_not_written");
        }
        stored.anchor
    }

    fn write_unless_stopping(&self, stored: &mut StoredState) -> io::Result<()> {
        let state = Arc::clone(&self.state);
        self.write(stored, |app| Some(cancellable(smallest_snapshot(app)?, move |_| !state.is_stopping())))
    }

    fn write(&self, stored: &mut StoredState, take: impl FnOnce(&A) -> Option<Snapshot>) -> io::Result<()> {
        let applied_bytes = self.applied_bytes.load(Ordering::Relaxed);
        let Some((applied, snapshot)) = self.state.freeze_with(take)? else { return Ok(()) };
        let _timer = self.observer.time(MemberMeasurement::Snapshot);
        self.schema.write_snapshot(self.files.as_ref(), &applied, snapshot)?;
        *stored = StoredState::new(applied.anchor(), applied_bytes, self.files.as_ref());
        Ok(())
    }
}

fn smallest_snapshot<A: App>(app: &A) -> Option<Snapshot> {
    app.local_snapshot().or_else(|| Some(app.snapshot()))
}

impl StoredState {
    /// Describes a state that was just stored. If its snapshot is large, the next one is due only after entries
    /// totalling a quarter of its size have been applied, so that the cost of snapshots grows no faster than the log.
    /// Only a small volume makes it due earlier.
    fn new(anchor: Anchor, applied_bytes: u64, files: &dyn FileStore) -> Self {
        let large = files.length(SNAPSHOT).ok().filter(|bytes| *bytes >= LARGE_BYTES_MIN);
        Self {
            anchor,
            applied_bytes,
            interval: large.map_or(1, |bytes| bytes / 4),
            is_unreported: false,
            failure: None,
        }
    }
}

const LARGE_BYTES_MIN: u64 = 16 << 20;

/// The initial pause before a failed snapshot is retried. It doubles up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
