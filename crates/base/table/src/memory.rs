//! A table in memory with simulated power cuts.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::Mutex;
use thiserror::Error;

use crate::page::PageLimit;
use crate::table::{Change, FlushError, KeyRange, Pair, ReadError, Table, View, WriteBatch, WriteError};

/// A [`Table`] in memory for tests.
///
/// Clones are handles of the same table, so a test can keep a handle, drop the user of the table, and reopen the table.
/// All batches since the last flush stay in memory, to be [lost in a power cut](Self::cut_power): flush now and then.
///
/// # Examples
/// ```
/// use blockraft_table::{Change, MemoryTable, Table, WriteBatch};
///
/// let table = MemoryTable::new();
/// let set = |key: &str| WriteBatch { changes: vec![Change::Set { key: key.into(), value: vec![] }] };
/// table.write(set("flushed"))?;
/// table.flush()?;
/// table.write(set("lost"))?;
/// table.cut_power(0);
/// assert!(table.view().get(b"flushed")?.is_some());
/// assert!(table.view().get(b"lost")?.is_none());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct MemoryTable {
    image: Arc<Mutex<TableContents>>,
}

// Every mutation leaves the table consistent, so the table stays usable after a panic.
impl UnwindSafe for MemoryTable {}
impl RefUnwindSafe for MemoryTable {}

/// The kind of table operation that a test wants to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailingTableOperation {
    /// The next write fails and has no effect.
    Write,
    /// The next flush fails and makes no batch durable.
    Flush,
    /// The next read fails.
    Read,
}

/// An error requested by a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a fault was injected")]
pub struct InjectedFault;

#[derive(Debug, Default)]
struct TableContents {
    durable: Arc<BTreeMap<Vec<u8>, Vec<u8>>>,
    /// The batches since the last flush, oldest first.
    unflushed: VecDeque<WriteBatch>,
    /// The contents that reads see: `durable` with the `unflushed` batches applied.
    current: Arc<BTreeMap<Vec<u8>, Vec<u8>>>,
    faults: Vec<FailingTableOperation>,
}

#[derive(Debug)]
struct MemoryView {
    pairs: Arc<BTreeMap<Vec<u8>, Vec<u8>>>,
    table: MemoryTable,
}

impl MemoryTable {
    /// An empty table.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Simulates a power cut. All flushed batches survive, and so do the first `surviving` unflushed batches, as if the
    /// table had begun to write them to disk on its own.
    pub fn cut_power(&self, surviving: usize) {
        let image = &mut *self.image.lock();
        let survivors = image.unflushed.drain(..).take(surviving).collect::<Vec<_>>();
        for batch in survivors {
            change(&mut image.durable, batch);
        }
        image.current = Arc::new(BTreeMap::clone(&image.durable));
    }

    /// Returns a new table with only this table's durable contents, as if its files had been copied now.
    #[must_use]
    pub fn copy(&self) -> Self {
        let durable = Arc::clone(&self.image.lock().durable);
        let image = TableContents { current: Arc::clone(&durable), durable, ..TableContents::default() };
        Self { image: Arc::new(Mutex::new(image)) }
    }

    /// The number of batches since the last flush.
    #[must_use]
    pub fn unflushed(&self) -> usize {
        self.image.lock().unflushed.len()
    }

    /// Makes the next operation of the given kind fail.
    pub fn inject(&self, fault: FailingTableOperation) {
        self.image.lock().faults.push(fault);
    }
}

impl Table for MemoryTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(MemoryView { pairs: Arc::clone(&self.image.lock().current), table: self.clone() })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        let image = &mut *self.image.lock();
        image.fail(FailingTableOperation::Write).map_err(|fault| WriteError { source: fault.into() })?;
        change(&mut image.current, batch.clone());
        image.unflushed.push_back(batch);
        Ok(())
    }

    fn flush(&self) -> Result<(), FlushError> {
        let image = &mut *self.image.lock();
        image.fail(FailingTableOperation::Flush).map_err(|fault| FlushError { source: fault.into() })?;
        for batch in image.unflushed.drain(..) {
            change(&mut image.durable, batch);
        }
        Ok(())
    }
}

impl View for MemoryView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.table
            .image
            .lock()
            .fail(FailingTableOperation::Read)
            .map_err(|fault| ReadError { source: fault.into() })?;
        Ok(self.pairs.get(key).cloned())
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.scan_page(range, PageLimit { pairs: limit, bytes: usize::MAX })
    }

    fn scan_page(&self, range: KeyRange<'_>, limit: PageLimit) -> Result<Vec<Pair>, ReadError> {
        self.table
            .image
            .lock()
            .fail(FailingTableOperation::Read)
            .map_err(|fault| ReadError { source: fault.into() })?;
        if range.end <= range.first {
            return Ok(Vec::new());
        }
        let bounds = (Bound::Included(range.first), Bound::Excluded(range.end));
        limit.collect(self.pairs.range::<[u8], _>(bounds).map(|(key, value)| Ok((key.clone(), value.clone()))))
    }
}

impl TableContents {
    fn fail(&mut self, kind: FailingTableOperation) -> Result<(), InjectedFault> {
        let Some(index) = self.faults.iter().position(|&fault| fault == kind) else {
            return Ok(());
        };
        self.faults.remove(index);
        Err(InjectedFault)
    }
}

/// Applies a batch to `pairs`. The map is cloned first only if a view still shares it.
fn change(pairs: &mut Arc<BTreeMap<Vec<u8>, Vec<u8>>>, batch: WriteBatch) {
    let pairs = Arc::make_mut(pairs);
    for change in batch.changes {
        match change {
            Change::Set { key, value } => drop(pairs.insert(key, value)),
            Change::Remove { key } => drop(pairs.remove(&key)),
            Change::RemoveRange { first, end } => pairs.retain(|key, _| *key < first || end <= *key),
        }
    }
}
