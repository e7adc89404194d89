//! Wrappers that count the work of a table, a block store and a log.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use blockraft_blocks::internal::StoreHooks;
use blockraft_blocks::{BlockStore, Multihash, ReadError};
use blockraft_catalog::Table;
use blockraft_log::{
    Anchor, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore, LogWriteBatch, PersistError,
    ResetError, WriteTotals,
};
use blockraft_table::table::{self, KeyRange, Pair, View, WriteBatch};
use blockraft_types::{GroupId, LogIndex, PersistReceipt};

/// One counter for each kind of [`Work`]. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Counters(Arc<[AtomicUsize; KINDS.len()]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    /// Keys that were looked up or scanned. A batch counts each key.
    Lookups,
    /// The size of the values found, which reveals repeated reads of a few large records.
    LookupBytes,
    TableWrites,
    BlockReads,
    LogEntries,
}

#[derive(Debug)]
pub(super) struct Counting<T>(T, Counters);

impl Counters {
    pub(super) fn wrap<T>(&self, inner: T) -> Counting<T> {
        Counting(inner, self.clone())
    }

    /// The counts since the last call, in the order of [`KINDS`].
    pub(super) fn take(&self) -> [usize; KINDS.len()] {
        KINDS.map(|work| self.0[work as usize].swap(0, Ordering::Relaxed))
    }

    fn add(&self, work: Work, count: usize) {
        self.0[work as usize].fetch_add(count, Ordering::Relaxed);
    }
}

impl<T: Table> Table for Counting<T> {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(self.1.wrap(self.0.view()))
    }
    fn write(&self, batch: WriteBatch) -> Result<(), table::WriteError> {
        self.1.add(Work::TableWrites, batch.changes.len());
        self.0.write(batch)
    }
    fn flush(&self) -> Result<(), table::FlushError> {
        self.0.flush()
    }
}

impl View for Counting<Box<dyn View + '_>> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, table::ReadError> {
        let value = self.0.get(key)?;
        self.1.add(Work::Lookups, 1);
        self.1.add(Work::LookupBytes, value.as_ref().map_or(0, Vec::len));
        Ok(value)
    }
    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, table::ReadError> {
        let pairs = self.0.scan(range, limit)?;
        self.1.add(Work::Lookups, pairs.len().max(1));
        self.1.add(Work::LookupBytes, pairs.iter().map(|(_, value)| value.len()).sum());
        Ok(pairs)
    }
}

impl<T: BlockStore> StoreHooks for Counting<Arc<T>> {
    async fn inner(&self) -> &dyn BlockStore {
        &*self.0
    }

    fn before_read(&self, names: &[Multihash]) -> Result<(), ReadError> {
        self.1.add(Work::BlockReads, names.len());
        Ok(())
    }
}

impl<T: LogStore> LogStore for Counting<T> {
    fn groups(&self) -> Vec<GroupId> {
        self.0.groups()
    }
    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.0.create_group(group, anchor)
    }
    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        self.0.load(group)
    }
    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        self.1.add(Work::LogEntries, batches.iter().map(|batch| batch.entries.len()).sum());
        self.0.persist(batches)
    }
    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        self.0.compact(group, through)
    }
    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        self.0.reset(group, anchor)
    }
    fn reader(&self) -> Arc<dyn LogReader> {
        self.0.reader()
    }
    fn totals(&self) -> WriteTotals {
        self.0.totals()
    }
}

pub(super) const KINDS: [Work; 5] =
    [Work::Lookups, Work::LookupBytes, Work::TableWrites, Work::BlockReads, Work::LogEntries];
