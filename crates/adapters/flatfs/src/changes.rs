//! Flushes with one `fsync` per file, where `syncfs` can't be relied on.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::panic::resume_unwind;
use std::path::Path;
use std::thread;

use blockraft_blocks::kubo_layout::entries::BlockDirectoryEntries;
use blockraft_blocks::kubo_layout::names::SHARDING;
use blockraft_blocks::kubo_layout::sharding::BlockPaths;
use parking_lot::Mutex;

use crate::access::AccessMode;
use crate::directory::FlatfsDirectory;
use crate::layout::{at, shards};
use crate::root::sync_path;

/// The files and shard directories that changed since the last flush. `None` means that the next flush must sync the
/// whole store.
#[derive(Debug, Default)]
pub(crate) struct UnflushedChanges(Mutex<Option<BTreeSet<String>>>);

impl UnflushedChanges {
    pub(crate) fn note(&self, block_paths: &BlockPaths) {
        let mut changes = self.0.lock();
        changes.take_if(|paths| paths.len() >= PATHS_MAX);
        if let Some(paths) = changes.as_mut() {
            paths.extend([block_paths.file.clone(), block_paths.shard.clone()]);
        }
    }

    pub(crate) fn sync(&self, directory: &FlatfsDirectory) -> io::Result<()> {
        let changes = self.0.lock().replace(BTreeSet::new());
        match changes {
            Some(paths) => {
                in_parallel(&Vec::from_iter(paths), |path| sync_one(&directory.path.join(path), directory.access))?;
            }
            None => sync_everything(directory)?,
        }
        // Finally sync the store's root directory. On macOS, only this call flushes the drive's write cache, which also
        // covers all files synced above.
        unless_unwritable(directory.root.sync(), directory.access)
    }
}

fn sync_everything(directory: &FlatfsDirectory) -> io::Result<()> {
    let root = &directory.path;
    in_parallel(&shards(root, directory.sharding)?, |shard| unless_unreadable(sync_shard(shard, directory.access)))?;
    sync_one(&root.join(SHARDING), directory.access)?;
    // Also sync the parent directories, which this process or an earlier one may have created. Skip those that this
    // process can't read or write.
    root.ancestors().skip(1).try_for_each(|parent| unless_unreadable(sync_one(parent, AccessMode::ReadOnly)))
}

fn sync_shard(shard: &Path, access: AccessMode) -> io::Result<()> {
    for entry in BlockDirectoryEntries::of_shard(shard).map_err(|error| at(shard, &error))? {
        unless_unreadable(sync_one(entry?.path(), access))?;
    }
    sync_one(shard, access)
}

fn sync_one(path: &Path, access: AccessMode) -> io::Result<()> {
    match unless_unwritable(sync_path(path, access), access) {
        // A deleted file needs no sync of its own: syncing its directory makes the deletion durable.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.map_err(|error| at(path, &error)),
    }
}

/// Ignores errors for a path that is inaccessible or gone. A file that this process can't open was neither written nor
/// verified by it, so it needn't be synced.
fn unless_unreadable(result: io::Result<()>) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::PermissionDenied | ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(()),
        _ => result,
    }
}

/// In a read-only store, ignores the errors with which read-only file systems, such as SquashFS, refuse to sync.
fn unless_unwritable(result: io::Result<()>, access: AccessMode) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::ReadOnlyFilesystem | ErrorKind::InvalidInput) if access == AccessMode::ReadOnly => Ok(()),
        _ => result,
    }
}

/// Runs `sync` on all `items`, on several threads. Concurrent syncs are faster: they share the file system's journal
/// commits, and overlap their round trips to a file server.
fn in_parallel<T: Sync>(items: &[T], sync: impl Fn(&T) -> io::Result<()> + Sync) -> io::Result<()> {
    let sync_all = &|part: &[T]| part.iter().try_for_each(&sync);
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for part in items.chunks(items.len().div_ceil(THREADS_MAX).max(1)) {
            match thread::Builder::new().spawn_scoped(scope, move || sync_all(part)) {
                Ok(thread) => threads.push(thread),
                Err(_) => sync_all(part)?,
            }
        }
        threads.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

const PATHS_MAX: usize = 1 << 18;
const THREADS_MAX: usize = 16;
