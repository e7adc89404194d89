//! Why a log couldn't be opened.

use std::io;

use blockraft_log::Damage;
use blockraft_log::directory::OpenRefusal;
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
    Damaged(#[source] Damage),
    /// A file system operation failed.
    #[error("can't read or write the log")]
    Io(#[from] io::Error),
}

impl OpenError {
    pub(crate) fn refused(refusal: OpenRefusal) -> Self {
        match refusal {
            OpenRefusal::Locked => Self::Locked,
            OpenRefusal::Foreign => Self::Foreign,
            OpenRefusal::Newer { found } => Self::Newer { found },
            OpenRefusal::Damaged(cause) => Self::Damaged(Damage::new(cause)),
            OpenRefusal::Io(error) => Self::Io(error),
        }
    }
}
