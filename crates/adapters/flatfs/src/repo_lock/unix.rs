//! Kubo's lock on Unix.
//!
//! Kubo takes an exclusive POSIX lock on `repo.lock`, and deletes the file when it exits. Our shared lock keeps Kubo
//! from starting, and still allows other stores in the same repository. The file is never deleted here: Kubo accepts
//! one that nobody has locked.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use parking_lot::Mutex;
use rustix::fs::{FlockOperation, Mode, OFlags, fcntl_lock};
use rustix::io::Errno;

use crate::access::AccessMode;

/// A reference-counted handle to this process's lock on a Kubo repository's `repo.lock`.
#[derive(Debug)]
pub(crate) struct RepoLock(FileId);

impl RepoLock {
    /// Locks `repo.lock` in `repository`. Returns `None` if this process can neither open nor create that file, or if
    /// the file system doesn't support locks.
    pub(crate) fn acquire(repository: &Path, access: AccessMode) -> io::Result<Option<Self>> {
        let path = repository.join("repo.lock");
        let current_id = || fs::metadata(&path).ok().as_ref().map(file_id);
        let mut held = HELD.lock();
        if let Some(id) = current_id()
            && let Some(lock) = held.get_mut(&id)
        {
            lock.shares += 1;
            return Ok(Some(Self(id)));
        }
        for _ in 0..ATTEMPTS {
            let Some(file) = open(repository, &path, access)? else { return Ok(None) };
            match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
                Ok(()) => {}
                Err(Errno::AGAIN | Errno::ACCESS) => break,
                // Locking doesn't work on this file system. Continue without the lock: Kubo can't take it either, and
                // so won't start.
                Err(_) => return Ok(None),
            }
            // Check that the locked file is still the one at `path`, and retry otherwise: an exiting Kubo may have
            // deleted it after we opened it.
            let id = file_id(&file.metadata()?);
            if current_id() == Some(id) {
                held.insert(id, SharedLock { _file: file, shares: 1 });
                return Ok(Some(Self(id)));
            }
        }
        Err(io::Error::new(ErrorKind::ResourceBusy, "Kubo holds `repo.lock`: stop its daemon first"))
    }
}

impl Drop for RepoLock {
    fn drop(&mut self) {
        let mut held = HELD.lock();
        let Some(lock) = held.get_mut(&self.0) else { return };
        lock.shares -= 1;
        if lock.shares == 0 {
            held.remove(&self.0);
        }
    }
}

fn open(repository: &Path, path: &Path, access: AccessMode) -> io::Result<Option<File>> {
    let open = |flags| {
        let flags = flags | OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
        rustix::fs::open(path, flags, Mode::from_raw_mode(0o600)).map(File::from)
    };
    let is_kubo_repository = || repository.join("datastore_spec").try_exists().unwrap_or(false);
    let file = match open(OFlags::empty()) {
        Err(Errno::NOENT) if access == AccessMode::ReadWrite && is_kubo_repository() => {
            // Create the file with `EXCL`, which doesn't follow symbolic links, so that `hand_over` only ever changes
            // the owner of a newly created file.
            let created = open(OFlags::CREATE | OFlags::EXCL).inspect(|file| hand_over(file, repository));
            created.or_else(|error| if error == Errno::EXIST { open(OFlags::empty()) } else { Err(error) })
        }
        file => file,
    };
    match file {
        Ok(file) => Ok(Some(file)),
        // Continue without the lock. The store must open even without access to its parent directory, and on a full
        // volume so that blocks can be deleted.
        Err(Errno::NOENT | Errno::ACCESS | Errno::PERM | Errno::ROFS | Errno::NOSPC | Errno::DQUOT) => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", path.display()))),
    }
}

/// Gives the lock file to the repository's owner, because Kubo opens it for writing and may run as another user. Only
/// root can change the owner.
fn hand_over(file: &File, repository: &Path) {
    let Ok(repository) = fs::metadata(repository) else { return };
    let _ = fchown(file, Some(repository.uid()), Some(repository.gid()))
        .or_else(|_| fchown(file, None, Some(repository.gid())));
    let _ = file.set_permissions(Permissions::from_mode(repository.mode() & 0o666));
}

fn file_id(file: &Metadata) -> FileId {
    (file.dev(), file.ino())
}

/// The device and the inode.
type FileId = (u64, u64);

struct SharedLock {
    _file: File,
    shares: usize,
}

/// The `repo.lock` files that this process has locked. All stores share one descriptor per file, because a process
/// loses its POSIX lock when it closes any descriptor of that file.
static HELD: Mutex<BTreeMap<FileId, SharedLock>> = Mutex::new(BTreeMap::new());

const ATTEMPTS: usize = 3;
