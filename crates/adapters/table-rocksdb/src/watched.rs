//! A table that reports damage.

use std::sync::Arc;

use blockraft_platform::DatabaseHealth;
use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, PageLimit, Table, TableDiskSpace, View, WriteBatch};

/// A RocksDB table that reports its failures to a [`DatabaseHealth`], which decides whether they are damage.
#[derive(Debug)]
pub struct HealthTrackingTable<T> {
    table: T,
    health: Arc<DatabaseHealth>,
}

struct HealthTrackingView<'a> {
    view: Box<dyn View + 'a>,
    health: &'a DatabaseHealth,
}

impl<T: Table> HealthTrackingTable<T> {
    /// Reports the failures of `table` to `health`.
    #[must_use]
    pub const fn new(table: T, health: Arc<DatabaseHealth>) -> Self {
        Self { table, health }
    }
}

impl<T: Table> Table for HealthTrackingTable<T> {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(HealthTrackingView { view: self.table.view(), health: &self.health })
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        read_tracked(&self.health, || self.table.get(key))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch).inspect_err(|error| self.health.note(&error.source))
    }

    fn has_memory_capacity(&self) -> bool {
        self.table.has_memory_capacity()
    }

    fn space(&self) -> Option<TableDiskSpace> {
        self.table.space()
    }

    fn count_reusable_space(&self) {
        self.table.count_reusable_space();
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush().inspect_err(|error| self.health.note(&error.source))
    }
}

impl View for HealthTrackingView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        read_tracked(self.health, || self.view.get(key))
    }

    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        read_tracked(self.health, || self.view.get_many(keys))
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        read_tracked(self.health, || self.view.scan(range, limit))
    }

    fn scan_page(&self, range: KeyRange<'_>, limit: PageLimit) -> Result<Vec<Pair>, ReadError> {
        read_tracked(self.health, || self.view.scan_page(range, limit))
    }
}

fn read_tracked<T>(health: &DatabaseHealth, read: impl Fn() -> Result<T, ReadError>) -> Result<T, ReadError> {
    health.read(|| read().map_err(|error| error.source)).map_err(|source| ReadError { source })
}
