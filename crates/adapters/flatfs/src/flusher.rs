//! Flushes the store: makes all block files and directory changes durable.

use std::io;

use blockraft_blocks::kubo_layout::sharding::BlockPaths;
use parking_lot::Mutex;

use crate::access::AccessMode;
use crate::changes::UnflushedChanges;
use crate::directory::FlatfsDirectory;
use crate::file_system::FileSystem;

#[derive(Debug)]
pub(crate) struct DirectoryFlusher {
    /// Whether a flush has failed. The kernel reports a failed write only once, so this mutex serializes flushes, and
    /// all flushes after a failure fail too.
    has_failed: Mutex<bool>,
    /// The files that changed since the last flush. `None` if flushes use `syncfs`, which needs no such list.
    changes: Option<UnflushedChanges>,
}

impl DirectoryFlusher {
    /// Creates the flusher. Must be called before the first block is read or written, because it discards earlier write
    /// errors on the volume.
    pub(crate) fn new(directory: &FlatfsDirectory) -> Self {
        if directory.file_system == FileSystem::Local && directory.access == AccessMode::ReadWrite {
            // Sync the volume once now, only to clear its earlier write errors. `syncfs` also reports old errors that
            // no process has seen yet, which would fail the first flush on a repaired disk. Such an error can only
            // affect files written before the store was opened, and those aren't assumed to be durable anyway.
            let _earlier_error = sync_volume(directory);
        }
        let changes = match directory.file_system {
            FileSystem::Local => None,
            FileSystem::Other => Some(UnflushedChanges::default()),
        };
        Self { has_failed: Mutex::new(false), changes }
    }

    pub(crate) fn flush(&self, directory: &FlatfsDirectory) -> io::Result<()> {
        self.sync(|| match &self.changes {
            Some(changes) => changes.sync(directory),
            None => sync_volume(directory),
        })
    }

    /// Syncs only the store's root directory, not the block files. A failure is treated as a failed flush, since it may
    /// affect the entry of a shard directory.
    pub(crate) fn flush_root(&self, directory: &FlatfsDirectory) -> io::Result<()> {
        self.sync(|| directory.root.sync())
    }

    fn sync(&self, call: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut has_failed = self.has_failed.lock();
        if *has_failed {
            return Err(io::Error::other("an earlier flush failed: check the disk, and reopen the store"));
        }
        let result = call();
        *has_failed = result.is_err();
        result
    }

    /// Records a block's file as changed, so that the next flush syncs it.
    pub(crate) fn note(&self, paths: &BlockPaths) {
        if let Some(changes) = &self.changes {
            changes.note(paths);
        }
    }
}

#[cfg(target_os = "linux")]
fn sync_volume(directory: &FlatfsDirectory) -> io::Result<()> {
    Ok(rustix::fs::syncfs(&directory.root.0)?)
}

#[cfg(not(target_os = "linux"))]
fn sync_volume(directory: &FlatfsDirectory) -> io::Result<()> {
    UnflushedChanges::default().sync(directory)
}
