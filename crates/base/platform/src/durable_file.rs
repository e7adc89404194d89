//! Replaces and removes small files durably.

use std::fs::{self, File};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

use crate::sync_parent;

/// Atomically replaces the contents of the file at `path`: after a power cut, the contents are either old or new.
///
/// On Unix, owner and permissions stay the same, so that a node can read files that an administrator replaced. A new
/// file belongs to the owner of the directory if this process may change the owner of files, and only its owner can
/// read and write the file.
///
/// # Errors
/// Any file system error. The file then has either its old or its new contents.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension("new");
    remove(&unfinished)?;
    replace_with(path, bytes, &unfinished, |unfinished| create_like(path, unfinished))
}

/// Like [`replace`], but writes to the temporary file `unfinished`, which must be in the same directory. `create` must
/// open that file empty.
///
/// This lets the caller choose the owner and the permissions, and how to handle a temporary file left by a crash.
///
/// # Errors
/// Any error from `create` or the file system. The file then has either its old or its new contents, and `unfinished`
/// may remain.
pub fn replace_with<'a>(
    path: &Path,
    bytes: &[u8],
    unfinished: &'a Path,
    create: impl FnOnce(&'a Path) -> io::Result<File>,
) -> io::Result<()> {
    let mut file = create(unfinished)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    drop(file);
    rename(unfinished, path)
}

/// Creates the temporary file `unfinished` with the owner and permissions that the file at `path` should have.
#[cfg(unix)]
fn create_like(path: &Path, unfinished: &Path) -> io::Result<File> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(unfinished)?;
    let replaced = fs::metadata(path).ok();
    if let Some(owner) = replaced.clone().or_else(|| path.parent().and_then(|dir| fs::metadata(dir).ok())) {
        let made = file.metadata()?;
        if made.uid() != owner.uid() {
            match fchown(&file, Some(owner.uid()), Some(owner.gid())) {
                // If no file is being replaced, tolerate a failure to give the new file to the directory's owner: a
                // container's volume often belongs to root, while this process runs as another user.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied && replaced.is_none() => {}
                given => given?,
            }
        } else if made.gid() != owner.gid() {
            // Ignore errors: changing the group fails if the file's owner isn't in that group, but the owner can still
            // read the file.
            let _kept_if_allowed = fchown(&file, None, Some(owner.gid()));
        }
    }
    if let Some(replaced) = replaced {
        file.set_permissions(replaced.permissions())?;
    }
    Ok(file)
}

#[cfg(not(unix))]
fn create_like(_path: &Path, unfinished: &Path) -> io::Result<File> {
    File::create_new(unfinished)
}

/// Renames a file or directory within its parent directory, durably.
///
/// # Errors
/// Any file system error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_parent(to)
}

/// Removes the file at `path` if it exists, durably: a power cut doesn't bring the file back.
///
/// # Errors
/// Any file system error.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => sync_parent(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs::{self, File};
    use std::os::unix::fs::{MetadataExt, OpenOptionsExt, chown};
    use std::thread;

    use rustix::process::{Uid, geteuid};
    use rustix::thread::set_thread_uid;

    use super::{replace, replace_with};

    #[test]
    fn the_caller_chooses_the_temporary_file_and_its_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        let unfinished = directory.path().join(".new");
        fs::write(&path, "old").unwrap();
        let create = |path| File::options().write(true).create_new(true).mode(0o400).open(path);
        replace_with(&path, b"new", &unfinished, create).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o400);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }

    #[test]
    fn a_failed_write_leaves_the_old_contents() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("FORMAT");
        let unfinished = directory.path().join("FORMAT.new");
        fs::write(&path, "old").unwrap();
        fs::write(&unfinished, "").unwrap();
        // `File::open` opens the temporary file read-only, so writing the new contents fails.
        replace_with(&path, b"new", &unfinished, File::open).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert!(unfinished.try_exists().unwrap());
    }

    #[test]
    fn a_user_writes_into_a_directory_of_root() {
        let as_user = thread::spawn(|| {
            if geteuid().is_root() {
                set_thread_uid(Uid::from_raw(65_534)).unwrap();
            }
            let file = tempfile::NamedTempFile::new_in("/tmp").unwrap().into_temp_path();
            fs::remove_file(&file).unwrap();
            replace(&file, b"first").and_then(|()| replace(&file, b"second")).unwrap();
            assert_ne!(fs::metadata(&file).unwrap().uid(), 0);
            fs::read(&file).unwrap()
        });
        assert_eq!(as_user.join().unwrap(), b"second");
    }

    #[test]
    fn a_new_file_belongs_to_the_owner_of_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        // Only root may change the owner of a directory; for other users, the owner stays the same.
        let _unless_root = chown(dir.path(), Some(65_534), Some(65_534));
        let file = dir.path().join("addresses.toml");
        replace(&file, b"first").unwrap();
        replace(&file, b"second").unwrap();
        let made = fs::metadata(&file).unwrap();
        let dir = fs::metadata(dir.path()).unwrap();
        assert_eq!((made.uid(), made.mode() & 0o777), (dir.uid(), 0o600));
        assert_eq!(fs::read(&file).unwrap(), b"second");
    }
}
