//! A log store that reports the time of its synced writes.

use std::sync::Arc;

use blockraft_log::{
    Anchor, Batch, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore, PersistError, ResetError,
    WriteTotals,
};
use blockraft_types::{GroupId, LogIndex, PersistReceipt};

use crate::observer::{Measurement, Observer};

#[derive(Debug)]
pub(crate) struct TimedLog {
    pub(crate) log: Box<dyn LogStore>,
    pub(crate) observer: Arc<Observer>,
}

// A default method that isn't forwarded would hide the store's own.
#[warn(clippy::missing_trait_methods)]
impl LogStore for TimedLog {
    fn groups(&self) -> Vec<GroupId> {
        self.log.groups()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.log.create_group(group, anchor)
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        self.log.load(group)
    }

    fn persist(&mut self, batches: Vec<Batch>) -> Result<Vec<PersistReceipt>, PersistError> {
        let _timer = (!batches.is_empty()).then(|| self.observer.time(Measurement::LogSync));
        self.log.persist(batches)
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
