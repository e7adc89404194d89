//! Syncs directories, and opens their lock files.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Makes the creations, renames and removals in a directory durable.
///
/// # Errors
/// Any file system error. On Windows, the call succeeds without syncing if this process has no permission to add
/// entries to the directory, or if the file system can't sync directories, as on a network share.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    // Use `sync_all`: on older Linux kernels, `sync_data` on a directory writes nothing.
    #[cfg(unix)]
    return File::open(path)?.sync_all();
    #[cfg(windows)]
    flush_directory(path)
}

/// Syncs the directory that contains `path`.
///
/// # Errors
/// As [`sync_directory`].
pub fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().map(|parent| if parent.as_os_str().is_empty() { Path::new(".") } else { parent });
    parent.map_or(Ok(()), sync_directory)
}

/// Syncs a directory and its ancestors on the same volume, since they may have been created along with it. Stops at the
/// first ancestor that is inaccessible or read-only.
///
/// # Errors
/// As [`sync_directory`].
pub fn sync_with_ancestors(directory: &Path) -> io::Result<()> {
    sync_directory(directory)?;
    let volume = device(directory)?;
    for ancestor in directory.canonicalize()?.ancestors().skip(1) {
        if device(ancestor)? != volume {
            break;
        }
        match sync_directory(ancestor) {
            // Stop at an ancestor that this user can't have changed, such as the read-only root directory of macOS.
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => break,
            synced => synced?,
        }
    }
    Ok(())
}

/// Opens or creates a file in a mode that allows locking it on every operating system.
///
/// # Errors
/// Any file system error.
pub fn open_lock_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(false).open(path)
}

#[cfg(unix)]
fn device(path: &Path) -> io::Result<u64> {
    Ok(std::os::unix::fs::MetadataExt::dev(&path.metadata()?))
}

/// Returns the same device number for every path, because the standard library doesn't expose the volume on Windows.
/// All ancestors are therefore treated as being on one volume.
#[cfg(windows)]
const fn device(_: &Path) -> io::Result<u64> {
    Ok(0)
}

/// Syncs a directory on Windows. Opening a directory requires `FILE_FLAG_BACKUP_SEMANTICS`, and flushing it requires
/// the right to add either a file or a subdirectory, so both rights are tried.
#[cfg(windows)]
fn flush_directory(path: &Path) -> io::Result<()> {
    use std::os::windows::fs::OpenOptionsExt;

    const FILE_ADD_FILE: u32 = 0x2;
    const FILE_ADD_SUBDIRECTORY: u32 = 0x4;
    const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
    const ERROR_INVALID_FUNCTION: i32 = 1;
    const ERROR_NOT_SUPPORTED: i32 = 50;

    for right in [FILE_ADD_FILE, FILE_ADD_SUBDIRECTORY] {
        let directory = match File::options().access_mode(right).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => continue,
            directory => directory?,
        };
        return match directory.sync_all() {
            Err(error) if matches!(error.raw_os_error(), Some(ERROR_INVALID_FUNCTION | ERROR_NOT_SUPPORTED)) => Ok(()),
            synced => synced,
        };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, TryLockError};
    use std::io::ErrorKind;

    use super::{open_lock_file, sync_directory, sync_parent, sync_with_ancestors};

    #[test]
    fn a_directory_syncs_and_a_missing_one_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        for sync in [sync_directory, sync_with_ancestors] {
            sync(directory.path()).unwrap();
            assert_eq!(sync(&directory.path().join("missing")).unwrap_err().kind(), ErrorKind::NotFound);
        }
    }

    #[test]
    fn the_parent_of_a_bare_name_is_the_current_directory() {
        sync_parent("data".as_ref()).unwrap();
        sync_parent("missing/data".as_ref()).unwrap_err();
    }

    #[test]
    fn a_lock_file_excludes_a_second_holder() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let first = open_lock_file(&path).unwrap();
        first.try_lock().unwrap();
        let second = open_lock_file(&path).unwrap();
        assert!(matches!(second.try_lock(), Err(TryLockError::WouldBlock)));
        first.unlock().unwrap();
        second.try_lock().unwrap();
    }

    /// The log stores and block stores rely on being able to replace and remove files that are still open.
    #[test]
    fn an_open_file_can_be_replaced_and_removed() {
        let directory = tempfile::tempdir().unwrap();
        let old = directory.path().join("old");
        let new = directory.path().join("new");
        let _open = [&old, &new].map(|path| fs::File::create(path).unwrap());
        fs::rename(&new, &old).unwrap();
        fs::remove_file(&old).unwrap();
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
    }
}
