//! A log store that reports the time of its synced writes.

use core::fmt::Debug;
use std::sync::Arc;

use blockraft_log::{
    Anchor, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore, LogWriteBatch, PersistError,
    ResetError, WriteTotals,
};
use blockraft_types::{GroupId, LogIndex, PersistReceipt};

/// Wraps a log store, and has a [`WriteTimer`] measure each call of `persist` that writes something.
#[derive(Debug)]
pub struct TimedLog<T> {
    log: Box<dyn LogStore>,
    timer: Arc<T>,
}

/// Measures the writes of a [`TimedLog`] with a clock of its own, which may be virtual.
pub trait WriteTimer: Debug + Send + Sync + 'static {
    /// Runs `write` and records its duration. Called on the thread that writes the log, so it must not wait for a write.
    fn time_write<R>(&self, write: impl FnOnce() -> R) -> R;
}

impl<T: WriteTimer> TimedLog<T> {
    /// Reports the writes of `log` to `timer`.
    #[must_use]
    pub fn new(log: Box<dyn LogStore>, timer: Arc<T>) -> Self {
        Self { log, timer }
    }
}

// Forward every method: the trait's default implementation would otherwise hide the wrapped store's own.
#[warn(clippy::missing_trait_methods)]
impl<T: WriteTimer> LogStore for TimedLog<T> {
    fn groups(&self) -> Vec<GroupId> {
        self.log.groups()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.log.create_group(group, anchor)
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        self.log.load(group)
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        if batches.is_empty() {
            return self.log.persist(batches);
        }
        self.timer.time_write(|| self.log.persist(batches))
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        self.log.compact(group, through)
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        self.log.reset(group, anchor)
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        self.log.reader()
    }

    fn totals(&self) -> WriteTotals {
        self.log.totals()
    }
}
