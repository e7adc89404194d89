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

/// The files and shard directories that changed since the last flush. `None` stands for all.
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
        // On macOS, only this call empties the drive's cache. It does so for all the files above.
        unless_unwritable(directory.root.sync(), directory.access)
    }
}

fn sync_everything(directory: &FlatfsDirectory) -> io::Result<()> {
    let root = &directory.path;
    in_parallel(&shards(root, directory.sharding)?, |shard| unless_unreadable(sync_shard(shard, directory.access)))?;
    sync_one(&root.join(SHARDING), directory.access)?;
    // This process or an earlier one may have created the parents, unless it can't read or write them.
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
        // Syncing its directory covers a deleted file.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.map_err(|error| at(path, &error)),
    }
}

/// Ignores a permission error: a file that this process can't open was neither written nor verified by it.
fn unless_unreadable(result: io::Result<()>) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::PermissionDenied | ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(()),
        _ => result,
    }
}

/// File systems that can't be written, such as SquashFS, refuse to sync.
fn unless_unwritable(result: io::Result<()>, access: AccessMode) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::ReadOnlyFilesystem | ErrorKind::InvalidInput) if access == AccessMode::ReadOnly => Ok(()),
        _ => result,
    }
}

/// Concurrent syncs share the commits of a journal, and overlap the round trips to a server.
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
