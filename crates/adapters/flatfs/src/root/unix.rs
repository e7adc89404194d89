//! The store's root directory on Unix. File operations are relative to its open descriptor, which also holds the
//! store's lock.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use blockraft_platform::VolumeSpace;
use rustix::fs::{AtFlags, FileType, Mode, OFlags, mkdirat, openat, renameat, statat, unlinkat};
use rustix::io::Errno;

use crate::access::AccessMode;

/// The open directory. `syncfs` on it reports the write errors since it was opened.
#[derive(Debug)]
pub(crate) struct RootDirectory(pub(crate) File);

impl RootDirectory {
    /// No lock file is needed on Unix, where the directory itself is locked.
    pub(crate) const LOCK_FILE: Option<&str> = None;

    pub(crate) fn lock(path: &Path, _: AccessMode) -> Result<Self, TryLockError> {
        let directory = File::open(path).map_err(TryLockError::Error)?;
        directory.try_lock()?;
        Ok(Self(directory))
    }

    /// Returns the length of the file at `path`, or `None` if it isn't a regular file.
    pub(crate) fn length(&self, path: &str) -> io::Result<Option<u64>> {
        let stat = statat(&self.0, path, AtFlags::empty())?;
        Ok((FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile).then_some(stat.st_size.unsigned_abs()))
    }

    pub(crate) fn open_to_read(&self, path: &str) -> io::Result<File> {
        // Try to open the file without updating its access time. Only the file's owner may do that, so fall back to a
        // plain open on `EPERM`.
        let file = self.open(path, OFlags::RDONLY | NO_ACCESS_TIME);
        Ok(file.or_else(|error| if error == Errno::PERM { self.open(path, OFlags::RDONLY) } else { Err(error) })?)
    }

    pub(crate) fn open_to_write(&self, path: &str) -> io::Result<File> {
        Ok(self.open(path, OFlags::WRONLY)?)
    }

    pub(crate) fn create_new(&self, path: &str) -> io::Result<File> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        Ok(openat(&self.0, path, flags, Mode::from_raw_mode(0o666))?.into())
    }

    pub(crate) fn create_directory(&self, path: &str) -> io::Result<()> {
        Ok(mkdirat(&self.0, path, Mode::from_raw_mode(0o755))?)
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        Ok(renameat(&self.0, from, &self.0, to)?)
    }

    pub(crate) fn remove(&self, path: &str) -> io::Result<()> {
        Ok(unlinkat(&self.0, path, AtFlags::empty())?)
    }

    /// Syncs the directory's entries, and flushes the drive's write cache.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_all()
    }

    pub(crate) fn volume(&self) -> io::Result<VolumeSpace> {
        VolumeSpace::of(&self.0)
    }

    fn open(&self, path: &str, flags: OFlags) -> Result<File, Errno> {
        openat(&self.0, path, flags | OPEN, Mode::empty()).map(File::from)
    }
}

impl Drop for RootDirectory {
    fn drop(&mut self) {
        // Unlock explicitly: a newly forked child process holds a copy of the descriptor, and would keep the lock after
        // we close ours.
        let _ = self.0.unlock();
    }
}

/// Syncs a file or a directory. On macOS, the data may stay in the drive's cache until [`RootDirectory::sync`], which
/// is far slower.
pub(crate) fn sync_path(path: &Path, _: AccessMode) -> io::Result<()> {
    let file = File::from(rustix::fs::open(path, OFlags::RDONLY | OPEN, Mode::empty())?);
    let found = file.metadata()?;
    if found.is_file() || found.is_dir() { Ok(rustix::fs::fsync(file)?) } else { Ok(()) }
}

/// Flags for opening any existing file in the store. Without `NONBLOCK`, opening would hang if the file turned out to
/// be a named pipe.
const OPEN: OFlags = OFlags::CLOEXEC.union(OFlags::NONBLOCK);
#[cfg(target_os = "linux")]
const NO_ACCESS_TIME: OFlags = OFlags::NOATIME;
#[cfg(not(target_os = "linux"))]
const NO_ACCESS_TIME: OFlags = OFlags::empty();
