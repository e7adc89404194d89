//! Why a log couldn't be opened.

use std::io;

use blockraft_log::directory::OpenDirectoryError;
use blockraft_log::{Cause, DataDamageError};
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
        "the directory has files, but no version record of a redb log: if another log engine such as `FileLog` or \
         `RocksLog` created it, open it with that engine, or migrate it with `RedbLog::migrating_from`"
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

    /// Converts a redb error, distinguishing a temporary failure, such as a full disk, from a file that is missing,
    /// truncated or corrupt.
    pub(crate) fn of(error: impl Into<redb::Error>) -> Self {
        use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
        match error.into() {
            redb::Error::DatabaseAlreadyOpen => Self::Locked,
            redb::Error::Io(error) if !matches!(error.kind(), InvalidData | NotFound | UnexpectedEof) => error.into(),
            error => Self::Damaged(DataDamageError::new(error)),
        }
    }
}

/// Unwraps a redb error into the underlying I/O error or a `DataDamageError`. redb's error has no `source`, so the
/// member couldn't otherwise recognize a full disk or corruption.
pub(crate) fn cause_of(error: redb::Error) -> Cause {
    match error {
        redb::Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => DataDamageError::new(error).into(),
        redb::Error::Io(error) => error.into(),
        error @ redb::Error::Corrupted(_) => DataDamageError::new(error).into(),
        error => error.into(),
    }
}
