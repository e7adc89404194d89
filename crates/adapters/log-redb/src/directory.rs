//! The files in the log's directory.
//!
//! ```text
//! FORMAT      engine and version: see `blockraft_log::directory`
//! watermark   the number of acknowledged transactions
//! log.redb    the database
//! ```

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_log::directory::{
    self as shared, DirectoryLogEngine, LogFileSystem, WriteCountWatermark, open_format, raise_format,
};
use blockraft_page_cache::reconcile;

use crate::error::OpenError;

/// The lock on a log's directory, and its format version.
#[derive(Debug)]
pub(crate) struct LockedDirectory {
    files: shared::Directory,
    allows_pieces: AtomicBool,
}

impl LockedDirectory {
    /// Locks the directory. If it has no log yet, `create` makes the database at the given path.
    pub(crate) fn open(path: &Path, create: impl FnOnce(&Path) -> Result<(), OpenError>) -> Result<Self, OpenError> {
        let files = shared::Directory::lock(path, |file| reconcile(file, ..)).map_err(OpenError::refused)?;
        let create = || {
            WriteCountWatermark::create(&files, DirectoryLogEngine::Redb)?;
            files.create(DATABASE, &[])?;
            create(&path.join(DATABASE))
        };
        let version =
            open_format(&files, DirectoryLogEngine::Redb, PIECES_VERSION, create).map_err(OpenError::refused)??;
        Ok(Self { files, allows_pieces: (version == PIECES_VERSION).into() })
    }

    pub(crate) fn watermark(&self) -> Result<WriteCountWatermark, OpenError> {
        WriteCountWatermark::open(&self.files, DirectoryLogEngine::Redb).map_err(OpenError::refused)
    }

    pub(crate) fn allows_pieces(&self) -> bool {
        self.allows_pieces.load(Ordering::Relaxed)
    }

    /// Durably upgrades the log to format 2, which allows splitting large entry bodies into pieces, unless it has that
    /// format already. From then on, earlier releases refuse to open the log.
    pub(crate) fn allow_pieces(&self) -> io::Result<()> {
        if !self.allows_pieces() {
            raise_format(&self.files, DirectoryLogEngine::Redb, PIECES_VERSION)?;
            self.allows_pieces.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

pub(crate) const DATABASE: &str = DirectoryLogEngine::REDB_DATABASE;
const PIECES_VERSION: u32 = 2;
