//! Why work on a bucket failed.

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::ReadRowError;
use blockraft_objects::{ErrorKind, ObjectError};
use thiserror::Error;

/// Why work on a bucket failed. No failure loses a block, and all work may be repeated.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum TieringError {
    /// A request to the bucket failed.
    #[error(transparent)]
    Bucket(#[from] ObjectError),
    /// The bucket responds, but lacks the marker object that identifies the cluster's prefix.
    #[error(
        "the bucket lacks {key}: check that all members reach the same server, or have the directory mounted. If only \
         this object was deleted, `blockraft bucket attach` replaces it"
    )]
    Unmarked {
        /// The key of the marker object, which marks the S3 prefix as this cluster's.
        key: String,
    },
    /// A pack is missing from the bucket, or corrupt.
    #[error("{key} is missing or damaged in the bucket: restore the object, or put its blocks again")]
    Damaged {
        /// The key of the pack.
        key: String,
    },
    /// Reading back a newly written object returned different bytes.
    #[error("{key} differs from what was just written: check the disks of the bucket's server")]
    NotStored {
        /// The key of the object.
        key: String,
    },
    /// Neither a member nor the bucket has an intact copy of a block.
    #[error("block {} has no good copy: put it again, or delete it", Cid::v1(Codec::RAW, *name))]
    NoCopy {
        /// The block's multihash.
        name: Multihash,
    },
    /// A block doesn't fit on the disk, or within the limit on local bytes.
    #[error("not enough space for the bucket's blocks: free disk space, or raise `local_bytes`")]
    NoSpace,
    /// The cluster's state has changed since the task's round began, so the round's work is out of date.
    #[error("the state of the bucket changed meanwhile")]
    Outdated,
    /// The cluster didn't commit a command, or didn't confirm a read.
    #[error("{0}")]
    Cluster(String),
    /// The member's own catalog or block store failed.
    #[error("{0}")]
    Local(String),
    /// Another cluster has marked the prefix as its own.
    #[error(
        "another cluster has taken over the prefix: stop one cluster permanently. Its marker is {key}. To keep this one, \
         see `blockraft backup undo-takeover --help`"
    )]
    TakenOver {
        /// The key of the other cluster's marker.
        key: String,
    },
    /// A takeover of a prefix was aborted, because a running cluster or another takeover uses the prefix.
    #[error("a running cluster or another takeover uses {prefix}: stop all its members, or restore without a takeover")]
    InUse {
        /// The name of the prefix.
        prefix: String,
    },
    /// The copy of the prefix in the destination of a bucket move is incomplete or outdated.
    #[error("the copy lacks {key}, or that object is incomplete")]
    NotCopied {
        /// The key of the first missing or incomplete object.
        key: String,
    },
    /// The prefix has a checkpoint or restore point that is newer than any in this cluster's log: the members were
    /// started from old copies of their disks.
    #[error(
        "the bucket has a newer state than this cluster: stop it, keep its disks, and run \
         `blockraft backup restore --take-over`. To lose those writes instead, delete {id} and later in manifests/ and \
         points/"
    )]
    NewerHistory {
        /// The id of the first checkpoint or restore point that is newer than the cluster's state.
        id: String,
    },
    /// A second cluster uses the prefix too, and neither has replaced the other.
    #[error(
        "a second cluster uses the prefix since a forced recovery or takeover, so nothing is deleted there. Stop one \
         permanently. Only to give up the other and its writes, delete {key}"
    )]
    Shared {
        /// The key of the other cluster's marker, or the key patterns of its checkpoints and restore points.
        key: String,
    },
    /// Another cluster, created from this one by a forced recovery, has claimed the prefix with `bucket adopt`.
    #[error(
        "the bucket has a newer state than this cluster, from a forced recovery. To keep this cluster, stop the other \
         permanently, delete {keys}, then run `blockraft scrub`"
    )]
    Adopted {
        /// The key of the other cluster's adoption notice, and the key patterns of its checkpoints and restore points.
        keys: String,
    },
}

/// Defers the errors of requests that the bucket refused until the end of a round, so that one locked object doesn't
/// stop the work on others.
#[derive(Debug, Default)]
pub(crate) struct DeferredErrors {
    first: Option<TieringError>,
    count: usize,
}

impl DeferredErrors {
    /// Runs `work`, unless so many requests were refused that the access key is the likely cause.
    pub(crate) async fn attempt<T>(
        &mut self,
        work: impl Future<Output = Result<T, TieringError>>,
    ) -> Result<(), TieringError> {
        if self.count >= REFUSALS_MAX {
            return Ok(());
        }
        match work.await {
            Err(error) if is_refusal(&error) => {
                self.first.get_or_insert(error);
                self.count += 1;
                Ok(())
            }
            done => done.map(drop),
        }
    }

    /// Returns the first deferred error, if there is one.
    pub(crate) fn end(self) -> Result<(), TieringError> {
        self.first.map_or(Ok(()), Err)
    }
}

fn is_refusal(error: &TieringError) -> bool {
    matches!(error, TieringError::Shared { .. })
        || matches!(error, TieringError::Bucket(it) if it.kind() == ErrorKind::Refused)
}

impl From<ReadRowError> for TieringError {
    fn from(error: ReadRowError) -> Self {
        Self::Local(error.to_string())
    }
}

const REFUSALS_MAX: usize = 16;
