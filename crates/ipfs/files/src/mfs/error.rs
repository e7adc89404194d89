//! The errors of MFS reads and changes.

use std::io;

use thiserror::Error;

use crate::access::BlockAccessError;
use crate::dag::directory::{EditDirectoryError, ReadDirectoryError};
use crate::dag::file::ReadFileError;
use crate::dag::node::ReadNodeError;
use crate::fetch::FetchError;
use crate::mfs::path::MfsPath;

/// A failed MFS read or change. Kubo's clients match on the messages of the first two variants.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MfsError {
    /// The path doesn't exist.
    #[error("file does not exist")]
    Absent,
    /// The destination already exists.
    #[error("directory already has entry by that name")]
    Taken,
    /// The path for a new directory already exists.
    #[error("file already exists")]
    Exists,
    /// The path isn't a directory.
    #[error("{0} is not a directory")]
    NoDirectory(MfsPath),
    /// The path isn't a file.
    #[error("{0} was not a file")]
    NoFile(MfsPath),
    /// The path is a directory, and the removal isn't recursive.
    #[error("path is a directory, use -r to remove directories")]
    IsDirectory,
    /// The change would move or replace the root directory, or needs an entry name and the path is `/`.
    #[error("the root can't be moved or replaced; name an entry")]
    Root,
    /// The new root isn't a stored directory.
    #[error("the new root must be a directory, and must not have an identity CID")]
    UnfitRoot,
    /// The root can't be removed.
    #[error("cannot delete root")]
    RootRemoval,
    /// A directory can't be moved into itself.
    #[error("{0} can't be moved into itself")]
    IntoItself(MfsPath),
    /// The change would replace, modify or remove an existing entry, but the draft [allows only
    /// additions](crate::mfs::MfsDraft::adding_only).
    #[error("{0} exists, and may not be changed")]
    Protected(MfsPath),
    /// The file was changed concurrently during a large write. The caller must [rewrite](crate::mfs::MfsDraft::rewrite)
    /// it on the new version.
    #[error("concurrent changes to the file keep conflicting with the write; try again")]
    Overtaken,
    /// A write begins too far past the end of its file.
    #[error("the write offset must be at most {bytes_max} bytes past the end of the file")]
    Hole {
        /// The maximum gap in bytes between the end of the file and the write offset.
        bytes_max: u64,
    },
    /// The bytes to write can't be read.
    #[error("reading the bytes to write")]
    Input(#[source] io::Error),
    /// A block is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The new blocks can't be stored.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
    /// A block is neither raw nor UnixFS.
    #[error(transparent)]
    Node(#[from] ReadNodeError),
    /// A file is malformed.
    #[error(transparent)]
    File(#[from] ReadFileError),
    /// A directory is malformed.
    #[error(transparent)]
    Directory(#[from] ReadDirectoryError),
    /// The change can't be applied to a directory.
    #[error(transparent)]
    Edit(#[from] EditDirectoryError),
}
