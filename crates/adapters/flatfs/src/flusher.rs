//! Makes the whole directory durable.

use std::io;

use blockraft_blocks::kubo_layout::sharding::BlockPaths;
use parking_lot::Mutex;

use crate::access::AccessMode;
use crate::changes::UnflushedChanges;
use crate::directory::FlatfsDirectory;
use crate::file_system::FileSystem;

#[derive(Debug)]
pub(crate) struct DirectoryFlusher {
    /// The kernel reports a failed write only once, so flushes run one at a time, and a failure is final.
    has_failed: Mutex<bool>,
    /// `None` where `syncfs` is used, which needs no record of the changed files.
    changes: Option<UnflushedChanges>,
}

impl DirectoryFlusher {
    /// Call this before the first read or write of a block.
    pub(crate) fn new(directory: &FlatfsDirectory) -> Self {
        if directory.file_system == FileSystem::Local && directory.access == AccessMode::ReadWrite {
            // `syncfs` also reports an old error that no process has collected, which would fail the first flush on a
            // repaired disk. Such an error can only concern files from before the open, and those are distrusted anyway.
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

    /// Syncs only the entries of the store's directory. A failure counts as a failed flush, since it may concern a shard.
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

    /// Records a file that the next flush must cover.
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
