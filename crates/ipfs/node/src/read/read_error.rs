//! Errors of reads: none of them means that a block is absent.

use core::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;
use thiserror::Error;

/// Why a read failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// No quorum confirmed in time that the response would be up to date. Retry, on this or another node.
    #[error("no up-to-date response within {within:?}: {reason}")]
    NotConfirmed {
        /// How long the node tried to confirm the read.
        within: Duration,
        /// Why the last attempt failed.
        reason: &'static str,
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The block exists, but this node has no good copy yet, and couldn't get one in time. Ask again, or ask another
    /// node.
    #[error("block {multihash} exists, but no intact copy could be fetched in time")]
    NoCopy {
        /// The block.
        multihash: Multihash,
    },
    /// The block exists, but only in the cluster's bucket, which failed. Ask again, or ask another node.
    #[error("block {multihash} exists, but can't be read from the bucket: {what}")]
    Bucket {
        /// The block.
        multihash: Multihash,
        /// A description of the bucket's failure.
        what: String,
    },
    /// The node's storage failed.
    #[error("this node's storage failed: {what}")]
    Storage {
        /// A description of the storage failure.
        what: String,
    },
    /// The node is stopping or has stopped.
    #[error("this node is stopping")]
    Stopping,
}

impl ReadError {
    /// Whether the node gave up early because its disk is stalled. Only for the node's front ends.
    #[doc(hidden)]
    #[must_use]
    pub fn is_disk_stalled(&self) -> bool {
        matches!(self, Self::NotConfirmed { reason: DISK_STALLED, .. })
    }
}

pub(crate) const DISK_STALLED: &str = "this node's disk is stalled; use another node";
