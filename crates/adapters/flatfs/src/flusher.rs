//! Flushes the store: makes all block files and directory changes durable.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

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
    /// If flushes use `syncfs`, the number of files that changed since the last one began.
    unsynced_files: AtomicUsize,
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
        Self { has_failed: Mutex::new(false), changes, unsynced_files: AtomicUsize::new(0) }
    }

    pub(crate) fn flush(&self, directory: &FlatfsDirectory) -> io::Result<()> {
        self.sync(|| match &self.changes {
            Some(changes) => changes.sync(directory),
            None => self.sync_counted_files(directory),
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

    fn sync_counted_files(&self, directory: &FlatfsDirectory) -> io::Result<()> {
        self.unsynced_files.store(0, Ordering::Relaxed);
        sync_volume(directory)
    }

    /// Records a block's file as changed, so that the next flush syncs it.
    ///
    /// Flushes at once if too many files are waiting for `syncfs`. The page cache takes files faster than a disk does,
    /// so each flush would otherwise be longer than the last, and delay other syncs on the disk, such as the Raft log's.
    pub(crate) fn note(&self, directory: &FlatfsDirectory, paths: &BlockPaths) -> io::Result<()> {
        if let Some(changes) = &self.changes {
            changes.note(paths);
            return Ok(());
        }
        self.unsynced_files.fetch_add(1, Ordering::Relaxed);
        let is_due = || self.unsynced_files() >= UNSYNCED_FILES_MAX;
        // Check again under the lock, since another flush may have begun meanwhile.
        if is_due() { self.sync(|| if is_due() { self.sync_counted_files(directory) } else { Ok(()) }) } else { Ok(()) }
    }

    pub(crate) fn unsynced_files(&self) -> usize {
        self.unsynced_files.load(Ordering::Relaxed)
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

/// Twice the number of blocks after which a member flushes, so that puts wait only if its flushes fall behind.
pub(crate) const UNSYNCED_FILES_MAX: usize = 16_384;
