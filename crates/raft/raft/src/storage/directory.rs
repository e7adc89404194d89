//! The files of a member in a directory.

use core::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{self, Path, PathBuf};

use blockraft_platform::{DataPathGuard, VolumeSpace, durable_file, open_lock_file, sync_directory};
use tokio::sync::oneshot;

use crate::storage::files::{FileStore, TEMPORARY};
use crate::storage::volume;

pub(crate) struct StorageDirectory {
    path: PathBuf,
    _lock: File,
    _data: DataPathGuard,
    /// Declared last, so that dropping it signals that the directory's lock has been released.
    _in_use: oneshot::Sender<()>,
}

impl StorageDirectory {
    /// Creates the directory if necessary, locks it, and removes temporary files.
    pub(crate) fn open(path: &Path, in_use: oneshot::Sender<()>) -> io::Result<Self> {
        let path = path::absolute(path)?;
        let missing = path.ancestors().take_while(|dir| matches!(dir.try_exists(), Ok(false))).count();
        fs::create_dir_all(&path)?;
        path.ancestors().skip(1).take(missing).try_for_each(sync_directory)?;
        let lock = open_lock_file(&path.join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other("a running member uses this directory"),
            TryLockError::Error(error) => error,
        })?;
        remove_temporary_files(&path)?;
        free_reserve_if_full(&path);
        // Sync the directory: a killed process may have left an unsynced rename or removal, which a power failure could
        // still undo.
        sync_directory(&path)?;
        Ok(Self { _data: DataPathGuard::mark(&path)?, path, _lock: lock, _in_use: in_use })
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.path.join(LOG)
    }
}

impl FileStore for StorageDirectory {
    fn blocks(&self) -> bool {
        true
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        Ok(fs::metadata(self.path.join(name))?.len())
    }

    fn read_at(&self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut file = File::open(self.path.join(name))?;
        file.seek(SeekFrom::Start(offset))?;
        file.read_exact(buffer)
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let path = self.path.join(name);
        append_synced(&File::options().append(true).create(true).open(&path)?, &path, bytes)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        durable_file::rename(&self.path.join(from), &self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        durable_file::remove(&self.path.join(name))
    }

    fn log_space(&self) -> Option<u64> {
        volume::keep_reserve(&self.path.join(RESERVE));
        volume::log_space(&self.log_path())
    }
}

/// Deletes the reserve in a member's `directory` if its volume is nearly full. The caller must hold the directory's lock.
pub fn free_reserve_if_full(directory: &Path) {
    volume::release_reserve_if_full(&directory.join(RESERVE));
}

/// Returns the member directory or store directory that contains `path`, or the database table at `path`, if there is
/// one.
///
/// It detects everything that this process has open, and the directories of other members, even stopped ones.
pub(crate) fn data_containing(path: &Path) -> io::Result<Option<PathBuf>> {
    if let Some(data) = DataPathGuard::containing(path)? {
        return Ok(Some(data));
    }
    let Some(parent) = path::absolute(path)?.parent().map(Path::canonicalize).transpose()? else { return Ok(None) };
    let is_of_member = |directory: &&Path| {
        [LOCK, "identity"].iter().all(|name| fs::metadata(directory.join(name)).is_ok_and(|file| file.is_file()))
    };
    Ok(parent.ancestors().find(is_of_member).map(Path::to_owned))
}

/// The file that a running member keeps locked.
pub const LOCK: &str = "lock";

/// The name of the log in a member's directory.
pub const LOG: &str = "log";

/// The file that reserves disk space. A member that starts on a full volume deletes it to free that space.
const RESERVE: &str = "reserve";

/// Removes the temporary files. A stop may interrupt a snapshot transfer, whose file can be as large as the state.
impl Drop for StorageDirectory {
    fn drop(&mut self) {
        let _repeated_at_the_next_start = remove_temporary_files(&self.path);
    }
}

fn remove_temporary_files(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(TEMPORARY) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

impl fmt::Display for StorageDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(f)
    }
}

/// Writes and syncs `bytes`. A large write fails rather than use up the volume's last free space, because a failed
/// write to the log would stop the member.
pub(crate) fn append_synced(mut file: &File, path: &Path, bytes: &[u8]) -> io::Result<()> {
    if let Ok(volume) = VolumeSpace::at(path) {
        check_reserve(file.metadata()?.len(), bytes.len() as u64, volume.free_bytes, volume.bytes)?;
    }
    file.write_all(bytes)?;
    // Sync after each write, because a single sync at the end of a large snapshot would delay the log's syncs.
    file.sync_data()
}

/// Fails if appending `bytes` to a file of `written` bytes would leave too little free space for the log. The required
/// reserve grows with the file, since a small snapshot finishes quickly and lets a nearly full disk compact its log. A
/// file system that reports a `size` of zero has no reserve.
fn check_reserve(written: u64, bytes: u64, available: u64, size: u64) -> io::Result<()> {
    const LARGE_BYTES_MIN: u64 = 64 << 10;
    const RESERVE_BYTES_MAX: u64 = 64 << 20;
    let reserve = RESERVE_BYTES_MAX.min(size / 10).min(4 * (written + bytes));
    if bytes < LARGE_BYTES_MIN || reserve <= available.saturating_sub(bytes) {
        return Ok(());
    }
    let text =
        format!("the disk is almost full, and its last {reserve} bytes are reserved for the log: free some space");
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

#[cfg(test)]
mod tests {
    use super::check_reserve;

    #[test]
    fn only_small_writes_use_the_reserve() {
        let fits =
            |bytes, available: u64, size: u64| check_reserve(1 << 30, bytes, available << 20, size << 20).is_ok();
        assert!(fits(2 << 20, 66, 10_000) && !fits(2 << 20, 65, 10_000));
        assert!(fits(2 << 20, 4, 20) && !fits(2 << 20, 3, 20));
        assert!(fits(100, 1, 10_000) && fits(2 << 20, 0, 0));
        assert!(check_reserve(0, 1 << 20, 5 << 20, 1 << 40).is_ok(), "a small snapshot needs a small reserve");
    }
}
