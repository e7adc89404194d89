//! Distinguishes database corruption from transient errors.

use core::error::Error;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::{Errno, sync_parent};

/// Whether a database was found damaged. A marker file next to its directory records that for the next process.
#[derive(Debug)]
pub struct DatabaseHealth {
    path: PathBuf,
    classify: fn(&Cause) -> FailureKind,
    is_damaged: AtomicBool,
}

/// What an error says about a database's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "an error proves damage, may be damage, or is none")]
pub enum FailureKind {
    /// A file is missing, or has wrong contents.
    Damage,
    /// The device failed, because of a bad sector or an outage.
    Device,
    /// Any other error, such as too many open files.
    Other,
}

type Cause = Box<dyn Error + Send + Sync>;

impl DatabaseHealth {
    /// The health of the database in the directory `path`, including damage that an earlier process recorded.
    /// `classify` interprets the errors of the database's engine.
    #[must_use]
    pub fn new(path: &Path, classify: fn(&Cause) -> FailureKind) -> Self {
        // If checking for the damage marker file fails, assume that there is none: an unreadable directory is no
        // evidence of damage, and opening the database will report it.
        let is_marked = matches!(path.with_extension(MARKER).try_exists(), Ok(true));
        Self { path: path.to_owned(), classify, is_damaged: is_marked.into() }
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
    pub fn read<T>(&self, read: impl Fn() -> Result<T, Cause>) -> Result<T, Cause> {
        let mut repeats = 0;
        loop {
            match read() {
                Err(error) if (self.classify)(&error) == FailureKind::Device && self.does_disk_work() => {
                    if repeats == REPEATS_MAX {
                        self.mark_damaged();
                        return Err(error);
                    }
                    repeats += 1;
                }
                result => return result.inspect_err(|error| self.note(error)),
            }
        }
    }

    /// Marks the database as damaged if `cause` indicates wrong contents or a missing file.
    pub fn note(&self, cause: &Cause) {
        if (self.classify)(cause) == FailureKind::Damage {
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
        let _ = self.create_marker();
        self.is_damaged.store(true, Ordering::Release);
    }

    /// Like [`mark_damaged`](Self::mark_damaged), but only once the marker is durable.
    ///
    /// # Errors
    /// The marker can't be created or synced.
    pub fn mark_damaged_durably(&self) -> io::Result<()> {
        self.create_marker()?.sync_all()?;
        sync_parent(&self.path)?;
        self.is_damaged.store(true, Ordering::Release);
        Ok(())
    }

    fn create_marker(&self) -> io::Result<File> {
        File::options().write(true).create(true).truncate(false).open(self.marker())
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

/// Whether `error` is one of the [`DEVICE_ERRORS`].
#[must_use]
pub fn is_device_error(error: &io::Error) -> bool {
    DEVICE_ERRORS.iter().any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

/// The errors for unreadable data. File systems with checksums report a mismatch as one of the two, and Windows
/// reports a bad sector as the second.
pub const DEVICE_ERRORS: [Errno; 2] = [Errno::IO, Errno::BADMSG];

/// The extension of the file that marks a database as damaged.
const MARKER: &str = "damaged";
const REPEATS_MAX: usize = 3;
