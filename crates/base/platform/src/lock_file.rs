//! A lock on a regular file, in addition to the lock on its directory.
//!
//! NFS keeps directory locks local to the client, so only a file lock excludes other machines. Release 0.7.0 locks only
//! the directory, so callers take both.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::directory::open_lock_file;

/// A lock on a file, released when this value is dropped.
#[derive(Debug)]
pub struct LockFile(File);

impl LockFile {
    /// Creates the file if necessary, and locks it without waiting.
    ///
    /// Returns `None` if the file is absent and the directory is full or read-only. Nobody has the lock then, and a
    /// store must open on a full volume so that data can be deleted.
    ///
    /// # Errors
    /// The file is already locked, or the file system failed.
    pub fn exclusive(path: &Path) -> Result<Option<Self>, TryLockError> {
        let file = match open_lock_file(path) {
            // Fall back to opening the file read-only, since another user may have created it. Only network file
            // systems require write access for locking.
            Err(error) if is_unwritable(&error) => File::open(path),
            opened => opened,
        };
        Self::lock(file, File::try_lock)
    }

    /// Takes a shared lock if the file exists, which makes [`exclusive`](Self::exclusive) fail. Changes nothing on the
    /// disk.
    ///
    /// # Errors
    /// The file is already locked exclusively, or the file system failed.
    pub fn shared(path: &Path) -> Result<Option<Self>, TryLockError> {
        Self::lock(File::open(path), File::try_lock_shared)
    }

    fn lock(file: io::Result<File>, lock: fn(&File) -> Result<(), TryLockError>) -> Result<Option<Self>, TryLockError> {
        match file {
            Ok(file) => lock(&file).map(|()| Some(Self(file))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(TryLockError::Error(error)),
        }
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // Unlock explicitly, because closing the file may not release the lock: a child process that is just starting
        // holds a copy of the file descriptor.
        let _ = self.0.unlock();
    }
}

fn is_unwritable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}
