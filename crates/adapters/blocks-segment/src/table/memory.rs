//! A table in memory that loses unflushed writes on demand.

use blockraft_table::table::{FlushError, ReadError, WriteError};
use blockraft_table::{Table, View, WriteBatch};

/// A table in memory.
///
/// Clones share their contents.
#[derive(Clone, Debug, Default)]
pub struct MemoryTable {
    table: blockraft_table::MemoryTable,
}

impl MemoryTable {
    /// An empty table.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// How many batches were written since the last flush.
    #[must_use]
    pub fn unflushed_batches(&self) -> usize {
        self.table.unflushed()
    }

    /// Simulates a crash: keeps the first `kept` batches written since the last flush, and discards the later ones.
    pub fn power_cycle(&self, kept: usize) {
        self.table.cut_power(kept);
    }
}

impl Table for MemoryTable {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.table.get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}
