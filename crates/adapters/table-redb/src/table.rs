//! The table: a batch is a commit without a sync, and a flush is an empty durable commit.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;
use std::{fmt, io};

use blockraft_platform::DataPathGuard;
use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{Change, KeyRange, PageLimit, Table, TableDiskSpace, View, WriteBatch};
use parking_lot::{Mutex, RwLock};
use redb::backends::FileBackend;
use redb::{
    Builder, Database, Durability, ReadOnlyTable, ReadableDatabase, ReadableTable, ReadableTableMetadata,
    StorageBackend, TableDefinition,
};

use crate::checksummed_file::ChecksummedFile;
use crate::file::LockedFile;
use crate::usage::SpaceUsage;

/// An ordered table in one file. The source of each of its errors is an [`io::Error`].
pub struct RedbTable {
    /// A view of the latest commit, which all new views share. Declared first so that it is dropped before `database`.
    latest: RwLock<RedbView>,
    /// The flush state. Its lock is held during each commit, so that `latest` is updated in commit order.
    state: Mutex<FlushState>,
    usage: Mutex<SpaceUsage>,
    database: Database,
    lock: Option<LockedFile>,
    data: Option<DataPathGuard>,
}

impl RedbTable {
    /// Opens the table in the file `path`. If there is no such file, creates it and its parent directories durably.
    ///
    /// # Errors
    /// `ResourceBusy` if the table is already open, in this or another process. `InvalidData` if the file is empty,
    /// damaged or not a table. Otherwise the error of the file system. The message names the file.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        let open = || {
            let lock = LockedFile::open(path, |file| Self::create(FileBackend::new(file)))?;
            let mut table = Self::open_with(FileBackend::new(lock.handle()?), CACHE_BYTES)?;
            table.lock = Some(lock);
            table.data = Some(DataPathGuard::mark(path)?);
            Ok(table)
        };
        open()
            .map_err(|error: io::Error| io::Error::new(error.kind(), format!("can't open {}: {error}", path.display())))
    }

    pub(crate) fn create(file: impl StorageBackend) -> io::Result<()> {
        let file = ChecksummedFile::create(file)?;
        guarded(|| {
            let database = Builder::new().create_with_backend(file)?;
            apply(&database, &[])?;
            make_durable(&database)?;
            Ok(database.close()?)
        })
    }

    pub(crate) fn open_with(file: impl StorageBackend, cache_bytes: usize) -> io::Result<Self> {
        let file = ChecksummedFile::open(file)?;
        guarded(|| {
            let database = Builder::new().set_cache_size(cache_bytes).create_with_backend(file)?;
            let latest = RwLock::new(RedbView::of(&database)?);
            Ok(Self {
                latest,
                state: Mutex::new(FlushState::Unflushed),
                usage: Mutex::default(),
                database,
                lock: None,
                data: None,
            })
        })
    }

    fn commit(&self, after: FlushState, commit: impl FnOnce(&Database) -> Result<(), redb::Error>) -> io::Result<()> {
        let mut state = self.state.lock();
        match (*state, after) {
            (FlushState::Failed, _) => {
                return Err(io::Error::other("an earlier write or flush failed: reopen the table"));
            }
            (FlushState::Flushed, FlushState::Flushed) => return Ok(()),
            (FlushState::Flushed | FlushState::Unflushed, _) => *state = FlushState::Failed,
        }
        let latest = guarded(|| commit(&self.database).and_then(|()| RedbView::of(&self.database)))?;
        *self.latest.write() = latest;
        *state = after;
        Ok(())
    }
}

