//! Distinguishes database corruption from transient errors.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_platform::Errno;
use blockraft_table::table::{Cause, ReadError};
use rocksdb::ErrorKind;

/// Whether a database was found damaged. A marker file next to its directory records that for the next process.
#[derive(Debug)]
pub struct DatabaseHealth {
    path: PathBuf,
    is_damaged: AtomicBool,
}

impl DatabaseHealth {
    /// The health of the database in the directory `path`, including damage that an earlier process recorded.
    #[must_use]
    pub fn of(path: &Path) -> Self {
        // If checking for the damage marker file fails, assume that there is none: an unreadable directory is no
        // evidence of damage, and opening the database will report it.
        let is_marked = matches!(path.with_extension(MARKER).try_exists(), Ok(true));
        Self { path: path.to_owned(), is_damaged: is_marked.into() }
    }

    /// The directory of the database.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether damage was found.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Acquire)
    }

    /// Runs `read`, and retries it after a device error. The error counts as damage only if it persists while the disk
    /// works otherwise: during an outage of the whole disk, a rebuild would treat intact data as lost.
    ///
    /// # Errors
    /// The last error of `read`.
    pub fn read<T>(&self, read: impl Fn() -> Result<T, ReadError>) -> Result<T, ReadError> {
        let mut repeats = 0;
        loop {
            match read() {
                Err(error) if is_of_device(&error.source) && self.does_disk_work() => {
                    if repeats == REPEATS_MAX {
                        self.mark_damaged();
                        return Err(error);
                    }
                    repeats += 1;
                }
                result => return result.inspect_err(|error| self.note(&error.source)),
            }
        }
    }

    /// Marks the database as damaged if `cause` indicates wrong contents or a missing file.
    pub fn note(&self, cause: &Cause) {
        let kind = cause.downcast_ref::<rocksdb::Error>().map(rocksdb::Error::kind);
        let is_wrong =
            matches!(kind, Some(ErrorKind::Corruption | ErrorKind::InvalidArgument | ErrorKind::NotSupported));
        // Don't count a transient system error, such as too many open files, as damage: RocksDB also reports a file
        // that it can't access as corruption.
        let passes = PASSING.iter().any(|errno| names(cause, *errno));
        if !passes && (is_wrong || names(cause, Errno::NOENT)) {
            self.mark_damaged();
        }
    }

    /// The marker file that records the damage.
    #[must_use]
    pub fn marker(&self) -> PathBuf {
        self.path.with_extension(MARKER)
    }

    /// Clears the record of damage, for example after the database was replaced.
    ///
    /// # Errors
    /// The marker can't be removed.
    pub fn clear(&self) -> io::Result<()> {
        match fs::remove_file(self.marker()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => self.is_damaged.store(false, Ordering::Release),
        }
        Ok(())
    }

    /// Records that the database is damaged.
    pub fn mark_damaged(&self) {
        // Ignore an error: without the marker file, the next process detects the damage again.
        let _ = File::options().append(true).create(true).open(self.marker());
        self.is_damaged.store(true, Ordering::Release);
    }

    fn does_disk_work(&self) -> bool {
        let works = |probe: PathBuf| {
            let synced = File::create(&probe).and_then(|file| file.sync_all());
            // Ignore a failure to remove the empty probe file: the next disk check reuses it.
            let _ = fs::remove_file(probe);
            synced.is_ok()
        };
        // The database's directory may be the mount point of another disk, so create a probe file both in its parent
        // and in the directory itself.
        works(self.path.with_extension("probe"))
            && (matches!(self.path.try_exists(), Ok(false)) || works(self.path.join("probe")))
    }
}

/// Whether `cause` is a device error: `EIO` or `EBADMSG`. File systems with checksums report a mismatch as one of the
/// two.
fn is_of_device(cause: &Cause) -> bool {
    names(cause, Errno::IO) || names(cause, Errno::BADMSG)
}

/// Whether the message of `cause` contains the description of `errno`. RocksDB reports system errors only as text.
fn names(cause: &Cause, errno: Errno) -> bool {
    let text = io::Error::from(errno).to_string();
    cause.to_string().contains(text.split_once(" (").map_or(text.as_str(), |(words, _)| words))
}

/// The extension of the file that marks a database as damaged.
const MARKER: &str = "damaged";
const PASSING: [Errno; 5] = [Errno::ACCESS, Errno::IO, Errno::MFILE, Errno::NFILE, Errno::NOMEM];
const REPEATS_MAX: usize = 3;

#[cfg(test)]
mod tests;
