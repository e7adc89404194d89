//! Creates and locks the table's file.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{self, Path, PathBuf};

use blockraft_page_cache::reconcile;
use blockraft_platform::{VolumeSpace, allocated_bytes, sync_with_ancestors};

use crate::checksummed_file::HEADER_END;

/// An open, exclusively locked file, and the path of its directory.
#[derive(Debug)]
pub(crate) struct LockedFile(File, PathBuf);

impl LockedFile {
    /// Opens and locks the file. If it doesn't exist, `create` fills and syncs it under a temporary name, so that an
    /// incomplete file at `path` always indicates damage.
    pub(crate) fn open(path: &Path, create: impl FnOnce(File) -> io::Result<()>) -> io::Result<Self> {
        let path = path::absolute(path)?;
        let directory = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
        if !path.try_exists()? {
            fs::create_dir_all(directory)?;
            let unfinished = path.with_added_extension("new");
            let file = Self::lock(
                File::options().read(true).write(true).create(true).truncate(false).open(&unfinished)?,
                directory,
            )?;
            // Check again under the lock: another process may have created the file meanwhile.
            if !path.try_exists()? {
                file.0.set_len(0)?;
                create(file.handle()?)?;
                fs::rename(&unfinished, &path)?;
            }
        }
        let file = Self::lock(File::options().read(true).write(true).open(&path)?, directory)?;
        // After a failed sync, the page cache may hold data that the disk lacks. Only the header needs reconciling,
        // because a commit syncs its pages before the header refers to them.
        reconcile(&file.0, ..HEADER_END)?;
        // Sync the directories on every open, since the process that created the file may have been killed before it
        // synced them.
        sync_with_ancestors(directory)?;
        Ok(file)
    }

    pub(crate) fn handle(&self) -> io::Result<File> {
        self.0.try_clone()
    }

    /// Returns the size and free space of the file's volume, and the bytes allocated to the file. `None` if the file
    /// system doesn't report its size.
    pub(crate) fn measure(&self) -> Option<(VolumeSpace, u64)> {
        let volume = VolumeSpace::at(&self.1).ok().filter(|volume| volume.bytes != 0)?;
        Some((volume, allocated_bytes(&self.0.metadata().ok()?)))
    }

    fn lock(file: File, directory: &Path) -> io::Result<Self> {
        match file.try_lock() {
            Ok(()) => Ok(Self(file, directory.to_owned())),
            Err(TryLockError::WouldBlock) => Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                "the table is already open, in this or another process",
            )),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Unlock explicitly: a child process that is just starting has a copy of the file descriptor, which would keep
        // the lock alive.
        let _ = self.0.unlock();
    }
}
