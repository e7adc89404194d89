//! The files of a member, on a disk or in memory.

use core::fmt::Display;
use std::io;
use std::sync::Arc;

use crate::storage::delays::DelayFn;

/// A flat set of named files. Every change is durable when its call returns. A missing file yields
/// [`io::ErrorKind::NotFound`].
pub(crate) trait FileStore: Display + Send + Sync {
    /// Whether calls block on disk I/O, and so must not run on an async task.
    fn blocks(&self) -> bool;

    fn length(&self, name: &str) -> io::Result<u64>;

    /// Fills `buffer` from `offset` on.
    fn read_at(&self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Appends `bytes` to the file, creating it if necessary. A new file's directory entry is durable only after a
    /// `rename`.
    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()>;

    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes the file. Also succeeds if it doesn't exist.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Returns the bytes available to the log, if known: the volume's free space plus what the log already occupies.
    fn log_space(&self) -> Option<u64> {
        None
    }

    /// Returns the artificial storage delays that a simulation has set, if any.
    fn delays(&self) -> Option<DelayFn> {
        None
    }

    /// Reads a small file.
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.length(name)?.min(SMALL_BYTES_MAX) as usize];
        self.read_at(name, 0, &mut bytes).map(|()| bytes)
    }

    /// Replaces a small file atomically.
    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let temporary = temporary(name);
        self.remove(&temporary)?;
        self.append(&temporary, bytes)?;
        self.rename(&temporary, name)
    }
}

/// Does `work` on a thread that may block, or at once for files in memory.
pub(crate) async fn with_files<T: Send + 'static>(
    files: &Arc<dyn FileStore>,
    work: impl FnOnce(&dyn FileStore) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if !files.blocks() {
        return work(files.as_ref());
    }
    let files = Arc::clone(files);
    let span = tracing::Span::current();
    tokio::task::spawn_blocking(move || span.in_scope(|| work(files.as_ref()))).await.map_err(io::Error::other)?
}

/// Converts the error for a missing file into `None`.
pub(crate) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the name for a temporary file. The member removes such files when it next starts.
pub(crate) fn temporary(purpose: impl Display) -> String {
    format!("{purpose}{TEMPORARY}")
}

pub(crate) const TEMPORARY: &str = ".raft-tmp";

/// The file with the newest snapshot. With a database, it exists only while a snapshot is being installed.
pub(crate) const SNAPSHOT: &str = "snapshot";

/// The file that keeps a block store's previous local snapshot while its replacement is being installed. It may contain
/// blocks that the store hasn't stored yet, so a restart restores it first.
pub(crate) const REPLACED: &str = "snapshot-replaced";

/// The file that holds a backup, or a snapshot from another member, until it is installed.
pub(crate) const RECEIVED: &str = "received.raft-tmp";

/// The file with the first snapshot of a group that is restored from a backup. It is renamed to [`SNAPSHOT`] once the
/// identity file records the group.
pub(crate) const RESTORING: &str = "restoring";

/// An empty file, which records that this member bootstrapped its group from a backup. If the member has no group, the
/// restore didn't finish.
pub(crate) const FROM_BACKUP: &str = "from-backup";

/// The file that keeps this member fenced across restarts.
pub(crate) const FENCED: &str = blockraft_peers::fence_file::NAME;

/// The file that records lifted fences, so that they aren't raised again.
pub(crate) const UNDONE: &str = blockraft_peers::lifted_fence_file::NAME;

/// The file with the peers' high-water marks, which are used to detect a peer whose disk was rolled back.
pub(crate) const HIGH_WATER_FILE: &str = "witness";

/// The file that records a peer's report that this member was rolled back or wiped. It keeps the member from starting
/// again, even while that peer is down.
pub(crate) const ROLLED_BACK: &str = "rolled-back";

const SMALL_BYTES_MAX: u64 = 64 << 10;
