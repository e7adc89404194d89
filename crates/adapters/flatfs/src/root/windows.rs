//! The store's root directory on Windows. File operations use absolute paths, and the lock is a file that Windows
//! deletes when its holder exits.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use blockraft_platform::{VolumeSpace, sync_directory};

use crate::access::AccessMode;

#[derive(Debug)]
pub(crate) struct RootDirectory {
    path: PathBuf,
    _lock: Option<File>,
}

impl RootDirectory {
    pub(crate) const LOCK_FILE: Option<&str> = Some(LOCK);

    /// Locks the store by opening its lock file exclusively. A read-only store doesn't create that file, so it only
    /// checks that no writer has the store open right now.
    pub(crate) fn lock(path: &Path, access: AccessMode) -> Result<Self, TryLockError> {
        fs::metadata(path).map_err(TryLockError::Error)?;
        let mut options = File::options();
        match access {
            AccessMode::ReadOnly => options.read(true),
            AccessMode::ReadWrite => options.write(true).create(true).custom_flags(FILE_FLAG_DELETE_ON_CLOSE),
        };
        let lock = match options.share_mode(0).open(path.join(LOCK)) {
            Ok(lock) => Some(lock),
            Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => {
                return Err(TryLockError::WouldBlock);
            }
            Err(error) if error.kind() == ErrorKind::NotFound && access == AccessMode::ReadOnly => None,
            Err(error) => return Err(TryLockError::Error(error)),
        };
        Ok(Self { path: path.to_owned(), _lock: lock })
    }

    /// Returns the length of the file at `path`, or `None` if it isn't a regular file.
    pub(crate) fn length(&self, path: &str) -> io::Result<Option<u64>> {
        let found = fs::metadata(self.path.join(path))?;
        Ok(found.is_file().then_some(found.len()))
    }

    /// Opens `path` for reading. As on Unix, this also succeeds for a directory.
    pub(crate) fn open_to_read(&self, path: &str) -> io::Result<File> {
        File::options().read(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(self.path.join(path))
    }

    pub(crate) fn open_to_write(&self, path: &str) -> io::Result<File> {
        File::options().write(true).open(self.path.join(path))
    }

    pub(crate) fn create_new(&self, path: &str) -> io::Result<File> {
        File::create_new(self.path.join(path))
    }

    pub(crate) fn create_directory(&self, path: &str) -> io::Result<()> {
        fs::create_dir(self.path.join(path))
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    pub(crate) fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(path))
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)
    }

    pub(crate) fn volume(&self) -> io::Result<VolumeSpace> {
        VolumeSpace::at(&self.path)
    }
}

/// Syncs a file or a directory. That needs the right to write, which a read-only store may lack.
pub(crate) fn sync_path(path: &Path, access: AccessMode) -> io::Result<()> {
    if fs::metadata(path)?.is_dir() {
        return sync_directory(path);
    }
    match File::options().write(true).open(path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied && access == AccessMode::ReadOnly => Ok(()),
        file => file?.sync_all(),
    }
}

const LOCK: &str = ".lock";
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
const FILE_FLAG_DELETE_ON_CLOSE: u32 = 0x0400_0000;
const ERROR_SHARING_VIOLATION: i32 = 32;