impl Table for RedbTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(self.latest.read().clone())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let latest = self.latest.read().clone();
        latest.get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.commit(FlushState::Unflushed, |database| {
            self.usage.lock().add(&batch.changes);
            apply(database, &batch.changes)
        })
        .map_err(|error| WriteError { source: error.into() })
    }

    fn space(&self) -> Option<TableDiskSpace> {
        let (volume, allocated) = self.lock.as_ref()?.measure()?;
        let mut space = TableDiskSpace::default();
        space.volume_bytes = volume.bytes;
        space.free_bytes = volume.free_bytes;
        space.reusable_bytes = self.usage.lock().reusable_bytes(allocated);
        space.page_bytes = allocated - space.reusable_bytes;
        Some(space)
    }

    /// Measures the tree's size to find out how much of the file is reusable. Blocks writes meanwhile, since they
    /// couldn't reuse any page during the measurement. Damage is ignored here, and reported by the read that needs the
    /// page.
    fn count_reusable_space(&self) {
        let _no_commit = self.state.lock();
        if !self.usage.lock().is_count_due() {
            return;
        }
        let began = Instant::now();
        let latest = self.latest.read().clone();
        let stats = guarded(|| Ok(latest.0.stats()?));
        let bytes = stats.map_or(u64::MAX, |it| it.stored_bytes() + it.metadata_bytes() + it.fragmented_bytes());
        self.usage.lock().counted(bytes, began);
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.commit(FlushState::Flushed, make_durable).map_err(|error| FlushError { source: error.into() })
    }
}

impl fmt::Debug for RedbTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedbTable").field("file", &self.lock).finish_non_exhaustive()
    }
}

#[derive(Clone, Copy)]
enum FlushState {
    Flushed,
    Unflushed,
    Failed,
}

#[derive(Clone)]
struct RedbView(Arc<ReadOnlyTable<&'static [u8], &'static [u8]>>);

impl RedbView {
    fn of(database: &Database) -> Result<Self, redb::Error> {
        Ok(Self(Arc::new(database.begin_read()?.open_table(ROWS)?)))
    }
}

impl View for RedbView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        guarded(|| Ok(self.0.get(key)?.map(|value| value.value().to_vec())))
            .map_err(|error| ReadError { source: error.into() })
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.scan_page(range, PageLimit { pairs: limit, bytes: usize::MAX })
    }

    fn scan_page(&self, range: KeyRange<'_>, limit: PageLimit) -> Result<Vec<Pair>, ReadError> {
        if range.end <= range.first {
            return Ok(Vec::new());
        }
        guarded(|| {
            let rows = self.0.range(range.first..range.end)?;
            Ok(limit.collect(rows.map(|row| row.map(|(key, value)| (key.value().to_vec(), value.value().to_vec()))))?)
        })
        .map_err(|error| ReadError { source: error.into() })
    }
}

fn apply(database: &Database, changes: &[Change]) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(Durability::None)?;
    let mut rows = transaction.open_table(ROWS)?;
    for change in changes {
        match change {
            Change::Set { key, value } => drop(rows.insert(key.as_slice(), value.as_slice())?),
            Change::Remove { key } => drop(rows.remove(key.as_slice())?),
            Change::RemoveRange { first, end } if first < end => {
                rows.retain_in(first.as_slice()..end.as_slice(), |_, _| false)?;
            }
            Change::RemoveRange { .. } => {}
        }
    }
    drop(rows);
    Ok(transaction.commit()?)
}

/// Makes all earlier commits durable with an empty, synced commit.
///
/// Every durable commit must save the list of free pages ("quick repair"), or opening after a crash walks the whole file.
/// Later commits without a sync keep that list valid: they change neither the file's primary header slot nor its pages.
fn make_durable(database: &Database) -> Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_quick_repair(true);
    Ok(transaction.commit()?)
}

/// Runs `call` and converts redb's errors to I/O errors. Also catches the panics that redb raises on damage that the
/// checksums can't detect.
fn guarded<T>(call: impl FnOnce() -> Result<T, redb::Error>) -> io::Result<T> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(redb::Error::Io(error))) => Err(error),
        Ok(Err(error @ redb::Error::Corrupted(_))) => {
            Err(io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
        }
        Ok(Err(error)) => Err(io::Error::other(error.to_string())),
        Err(_) => Err(io::Error::new(io::ErrorKind::InvalidData, "redb panicked: the table is probably damaged")),
    }
}

const ROWS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("table");
const CACHE_BYTES: usize = 16 << 20;
