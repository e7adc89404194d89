//! Why work on a bucket failed.

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::RowError;
use blockraft_objects::ObjectError;
use thiserror::Error;

/// Why work on a bucket failed. No failure loses a block, and all work may be repeated.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ColdError {
    /// A request to the bucket failed.
    #[error(transparent)]
    Bucket(#[from] ObjectError),
    /// The bucket answers, but isn't the cluster's.
    #[error(
        "the bucket lacks {key}: check that all members reach the same server, or have the folder mounted. If only \
         this object was deleted, `blockraft bucket attach` replaces it"
    )]
    Unmarked {
        /// The key of the marker.
        key: String,
    },
    /// A pack is missing or wrong.
    #[error("{key} is missing or damaged in the bucket: restore the object, or put its blocks again")]
    Damaged {
        /// The key of the pack.
        key: String,
    },
    /// A new object was read back with other bytes.
    #[error("{key} differs from what was just written: check the disks of the bucket's server")]
    NotStored {
        /// The key of the object.
        key: String,
    },
    /// Neither a member nor the bucket has a good copy.
    #[error("block {} has no good copy: put it again, or delete it", Cid::v1(Codec::RAW, *name))]
    NoCopy {
        /// The block.
        name: Multihash,
    },
    /// The disk or the bound on local bytes has no room for a block.
    #[error("no room for the blocks of the bucket: free disk space, or raise `local_bytes`")]
    NoRoom,
    /// The state of the cluster has changed since the work began.
    #[error("the state of the bucket changed meanwhile")]
    Outdated,
    /// The log took no command, or confirmed no read.
    #[error("{0}")]
    Cluster(String),
    /// The member's own catalog or block store failed.
    #[error("{0}")]
    Local(String),
}

impl From<RowError> for ColdError {
    fn from(error: RowError) -> Self {
        Self::Local(error.to_string())
    }
}
