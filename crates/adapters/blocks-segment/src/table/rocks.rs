//! The production table: a separate RocksDB database, wiped and rebuilt if damaged.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use blockraft_table::table::{FlushError, ReadError, WriteError};
use blockraft_table::{Table, View, WriteBatch};
use blockraft_table_rocksdb::{
    BackgroundErrorPolicy, BufferedTable, DatabaseHealth, HealthTrackingTable, MissingDatabasePolicy, Options,
    RocksTable as OrderedTable,
};
use tracing::warn;

use crate::table::error::io_error;

/// The block index's key-value table, stored in a RocksDB database of its own.
pub struct RocksTable {
    table: HealthTrackingTable<BufferedTable>,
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
    /// RocksDB raises the limit to at least 20. If the database has more files (of 64 MiB each) than the limit, lookups
    /// repeatedly reopen them.
    ///
    /// # Errors
    ///
    /// As [`open`](Self::open).
    pub fn open_bounded(path: &Path, open_files_max: u32) -> io::Result<Self> {
        Self::open_watched(Arc::new(DatabaseHealth::of(path)), Options { open_files_max, ..Options::default() })
    }

    /// As [`open_bounded`](Self::open_bounded), and reports damage to `health`.
    pub(crate) fn open_watched(health: Arc<DatabaseHealth>, limits: Options) -> io::Result<Self> {
        // Let RocksDB resume after a background error. The store must survive a full disk, and accept puts again once
        // there is free space.
        let options = Options { background_errors: BackgroundErrorPolicy::Resumed, ..limits };
        let open = || {
            OrderedTable::open(health.path(), &options, MissingDatabasePolicy::Made)
                .map_err(|error| ReadError { source: error.into() })
        };
        wipe_if_damaged(&health)?;
        let table = match health.read(open) {
            Err(_) if health.is_damaged() => {
                wipe_if_damaged(&health)?;
                open()
            }
            opened => opened,
        };
        let table = table.map_err(|error| io_error(error.source))?;
        Ok(Self { table: HealthTrackingTable::new(BufferedTable::new(table, options.buffer_bytes()), health) })
    }
}

impl std::fmt::Debug for RocksTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.table.fmt(f)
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

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

/// Removes the database, which must be closed, if it is damaged.
fn wipe_if_damaged(health: &DatabaseHealth) -> io::Result<()> {
    if !health.is_damaged() {
        return Ok(());
    }
    warn!(path = %health.path().display(), "damaged_block_index_wiped");
    match fs::remove_dir_all(health.path()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => health.clear(),
    }
}
