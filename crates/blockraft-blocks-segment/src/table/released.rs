//! The older table trait of this crate, from before [`blockraft_table::Table`] was shared with the catalog.
//!
//! Tables written for the older trait go on working.

use std::fmt;
use std::io;
use std::sync::Arc;

use blockraft_table::table::{Cause, FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, View, WriteBatch};

/// Keys in the order of their bytes, with their values.
///
/// Every [`blockraft_table::Table`] implements the trait.
pub trait Table: Send + Sync + fmt::Debug + 'static {
    /// Reads the value of a key.
    ///
    /// # Errors
    ///
    /// The table's error.
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    /// Reads at most `limit` keys and values in order, behind `after` and before `before`.
    ///
    /// # Errors
    ///
    /// The table's error.
    fn scan(&self, after: &[u8], before: &[u8], limit: usize) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>>;

    /// Writes all changes or none; reads see them at once.
    ///
    /// Only one thread writes.
    ///
    /// # Errors
    ///
    /// The table's error. Afterwards the table must not be written to.
    fn write(&self, changes: Vec<Change>) -> io::Result<()>;

    /// Makes all writes durable.
    ///
    /// # Errors
    ///
    /// The table's error. Afterwards the table must not be written to.
    fn flush(&self) -> io::Result<()>;
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Vec<u8>,
    /// The new value; `None` removes the key.
    pub value: Option<Vec<u8>>,
}

impl<T: blockraft_table::Table> Table for T {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        blockraft_table::Table::get(self, key).map_err(|error| io_error(error.source))
    }

    fn scan(&self, after: &[u8], before: &[u8], limit: usize) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let range = KeyRange { first: &next_key(after), end: before };
        self.view().scan(range, limit).map_err(|error| io_error(error.source))
    }

    fn write(&self, changes: Vec<Change>) -> io::Result<()> {
        let changes = changes.into_iter().map(|Change { key, value }| match value {
            Some(value) => blockraft_table::Change::Set { key, value },
            None => blockraft_table::Change::Remove { key },
        });
        let batch = WriteBatch { changes: changes.collect() };
        blockraft_table::Table::write(self, batch).map_err(|error| io_error(error.source))
    }

    fn flush(&self) -> io::Result<()> {
        blockraft_table::Table::flush(self).map_err(|error| io_error(error.source))
    }
}

/// Adapts the older trait to [`blockraft_table::Table`]. Views are not snapshots: the index, the only user, reads one
/// range per view, or several keys on the thread that writes.
#[derive(Debug)]
pub(crate) struct Adapted(pub(crate) Arc<dyn Table>);

struct Now<'a>(&'a dyn Table);

impl blockraft_table::Table for Adapted {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(Now(&*self.0))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        let failed = |source: io::Error| WriteError { source: source.into() };
        let mut changes: Vec<Change> = Vec::new();
        for change in batch.changes {
            match change {
                blockraft_table::Change::Set { key, value } => changes.push(Change { key, value: Some(value) }),
                blockraft_table::Change::Remove { key } => changes.push(Change { key, value: None }),
                blockraft_table::Change::RemoveRange { first, end } => {
                    changes.retain(|change| change.key < first || end <= change.key);
                    let there = Now(&*self.0).pairs(KeyRange { first: &first, end: &end }, usize::MAX);
                    let gone = there.map_err(failed)?.into_iter().map(|(key, _)| Change { key, value: None });
                    changes.extend(gone);
                }
            }
        }
        self.0.write(changes).map_err(failed)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.0.flush().map_err(|source| FlushError { source: source.into() })
    }
}

impl Now<'_> {
    fn pairs(&self, range: KeyRange<'_>, limit: usize) -> io::Result<Vec<Pair>> {
        if range.end <= range.first || limit == 0 {
            return Ok(Vec::new());
        }
        // A scan of the older trait leaves out the key at its beginning.
        let first = self.0.get(range.first)?.map(|value| (range.first.to_vec(), value));
        let behind = self.0.scan(range.first, range.end, limit - usize::from(first.is_some()))?;
        Ok(first.into_iter().chain(behind).collect())
    }
}

impl View for Now<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.0.get(key).map_err(|source| ReadError { source: source.into() })
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.pairs(range, limit).map_err(|source| ReadError { source: source.into() })
    }
}

/// The smallest key behind `key`.
pub(crate) fn next_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Converts a table's error to the error type of this crate.
pub(crate) fn io_error(cause: Cause) -> io::Error {
    match cause.downcast::<io::Error>() {
        Ok(error) => *error,
        Err(cause) => io::Error::other(cause),
    }
}
