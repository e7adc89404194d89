//! Backups, which are snapshot files outside the data directory, and the first state of a group that starts from one.

use core::sync::atomic::{AtomicU64, Ordering};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_peers::durable_file;
use blockraft_types::{LogIndex, Membership};

use crate::app::App;
use crate::applied::Applied;
use crate::error::{Error, ErrorKind, failed};
use crate::node::RaftNode;
use crate::snapshot::Snapshot;
use crate::storage::checked_file::{self, WRITE_BYTES};
use crate::storage::directory::append_synced;
use crate::storage::files::{Files, RECEIVED, RESTORING, temporary, with_files};

impl<A: App> RaftNode<A> {
    /// Writes the state to the file `path`, for [`bootstrap_from`](crate::Builder::bootstrap_from), and returns the
    /// index of its last entry.
    ///
    /// The backup contains every command that any member acknowledged before this call. Commands continue while it is
    /// written. An existing file is replaced only by a complete and synced backup. The directory must exist.
    ///
    /// # Errors
    /// As [`read`](Self::read), or [`ErrorKind::Failed`] if the file can't be written. The member keeps running.
    #[doc(alias = "export_snapshot", alias = "snapshot_save")]
    pub async fn backup(&self, path: impl Into<PathBuf>) -> Result<LogIndex, Error> {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let path = path.into();
        let running = self.in_time(self.caught_up()).await?;
        let Some(flusher) = running.machine.flusher.upgrade() else { return Err(self.stopped().await) };
        let (what, state) = (format!("writing the backup {}", path.display()), Arc::clone(&running.state));
        // Concurrent backups to one path, even by different members, must not share a temporary file.
        let (boot, call) = (self.shared().writes.own.boot.0, CALLS.fetch_add(1, Ordering::Relaxed));
        let mut unfinished = path.clone().into_os_string();
        unfinished.push(temporary(format_args!(".{boot:x}-{call}")));
        let write = move |_: &dyn Files| {
            let (applied, snapshot) = state.freeze()?;
            let written = write(&path, unfinished.as_ref(), &applied, snapshot);
            written.inspect_err(|_| drop(fs::remove_file(&unfinished))).map(|()| applied.position.index)
        };
        with_files(&flusher.files, write).await.map_err(failed(what))
    }
}

fn write(path: &Path, unfinished: &Path, applied: &Applied, snapshot: Snapshot) -> io::Result<()> {
    let file = File::create_new(unfinished)?;
    if let Ok(earlier) = fs::metadata(path) {
        file.set_permissions(earlier.permissions())?;
    }
    checked_file::encode(&|bytes| append_synced(&file, bytes), applied, snapshot)?;
    durable_file::rename(unfinished, path)
}

/// Copies a backup to [`RECEIVED`] and verifies the copy, since a newer backup may replace the original at any time.
pub(crate) fn import(path: &Path, files: &dyn Files) -> Result<(), Error> {
    let unusable = |error: io::Error| {
        let cause = if error.kind() == io::ErrorKind::InvalidData {
            "it is damaged, or `RaftNode::backup` didn't write it".to_owned()
        } else {
            error.to_string()
        };
        ErrorKind::Invalid.saying(format_args!("can't bootstrap from {}: {cause}", path.display()))
    };
    let unwritable = |error| failed(format!("copying the backup to {files}"))(error);
    let mut source = BufReader::with_capacity(WRITE_BYTES, File::open(path).map_err(unusable)?);
    files.remove(RECEIVED).and_then(|()| files.append(RECEIVED, &[])).map_err(unwritable)?;
    while let bytes @ [_, ..] = source.fill_buf().map_err(unusable)? {
        files.append(RECEIVED, bytes).map_err(unwritable)?;
        source.consume(source.buffer().len());
    }
    checked_file::verify(files, RECEIVED).map_err(unusable)?;
    checked_file::open::<Applied>(files, RECEIVED).map(drop).map_err(unusable)
}

/// Rewrites an [imported](import) backup to [`RESTORING`], as a snapshot of the new group.
///
/// The log begins after the backup's position, so members that are added later need a snapshot.
pub(crate) fn adopt(files: &Arc<dyn Files>, genesis: Membership) -> io::Result<()> {
    let (mut header, source) = (Applied::new(genesis), Arc::clone(files));
    header.position = checked_file::open::<Applied>(files.as_ref(), RECEIVED)?.0.position;
    header.is_installed = true;
    let body = Snapshot::of_bytes(move |out| {
        io::copy(&mut checked_file::open::<Applied>(source.as_ref(), RECEIVED)?.1, out).map(drop)
    });
    checked_file::write(files.as_ref(), RESTORING, &header, body)?;
    files.remove(RECEIVED)
}
