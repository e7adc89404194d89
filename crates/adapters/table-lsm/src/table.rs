//! The table and its views.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io, iter};

use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, PageLimit, Table, TableDiskSpace, View, WriteBatch};

use crate::cursor::MergeCursor;
use crate::directory::{LockedDirectory, list_files};
use crate::file::Caching;
use crate::options::LsmOptions;
use crate::run::{self, Run};
use crate::stored::has_table;
use crate::tree::{CompactionStatus, Tree, TreeSizes};
use crate::worker::BackgroundWorker;

/// An ordered table in a directory of its own. The source of each of its errors is an [`io::Error`].
///
/// Dropping the table doesn't flush it.
pub struct LsmTable {
    worker: BackgroundWorker,
    pub(crate) tree: Arc<Tree>,
}

impl LsmTable {
    /// Opens the table in `directory`. If there is none, creates it and its parent directories durably.
    ///
    /// # Errors
    /// `ResourceBusy` if the table is already open, in this or another process. `InvalidData` if a file is damaged or
    /// missing, or a newer release wrote the table. Otherwise the error of the file system. The message names the
    /// directory.
    pub fn open(directory: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(directory, LsmOptions::default())
    }

    /// Opens the table in `directory`, and never creates one.
    ///
    /// # Errors
    /// `NotFound` if there is no table. Otherwise as [`open`](Self::open).
    pub fn open_existing(directory: impl AsRef<Path>) -> io::Result<Self> {
        let directory = directory.as_ref();
        if !has_table(&list_files(directory).map_err(cannot_open(directory))?) {
            return Err(cannot_open(directory)(io::Error::new(io::ErrorKind::NotFound, "the directory has no table")));
        }
        Self::open(directory)
    }

    /// As [`open`](Self::open), with other resource limits.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_with(directory: impl AsRef<Path>, options: LsmOptions) -> io::Result<Self> {
        let directory = directory.as_ref();
        let sizes =
            TreeSizes { cache_bytes: options.cache_bytes, buffer_bytes: BUFFER_BYTES, file_bytes_max: FILE_BYTES_MAX };
        fs::create_dir_all(directory)
            .and_then(|()| LockedDirectory::open(directory, options.open_files_max))
            .and_then(|locked| Tree::open(Arc::new(locked), sizes))
            .map(Self::on)
            .map_err(cannot_open(directory))
    }

    pub(crate) fn on(tree: Tree) -> Self {
        let tree = Arc::new(tree);
        Self { worker: BackgroundWorker::new(Arc::clone(&tree)), tree }
    }

    fn compact_if_due(&self, status: CompactionStatus) {
        if status == CompactionStatus::Due {
            self.worker.wake();
        }
    }
}

impl Table for LsmTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(LsmView { table: self, runs: self.tree.latest() })
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        LsmView { table: self, runs: self.tree.latest() }.get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.tree.write(batch).map_err(|error| WriteError { source: error.into() })?;
        if self.tree.is_background_flush_due() {
            self.worker.wake();
        }
        Ok(())
    }

    fn has_memory_capacity(&self) -> bool {
        !self.tree.is_buffer_overfull()
    }

    fn space(&self) -> Option<TableDiskSpace> {
        self.tree.storage.space()
    }

    /// No space inside the files is reusable, so this starts a background compaction of all of them, which returns the
    /// space of flushed removals to the volume. The call doesn't wait, and such compactions take at most a tenth of the
    /// time.
    fn count_reusable_space(&self) {
        self.worker.reclaim_space();
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.tree.flush().map(|status| self.compact_if_due(status)).map_err(|error| FlushError { source: error.into() })
    }
}

impl fmt::Debug for LsmTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LsmTable").field("directory", &self.tree.storage).finish_non_exhaustive()
    }
}

struct LsmView<'a> {
    table: &'a LsmTable,
    runs: Arc<[Run]>,
}

impl View for LsmView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        run::get(&self.runs, key).map_err(read_error)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.scan_page(range, PageLimit { pairs: limit, bytes: usize::MAX })
    }

    fn scan_page(&self, range: KeyRange<'_>, limit: PageLimit) -> Result<Vec<Pair>, ReadError> {
        let mut cursor = MergeCursor::new(&self.runs, range, Caching::Use).map_err(read_error)?;
        // The cursor leaves an entry only when the next is needed, so that a full page reads no further block.
        let mut is_entry_used = false;
        let mut next_pair = || loop {
            if core::mem::replace(&mut is_entry_used, true) {
                cursor.advance()?;
            }
            let Some(entry) = cursor.entry() else { return Ok(None) };
            if let Some(value) = entry.value() {
                return Ok(Some((entry.key().to_vec(), value.to_vec())));
            }
        };
        let page = limit.collect(iter::from_fn(|| next_pair().transpose())).map_err(read_error)?;
        let skipped = cursor.passed_entries.saturating_sub(page.len());
        self.table.compact_if_due(self.table.tree.count_skipped(&self.runs, skipped));
        Ok(page)
    }
}

fn read_error(error: io::Error) -> ReadError {
    ReadError { source: error.into() }
}

fn cannot_open(directory: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), OpenFailure { directory: directory.to_owned(), source: error })
}

/// Keeps the system's error as its source, since its code tells a bad sector from other failures.
#[derive(Debug, thiserror::Error)]
#[error("can't open {}: {source}", directory.display())]
struct OpenFailure {
    directory: PathBuf,
    source: io::Error,
}

const BUFFER_BYTES: usize = 4 << 20;
const FILE_BYTES_MAX: usize = 8 << 20;
