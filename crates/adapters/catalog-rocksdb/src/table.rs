//! The catalog's table in a RocksDB database.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use blockraft_table::Table;
use blockraft_table::table::{FlushError, ReadError, View, WriteBatch, WriteError};
use blockraft_table_rocksdb::{BufferedTable, RocksTable as OrderedTable};

use crate::directory::{self, CreateTableError, OpenError};
use crate::options::{OPEN_FILES_MAX, RocksTableOptions};

/// A [`Table`] in a separate RocksDB database.
///
/// Clones are handles to the same open database, which closes with the last handle.
#[derive(Clone)]
pub struct RocksTable {
    table: Arc<BufferedTable>,
}

impl RocksTable {
    /// Creates and opens an empty table in the directory `path`, which must be empty or not exist.
    ///
    /// The new table is durable when the call returns.
    ///
    /// # Errors
    /// The directory is not empty, or could not be written.
    pub fn create(path: &Path, options: &RocksTableOptions) -> Result<Self, CreateTableError> {
        directory::create(path, options).map(|table| Self::buffered(table, options))
    }

    /// Opens the table at `path`, initialized by [`create`](Self::create).
    ///
    /// # Errors
    /// The directory holds no table, or the table has an unsupported version, is damaged, or is in use.
    pub fn open(path: &Path, options: &RocksTableOptions) -> Result<Self, OpenError> {
        Self::open_bounded(path, options, OPEN_FILES_MAX)
    }

    /// As [`open`](Self::open), with the given limit on open files instead of 256.
    ///
    /// RocksDB raises the limit to at least 20. If the database has more files (of 64 MiB each) than the limit, reads
    /// repeatedly reopen them.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_bounded(path: &Path, options: &RocksTableOptions, open_files_max: u32) -> Result<Self, OpenError> {
        directory::open(path, options, open_files_max).map(|table| Self::buffered(table, options))
    }

    fn buffered(table: OrderedTable, options: &RocksTableOptions) -> Self {
        Self { table: Arc::new(BufferedTable::new(table, options.with_open_files(OPEN_FILES_MAX).buffer_bytes())) }
    }
}

impl Table for RocksTable {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.table.get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch)
    }

    fn has_memory_capacity(&self) -> bool {
        self.table.has_memory_capacity()
    }

    /// Writes the buffers and the memtable out, and syncs the files.
    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

impl fmt::Debug for RocksTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.table.fmt(f)
    }
}
