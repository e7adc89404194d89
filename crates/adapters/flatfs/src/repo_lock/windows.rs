//! Kubo's repository lock on Windows, where Kubo opens `repo.lock` exclusively and with delete-on-close.
//!
//! Our open handle doesn't allow deletion, so it keeps Kubo from starting, and still allows other stores in the same
//! repository.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;

use crate::access::AccessMode;

#[derive(Debug)]
pub(crate) struct RepoLock {
    _file: File,
}

impl RepoLock {
    /// Locks `repo.lock` in `repository`. Returns `None` if this process can neither open nor create that file.
    pub(crate) fn acquire(repository: &Path, access: AccessMode) -> io::Result<Option<Self>> {
        let creates =
            access == AccessMode::ReadWrite && repository.join("datastore_spec").try_exists().unwrap_or(false);
        let mut options = File::options();
        options.read(true).write(creates).create(creates).share_mode(FILE_SHARE_READ | FILE_SHARE_WRITE);
        match options.open(repository.join("repo.lock")) {
            Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => {
                Err(io::Error::new(ErrorKind::ResourceBusy, "Kubo holds `repo.lock`: stop its daemon first"))
            }
            // On other errors, continue without the lock. The store must open even without access to its parent
            // directory, and on a full volume so that blocks can be deleted.
            file => Ok(file.ok().map(|file| Self { _file: file })),
        }
    }
}

const FILE_SHARE_READ: u32 = 0x1;
const FILE_SHARE_WRITE: u32 = 0x2;
const ERROR_SHARING_VIOLATION: i32 = 32;
