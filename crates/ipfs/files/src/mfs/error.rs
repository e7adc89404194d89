//! Why a path wasn't read or changed.

use std::io;

use thiserror::Error;

use crate::access::AccessError;
use crate::dag::directory::{EditDirectoryError, ReadDirectoryError};
use crate::dag::file::ReadFileError;
use crate::dag::node::ReadNodeError;
use crate::fetch::FetchError;
use crate::mfs::path::MfsPath;

/// A failed read or change of the mutable folders. Clients of Kubo look for the words of the first two variants.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MfsError {
    /// The path leads nowhere.
    #[error("file does not exist")]
    Absent,
    /// The destination is taken.
    #[error("directory already has entry by that name")]
    Taken,
    /// A new folder's path is taken.
    #[error("file already exists")]
    Exists,
    /// A folder is needed.
    #[error("{0} is not a directory")]
    NoDirectory(MfsPath),
    /// A file is needed.
    #[error("{0} was not a file")]
    NoFile(MfsPath),
    /// A folder was to be removed like a file.
    #[error("path is a directory, use -r to remove directories")]
    IsDirectory,
    /// The root has no name.
    #[error("the root can't be moved or replaced; name an entry")]
    Root,
    /// Other content than a stored folder was to become the root.
    #[error("the new root must be a directory, and must not have an identity CID")]
    UnfitRoot,
    /// The root was to be removed.
    #[error("cannot delete root")]
    RootRemoval,
    /// A folder was to be moved below itself.
    #[error("{0} can't be moved into itself")]
    IntoItself(MfsPath),
    /// The change would alter an entry, and the draft [only adds](crate::mfs::MfsDraft::adding_only).
    #[error("{0} exists, and may not be changed")]
    Protected(MfsPath),
    /// The file changed during a long write, which needs a [rewrite](crate::mfs::MfsDraft::rewrite).
    #[error("concurrent changes to the file keep conflicting with the write; try again")]
    Overtaken,
    /// A write begins too far behind the end of its file.
    #[error("the write offset must be at most {bytes_max} bytes past the end of the file")]
    Hole {
        /// The limit.
        bytes_max: u64,
    },
    /// The bytes to write can't be read.
    #[error("reading the bytes to write")]
    Input(#[source] io::Error),
    /// A block is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// Blocks can't be put.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// A block is neither raw nor UnixFS.
    #[error(transparent)]
    Node(#[from] ReadNodeError),
    /// A file is malformed.
    #[error(transparent)]
    File(#[from] ReadFileError),
    /// A folder is malformed.
    #[error(transparent)]
    Directory(#[from] ReadDirectoryError),
    /// A folder can't take the change.
    #[error(transparent)]
    Edit(#[from] EditDirectoryError),
}
