//! Gives restored files, links and directories their stored modes and times.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};

use crate::dag::metadata::Metadata;
use crate::dag::unixfs::UnixFsTime;

/// Restored directories whose mode or modification time has yet to be applied, parents before children.
///
/// Directory metadata is applied last, because creating an entry changes the directory's time, and a read-only mode
/// would prevent creating entries.
#[derive(Debug, Default)]
pub(super) struct PendingDirectoryMetadata {
    directories: Vec<(PathBuf, Metadata)>,
}

impl PendingDirectoryMetadata {
    pub(super) fn push(&mut self, path: &Path, metadata: Metadata) {
        if !metadata.is_empty() {
            self.directories.push((path.to_owned(), metadata));
        }
    }

    /// Sets the stored modes and times of the restored directories, and returns whether all were applied. Works from
    /// the deepest directory up, since a mode may block access to the directories below, or open them to other users.
    pub(super) fn apply(&self) -> bool {
        let skipped = self.directories.iter().rev().filter(|(path, metadata)| !stamp(path, *metadata));
        skipped.count() == 0
    }

    /// Resets the directories' modes to 0700, so that the copy can be removed after a failed restore.
    pub(super) fn unlock(&self) {
        for (path, _) in &self.directories {
            let _left = fs::set_permissions(path, Permissions::from_mode(0o700));
        }
    }
}

/// Sets the mode and time of a file or directory, and returns whether all was applied. Some file systems have no modes.
pub(super) fn stamp(path: &Path, metadata: Metadata) -> bool {
    let has_time = stamp_time(path, metadata);
    let Some(mode) = permissions(metadata) else { return has_time };
    // Drop the setuid and setgid bits, which would let an untrusted executable run with the user's privileges.
    let harmless = mode & 0o1777;
    fs::set_permissions(path, Permissions::from_mode(harmless)).is_ok() && harmless == mode && has_time
}

/// Sets only the modification time, without following a symlink. Returns `false` if that failed.
pub(super) fn stamp_time(path: &Path, metadata: Metadata) -> bool {
    let Some(UnixFsTime { seconds, nanoseconds }) = metadata.modified else { return true };
    let times = Timestamps {
        last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
        last_modification: Timespec { tv_sec: seconds, tv_nsec: nanoseconds.into() },
    };
    utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW).is_ok()
}

/// Whether an entry already has its stored mode and time.
pub(super) fn is_stamped(found: &fs::Metadata, metadata: Metadata) -> bool {
    let time = (found.mtime(), found.mtime_nsec());
    metadata.modified.is_none_or(|stored| time == (stored.seconds, i64::from(stored.nanoseconds)))
        && (found.is_symlink() || permissions(metadata).is_none_or(|mode| found.mode() & 0o7777 == mode & 0o1777))
}

/// Makes an existing directory writable by its owner, but only if a stored mode will be applied to it afterwards. A
/// failure is ignored here, because the next write reports it.
pub(super) fn unlock_directory(path: &Path, found: &fs::Metadata, metadata: Metadata) {
    if permissions(metadata).is_some() && found.mode() & 0o700 != 0o700 {
        let _left = fs::set_permissions(path, Permissions::from_mode(found.mode() | 0o700));
    }
}

/// Returns the mode to use while an entry is being written: full access for the owner within `usual`, and no more
/// access for others than the final mode grants.
pub(super) fn early_mode(metadata: Metadata, usual: u32) -> u32 {
    permissions(metadata).map_or(usual, |mode| usual & (mode | 0o700))
}

/// Returns the stored permission bits. As in Kubo, a mode with none set is treated as absent.
fn permissions(metadata: Metadata) -> Option<u32> {
    metadata.mode.map(|mode| mode & 0o7777).filter(|mode| *mode != 0)
}
