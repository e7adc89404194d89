//! The directory around the database: version record, lock and file names.
//!
//! ```text
//! FORMAT              magic, version, checksum; written last when the directory is made
//! LOCK                held by the process that has the log open
//! watermark-00000000  the watermark of group 0
//! db/                 RocksDB
//! ```

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_platform::{DataPathGuard, durable_file, open_lock_file, sync_directory};
use blockraft_types::GroupId;

use crate::watermark;

/// A locked log directory; dropping the value releases the lock.
#[derive(Debug)]
pub(crate) struct LockedDirectory {
    path: PathBuf,
    lock: File,
    _data: DataPathGuard,
}

impl Drop for LockedDirectory {
    fn drop(&mut self) {
        // Unlock explicitly. Closing the file isn't enough: a newly forked child process holds a copy of the
        // descriptor, and therefore the lock, until it calls `exec`. If unlocking fails, closing the file still
        // releases the lock.
        let _ = self.lock.unlock();
    }
}

/// The result of reading the log directory's `FORMAT` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FormatVersionRecord {
    /// The format version that this release writes.
    Ours,
    /// A format version from a later release.
    Newer(u32),
    /// The file is corrupt, or wasn't written by this log engine.
    Foreign,
    /// The `FORMAT` file doesn't exist.
    Missing,
}

/// Why a directory couldn't be locked.
#[derive(Debug)]
pub(crate) enum LockError {
    Held,
    Io(io::Error),
}

impl LockedDirectory {
    /// Locks an existing directory, without waiting.
    pub(crate) fn lock(path: &Path) -> Result<Self, LockError> {
        let lock = open_lock_file(&path.join("LOCK")).map_err(LockError::Io)?;
        let data = DataPathGuard::mark(path).map_err(LockError::Io)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_path_buf(), lock, _data: data }),
            Err(TryLockError::WouldBlock) => Err(LockError::Held),
            Err(TryLockError::Error(error)) => Err(LockError::Io(error)),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn database(&self) -> PathBuf {
        self.path.join("db")
    }

    /// Lists the groups that have a watermark file in the directory.
    pub(crate) fn watermarks(&self) -> io::Result<Vec<GroupId>> {
        let mut groups = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            groups.extend(entry?.file_name().to_str().and_then(watermark::group_of));
        }
        groups.sort_unstable();
        Ok(groups)
    }

    /// Durably writes the `FORMAT` file. This also syncs the directory, and so makes its other entries durable.
    pub(crate) fn write_format(&self) -> io::Result<()> {
        let mut bytes = Vec::from(*MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
        durable_file::replace_with(&format_path(&self.path), &bytes, &self.path.join("FORMAT.new"), File::create)
    }

    /// Syncs the directory, so that newly created or renamed files survive a power cut.
    pub(crate) fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)
    }
}

/// Reads the version record of the directory at `path`.
pub(crate) fn read_format(path: &Path) -> io::Result<FormatVersionRecord> {
    let bytes = match fs::read(format_path(path)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(FormatVersionRecord::Missing),
        Err(error) => return Err(error),
    };
    let Some((record, checksum)) = bytes.split_last_chunk::<4>() else { return Ok(FormatVersionRecord::Foreign) };
    let whole = crc32c::crc32c(record) == u32::from_le_bytes(*checksum);
    Ok(match record.strip_prefix(MAGIC).and_then(|version| version.first_chunk::<4>()) {
        Some(version) if whole => match u32::from_le_bytes(*version) {
            VERSION => FormatVersionRecord::Ours,
            newer => FormatVersionRecord::Newer(newer),
        },
        _ => FormatVersionRecord::Foreign,
    })
}

/// Whether the directory at `path` has a file of `blockraft-log-file` or `blockraft-log-redb`.
pub(crate) fn has_foreign_log(path: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        if matches!(&*name, "log.redb" | "watermark" | "log.watermark") || name.ends_with(".segment") {
            return Ok(true);
        }
    }
    Ok(false)
}

fn format_path(path: &Path) -> PathBuf {
    path.join("FORMAT")
}

const MAGIC: &[u8; 8] = b"brlogdir";
/// The log directory format version that this release reads and writes.
pub(crate) const VERSION: u32 = 1;

#[cfg(test)]
mod tests;
