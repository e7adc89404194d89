//! The files of a member, on a disk or in memory.

use core::fmt::Display;
use std::io;
use std::sync::Arc;

use crate::storage::delays::DelayFn;

/// Named files. Every change is durable on return. A missing file is [`io::ErrorKind::NotFound`].
pub(crate) trait FileStore: Display + Send + Sync {
    /// Whether calls wait for a disk.
    fn blocks(&self) -> bool;

    fn length(&self, name: &str) -> io::Result<u64>;

    /// Fills `buffer` from `offset` on.
    fn read_at(&self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Creates the file if necessary. Its name is durable only after a `rename`.
    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()>;

    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Succeeds also for a missing file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// The bytes that the log could take on its volume, if that is known.
    fn log_space(&self) -> Option<u64> {
        None
    }

    /// The delays that a simulation has set.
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

/// The name of a file that the next start removes.
pub(crate) fn temporary(purpose: impl Display) -> String {
    format!("{purpose}{TEMPORARY}")
}

pub(crate) const TEMPORARY: &str = ".raft-tmp";

/// The newest snapshot. With a database, the file exists only during an installation.
pub(crate) const SNAPSHOT: &str = "snapshot";

/// The local snapshot of a block store, until the one that replaces it is installed. It may contain blocks that the
/// store hasn't stored, so a start restores it first.
pub(crate) const REPLACED: &str = "snapshot-replaced";

/// A backup or a snapshot of another member, before its installation.
pub(crate) const RECEIVED: &str = "received.raft-tmp";

/// The first snapshot of a group that starts from a backup. It becomes [`SNAPSHOT`] once the group is recorded.
pub(crate) const RESTORING: &str = "restoring";

/// An empty file, which records that this member bootstrapped its group from a backup. Without a group, it has only tried to.
pub(crate) const FROM_BACKUP: &str = "from-backup";

/// The file that keeps this member fenced across restarts.
pub(crate) const FENCED: &str = blockraft_peers::fence_file::NAME;

/// The file that records lifted fences, so that they aren't raised again.
pub(crate) const UNDONE: &str = blockraft_peers::lifted_fence_file::NAME;

/// The high-water marks of the peers.
pub(crate) const HIGH_WATER_FILE: &str = "witness";

/// The file that records a peer's report that this member was rolled back or wiped. That peer may be down at the next
/// start.
pub(crate) const ROLLED_BACK: &str = "rolled-back";

const SMALL_BYTES_MAX: u64 = 64 << 10;
