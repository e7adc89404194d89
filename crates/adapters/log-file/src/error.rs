//! Why a log couldn't be opened.

use std::io;

use blockraft_log::DataDamageError;
use blockraft_log::directory::OpenDirectoryError;
use thiserror::Error;

/// Why a log couldn't be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The log is open already.
    #[error("another process is using the log: give each member its own directory")]
    Locked,
    /// The directory holds the log of another engine, or something else. No file was changed.
    #[error(
        "the directory has files, but no version record of a `FileLog`: if another log engine such as `RedbLog` or \
         `RocksLog` created it, open it with that engine, or migrate it with `FileLog::migrating_from`"
    )]
    Foreign,
    /// A later version of this crate wrote the log. No file was changed.
    #[error("the log has format {found}: run a later version of the program")]
    Newer {
        /// The log's format version.
        found: u32,
    },
    /// The log is corrupt, or has lost its version record or acknowledged writes.
    #[error(
        "the log is damaged: check the disk, remove this member from its cluster, and add one with a new id and an \
         empty directory"
    )]
    Damaged(#[source] DataDamageError),
    /// A file system operation failed.
    #[error("can't read or write the log")]
    Io(#[from] io::Error),
}

impl OpenError {
    pub(crate) fn refused(refusal: OpenDirectoryError) -> Self {
        match refusal {
            OpenDirectoryError::Locked => Self::Locked,
            OpenDirectoryError::Foreign => Self::Foreign,
            OpenDirectoryError::Newer { found } => Self::Newer { found },
            OpenDirectoryError::Damaged(cause) => Self::Damaged(DataDamageError::new(cause)),
            OpenDirectoryError::Io(error) => Self::Io(error),
        }
    }
}
