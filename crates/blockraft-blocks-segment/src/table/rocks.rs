//! The production table: a separate RocksDB database, wiped and rebuilt if damaged.

use std::io;
use std::path::Path;
use std::sync::Arc;

use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, Table, View, WriteBatch};
use blockraft_table_rocksdb::{BackgroundErrors, BufferedTable, Missing, Options, RocksTable as OrderedTable};

use super::health::Health;
use super::released::io_error;

/// A separate RocksDB database.
pub struct RocksTable {
    table: BufferedTable,
    health: Arc<Health>,
}

struct Watched<'a> {
    view: Box<dyn View + 'a>,
    health: &'a Health,
}

impl RocksTable {
    /// Opens or creates the database.
    ///
    /// If the database is damaged, or was found damaged when last read, it is wiped, and the caller rebuilds its
    /// contents.
    ///
    /// # Errors
    ///
    /// The error of RocksDB or of the system.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::open_bounded(path, Options::default().open_files_max)
    }

    /// As [`open`](Self::open), but with the given number of files kept open instead of up to 256.
    ///
    /// RocksDB raises smaller numbers to 20. If the database has more files, of 64 MiB each, look-ups open files again
    /// and again.
    ///
    /// # Errors
    ///
    /// As [`open`](Self::open).
    pub fn open_bounded(path: &Path, open_files_max: u32) -> io::Result<Self> {
        Self::open_watched(Arc::new(Health::of(path)), open_files_max)
    }

    /// As [`open_bounded`](Self::open_bounded), and reports damage to `health`.
    pub(crate) fn open_watched(health: Arc<Health>, open_files_max: u32) -> io::Result<Self> {
        // Puts are refused while the disk is full, and go on when it has room again.
        let options = Options { open_files_max, background_errors: BackgroundErrors::Resumed, ..Options::default() };
        let open = || {
            OrderedTable::open(health.path(), &options, Missing::Made)
                .map_err(|error| ReadError { source: error.into() })
        };
        health.wipe_if_damaged()?;
        let table = match health.read(open) {
            Err(_) if health.is_damaged() => {
                health.wipe_if_damaged()?;
                open()
            }
            opened => opened,
        };
        let table = table.map_err(|error| io_error(error.source))?;
        Ok(Self { table: BufferedTable::new(table, options.buffer_bytes()), health })
    }
}

impl std::fmt::Debug for RocksTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.table.fmt(f)
    }
}

impl Table for RocksTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(Watched { view: self.table.view(), health: &self.health })
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.health.read(|| self.table.get(key))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch).inspect_err(|error| self.health.note(&error.source))
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush().inspect_err(|error| self.health.note(&error.source))
    }
}

impl View for Watched<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.health.read(|| self.view.get(key))
    }

    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        self.health.read(|| self.view.get_many(keys))
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.health.read(|| self.view.scan(range, limit))
    }
}
