//! Why a call failed, or the state refused a change.

use core::error::Error as StdError;

use blockraft_raft::{Error, ErrorKind};
use blockraft_raft_blocks::BlockError;
use serde::{Deserialize, Serialize};
use tokio::task::JoinError;

use crate::options::{ByteRange, METADATA_BYTES_MAX, NAME_BYTES_MAX};

/// Why a call of [`Blobs`](crate::Blobs) failed. It has changed no name, unless its [outcome is unknown](Self::is_outcome_unknown).
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BlobError {
    /// No blob has the name.
    #[error("there is no blob {name:?}")]
    NotFound {
        /// The name.
        name: String,
    },
    /// The condition `IfAbsent` doesn't hold.
    #[error("the blob {name:?} already exists")]
    AlreadyExists {
        /// The name.
        name: String,
    },
    /// The condition `IfVersion` doesn't hold.
    #[error("the blob {name:?} is absent or has another version")]
    VersionMismatch {
        /// The name.
        name: String,
    },
    /// A name is empty or too long.
    #[error("a blob name must have 1 to {NAME_BYTES_MAX} bytes, not {bytes}")]
    InvalidName {
        /// The length of the name.
        bytes: usize,
    },
    /// A range starts outside the blob, or ends before its start.
    #[error("the range {range:?} must start within the blob's {size} bytes, and not after its own end")]
    InvalidRange {
        /// The requested range.
        range: ByteRange,
        /// The size of the blob.
        size: u64,
    },
    /// The metadata is too large.
    #[error("a blob's metadata may have {METADATA_BYTES_MAX} bytes, not {bytes}")]
    MetadataTooLarge {
        /// The total length of its keys and values.
        bytes: usize,
    },
    /// The bytes of an upload or a download were freed, because it had no [lease](crate#leases) any more.
    #[error("the transfer has expired, and its bytes were freed: start it again")]
    Expired,
    /// A [write](crate::BlobWriter::write) has failed, was dropped, or is still running.
    #[error("a part of the upload is missing: start it again, and await every write before finishing it")]
    Incomplete,
    /// The replicated state contradicts itself, or has a record that this program can't read.
    #[error("{}", BlobRefusal::Damaged)]
    Damaged,
    /// The caller's stream failed.
    #[error("the body of the upload failed")]
    Body(#[source] Box<dyn StdError + Send + Sync>),
    /// The request failed, or no member has an intact copy of a chunk.
    #[error(transparent)]
    Block(#[from] BlockError),
}

impl BlobError {
    /// Whether the call may have taken effect, or may still do so, once.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        self.raft_kind() == Some(ErrorKind::Unknown)
    }

    pub(crate) fn raft_kind(&self) -> Option<ErrorKind> {
        if let Self::Block(BlockError::Raft(error)) = self { Some(error.kind()) } else { None }
    }
}

impl From<Error> for BlobError {
    fn from(error: Error) -> Self {
        Self::Block(error.into())
    }
}

/// The result of a transfer's task, which has none if its runtime is shutting down.
pub(crate) fn joined<T>(result: Result<Result<T, BlobError>, JoinError>) -> Result<T, BlobError> {
    result.map_err(|error| ErrorKind::Stopped.saying(format_args!("the transfer has stopped: {error}")))?
}

/// Why a method of [`BlobTransaction`](crate::BlobTransaction) has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum BlobRefusal {
    /// The blob to delete, copy or rename doesn't exist.
    #[error("there is no such blob")]
    NotFound,
    /// The condition `IfAbsent` doesn't hold.
    #[error("the blob already exists")]
    AlreadyExists,
    /// The condition `IfVersion` doesn't hold.
    #[error("the blob is absent or has another version")]
    VersionMismatch,
    /// A name is empty or too long.
    #[error("a blob name must have 1 to {NAME_BYTES_MAX} bytes")]
    InvalidName,
    /// The upload was dropped or has expired, or belongs to another group.
    #[error("the upload has expired: upload it again, and keep the `Upload` until the command has returned")]
    Expired,
    /// The chunks that came with a command, or the pages of an upload, don't add up to its size.
    #[error("chunks are missing: pass all attached blocks to `BlobCommand::apply`")]
    Incomplete,
    /// The replicated state contradicts itself, or has a record that this program can't read.
    #[error(
        "the blob records are damaged, or from a later release: upgrade this member, and check that your own logic leaves \
         their keys and chunks alone"
    )]
    Damaged,
}

impl BlobRefusal {
    /// The error of a call whose refusal is about the blob `name`.
    pub(crate) fn about(self, name: &str) -> BlobError {
        let name = name.to_owned();
        match self {
            Self::NotFound => BlobError::NotFound { name },
            Self::AlreadyExists => BlobError::AlreadyExists { name },
            Self::VersionMismatch => BlobError::VersionMismatch { name },
            Self::InvalidName => BlobError::InvalidName { bytes: name.len() },
            Self::Expired => BlobError::Expired,
            Self::Incomplete => ErrorKind::Invalid.saying(self).into(),
            Self::Damaged => BlobError::Damaged,
        }
    }
}
