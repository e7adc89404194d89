//! Directory entries, and the check for names that are safe in a file system.

use blockraft_blocks::Cid;
use bytes::Bytes;
use thiserror::Error;

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The name, usually UTF-8.
    pub name: Bytes,
    /// The root of the file, directory or symlink.
    pub cid: Cid,
    /// The total size in bytes of the DAG at `cid`. In an untrusted directory it is unverified, and 0 if the link has
    /// no size.
    pub total_size: u64,
}

/// A name that isn't a valid file name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{:?} can't be the name of a file", String::from_utf8_lossy(name))]
pub struct UnsafeName {
    /// The refused name.
    pub name: Bytes,
}

/// Whether a file of a POSIX system can have the name: not empty, not `.` or `..`, without `/` and NUL.
///
/// IPFS allows any bytes as a name. Call this before an untrusted name becomes part of a path on disk.
///
/// ```
/// use blockraft_files::dag::entry::is_safe_name;
///
/// assert!(is_safe_name(b"notes.txt"));
/// assert!(!is_safe_name(b"../../etc/passwd"));
/// ```
#[must_use]
pub fn is_safe_name(name: &[u8]) -> bool {
    !matches!(name, b"" | b"." | b"..") && !name.iter().any(|byte| matches!(byte, b'/' | 0))
}
