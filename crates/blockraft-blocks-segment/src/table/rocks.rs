//! The production table: a separate RocksDB database, wiped and rebuilt if damaged.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_table::table::{Cause, FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, Table, View, WriteBatch};
use blockraft_table_rocksdb::{BackgroundErrors, BufferedTable, Missing, Options, RocksTable as OrderedTable};
use rocksdb::ErrorKind;
use tracing::warn;

/// A separate RocksDB database.
pub struct RocksTable {
    table: BufferedTable,
    /// Exists once the database was found damaged.
    condemned: PathBuf,
}

struct Watched<'a> {
    view: Box<dyn View + 'a>,
    table: &'a RocksTable,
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
        // Puts are refused while the disk is full, and go on when it has room again.
        let options = Options { open_files_max, background_errors: BackgroundErrors::Resumed, ..Options::default() };
        let condemned = path.with_extension("damaged");
        if condemned.exists() {
            warn!(path = %path.display(), "damaged_block_index_wiped");
            wipe(path)?;
            fs::remove_file(&condemned)?;
        }
        let table = match OrderedTable::open(path, &options, Missing::Made) {
            Err(error) if error.kind() == ErrorKind::Corruption => {
                wipe(path)?;
                OrderedTable::open(path, &options, Missing::Made)
            }
            opened => opened,
        };
        Ok(Self { table: BufferedTable::new(table.map_err(io::Error::other)?, options.buffer_bytes()), condemned })
    }

    /// Marks the database as unreadable, so that the next opening wipes it instead of finding the same damage. The
    /// limit of open files is no damage, and passes.
    fn unreadable(&self, cause: &Cause) {
        if !cause.to_string().contains(TOO_MANY_OPEN) {
            // If creating the file fails, the next failed read tries again.
            let _ = File::create(&self.condemned);
        }
    }

    /// As [`unreadable`](Self::unreadable), if a write failed because it read damaged data.
    fn unwritable(&self, cause: &Cause) {
        if cause.downcast_ref::<rocksdb::Error>().is_some_and(|error| error.kind() == ErrorKind::Corruption) {
            self.unreadable(cause);
        }
    }
}

fn wipe(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        wiped => wiped,
    }
}

impl std::fmt::Debug for RocksTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.table.fmt(f)
    }
}

impl Table for RocksTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(Watched { view: self.table.view(), table: self })
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.table.get(key).inspect_err(|error| self.unreadable(&error.source))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch).inspect_err(|error| self.unwritable(&error.source))
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush().inspect_err(|error| self.unwritable(&error.source))
    }
}

impl View for Watched<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.view.get(key).inspect_err(|error| self.table.unreadable(&error.source))
    }

    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        self.view.get_many(keys).inspect_err(|error| self.table.unreadable(&error.source))
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.view.scan(range, limit).inspect_err(|error| self.table.unreadable(&error.source))
    }
}

/// The end of RocksDB's error message when the system refuses to open another file.
const TOO_MANY_OPEN: &str = "Too many open files";
