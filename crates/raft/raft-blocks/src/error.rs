//! The error type of the `BlockNode` and `StateNode` methods.

use std::io;

use blockraft_blocks::CidStore;
use blockraft_raft::internal::command_too_large;
use blockraft_raft::{COMMAND_BYTES_MAX, Error};
use bytes::Bytes;
use cid::Cid;

use crate::adoption::outcome::PartialAdoption;
use crate::cid_command::{CidCommand, InvalidBlock};

/// Why a call of [`BlockNode`](crate::BlockNode) failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BlockError {
    /// The request failed. [`Error::kind`] says whether it may have taken effect.
    #[error(transparent)]
    Raft(#[from] Error),
    /// A block can't be verified against its CID.
    #[error("block {0}: {1}")]
    Invalid(Box<Cid>, InvalidBlock),
    /// No intact copy of a block could be read, the store or its listing failed, or an adoption
    /// [skipped some blocks](Self::partial_adoption).
    #[error(transparent)]
    Store(io::Error),
}

/// Unwraps a `Stopped` error, which a read returns inside an `io::Error` if its member stopped meanwhile. Every other
/// I/O error becomes `Store`.
impl From<io::Error> for BlockError {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) {
            Some(cause) if cause.kind() == blockraft_raft::ErrorKind::Stopped => Self::Raft(cause.clone()),
            _ => Self::Store(error),
        }
    }
}

impl BlockError {
    /// The details, if [`BlockNode::adopt`](crate::BlockNode::adopt) skipped some blocks but adopted all the others.
    #[must_use]
    pub fn partial_adoption(&self) -> Option<&PartialAdoption> {
        match self {
            Self::Store(error) => error.get_ref()?.downcast_ref(),
            Self::Raft(_) | Self::Invalid(..) => None,
        }
    }
}

pub(crate) fn verified_put<S: CidStore>((cid, bytes): (Cid, impl Into<Bytes>)) -> Result<CidCommand<S>, BlockError> {
    CidCommand::put(cid, within_limit(bytes.into())?).map_err(|why| BlockError::Invalid(cid.into(), why))
}

/// Refuses an oversized block before it is hashed.
pub(crate) fn within_limit(bytes: Bytes) -> Result<Bytes, Error> {
    if bytes.len() > COMMAND_BYTES_MAX { Err(command_too_large(bytes.len())) } else { Ok(bytes) }
}
