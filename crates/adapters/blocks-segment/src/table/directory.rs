//! A store's directory `index`, which is emptied if it is damaged or has the files of another engine.
//!
//! RocksDB's files are in `index` itself, and the LSM table is in `index/lsm`. An index is stale once another engine has
//! run the store, because compaction may have removed segments and tombstones that it hasn't seen. So an engine that
//! finds the other's files discards both indexes. Release 0.7.0 ignores `index/lsm`, but leaves RocksDB's files beside it.
//!
//! The marker file `index.damaged` exists until the directory is empty. After a crash, every engine and release
//! therefore finishes the removal. The directory itself stays, since it may be a mount point.
//!
//! A rebuilt index knows only what the segments say. The blocks of a lost segment or a damaged last commit are then
//! absent instead of damaged, and blocks that a lost segment deleted may be present again. In a replicated store, the
//! list still names the missing ones.

use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;
use std::sync::Arc;

use blockraft_platform::{DatabaseHealth, sync_directory};
use tracing::{info, warn};

use crate::files::unless_missing;
use crate::index::BlockIndex;
use crate::options::OpenFileLimits;
use crate::table::engine::{IndexEngine, LSM_DIRECTORY};
use crate::table::error::io_error;

/// The index directory of a store. The caller holds the store's lock.
pub(crate) struct IndexDirectory {
    engine: IndexEngine,
    health: Arc<DatabaseHealth>,
}

impl IndexDirectory {
    pub(crate) fn of_store(store: &Path, engine: IndexEngine) -> Self {
        Self { engine, health: Arc::new(DatabaseHealth::new(&store.join(INDEX), engine.classify)) }
    }

    pub(crate) fn path(&self) -> &Path {
        self.health.path()
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.health.is_damaged()
    }

    /// Opens the index, which must be closed. The result is empty if the index was absent, damaged or stale.
    pub(crate) fn open(&self, limits: OpenFileLimits) -> io::Result<BlockIndex> {
        self.wipe_if_damaged()?;
        self.wipe_if_foreign()?;
        let path = self.engine.subdirectory.map_or_else(|| self.path().to_owned(), |name| self.path().join(name));
        let open = || (self.engine.open)(&path, limits);
        let table = match self.health.read(open) {
            Err(_) if self.is_damaged() => {
                self.wipe_if_damaged()?;
                open()
            }
            opened => opened,
        };
        Ok(BlockIndex::watched(table.map_err(io_error)?, self.health.clone()))
    }

    fn wipe_if_damaged(&self) -> io::Result<()> {
        if !self.is_damaged() {
            return Ok(());
        }
        warn!(path = %self.path().display(), "damaged_block_index_wiped");
        // Ignore an error: on a full disk, the marker may fit only after the removal.
        let _ = self.health.mark_damaged_durably();
        self.wipe()
    }

    fn wipe_if_foreign(&self) -> io::Result<()> {
        if self.entries()?.iter().all(|entry| subdirectory_of(entry) == self.engine.subdirectory) {
            return Ok(());
        }
        info!(path = %self.path().display(), "block_index_engine_changed");
        self.health.mark_damaged_durably()?;
        self.wipe()
    }

    /// Removes the files of all engines durably, and then the marker.
    fn wipe(&self) -> io::Result<()> {
        for entry in self.entries()? {
            if entry.file_type()?.is_dir() { fs::remove_dir_all(entry.path())? } else { fs::remove_file(entry.path())? }
        }
        unless_missing(sync_directory(self.path()))?;
        self.health.clear()
    }

    /// The entries that belong to an engine. That leaves out the system's own, such as `lost+found` and `.DS_Store`.
    fn entries(&self) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in unless_missing(fs::read_dir(self.path()))?.into_iter().flatten() {
            let entry = entry?;
            let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            if subdirectory_of(&entry).is_some() || !(is_hidden || entry.file_type()?.is_dir()) {
                entries.push(entry);
            }
        }
        Ok(entries)
    }
}

/// The [`IndexEngine::subdirectory`] of the engine that owns `entry`.
fn subdirectory_of(entry: &DirEntry) -> Option<&'static str> {
    (entry.file_name() == LSM_DIRECTORY).then_some(LSM_DIRECTORY)
}

const INDEX: &str = "index";
