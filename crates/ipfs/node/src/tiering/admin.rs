//! The errors of an operator's requests about the bucket.

use blockraft_input::shell::ShellCommand;
use blockraft_types::NodeId;
use thiserror::Error;

/// Why a request about the bucket failed. Every request may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BucketError {
    /// The request needs an attached bucket.
    #[error("the cluster has no bucket, or is detaching it: run `blockraft bucket attach`")]
    NotAttached,
    /// Another bucket is already attached, and a cluster can have only one.
    #[error("the cluster uses {address}: detach that bucket first, or see `blockraft bucket move --help`")]
    OtherBucket {
        /// The address of the bucket that is already attached.
        address: String,
    },
    /// The address is longer than 255 bytes.
    #[error("the address of a bucket may have at most 255 bytes: choose a shorter prefix")]
    LongAddress,
    /// The bucket wasn't attached, because a member can't use it.
    #[error("node {node} can't use the bucket: {failure}")]
    Unusable {
        /// The member that can't use the bucket.
        node: NodeId,
        /// Why the member can't use the bucket.
        failure: String,
    },
    /// The bucket wasn't attached, because a member is down or lagging.
    #[error("node {node} hasn't checked its access to the bucket: every member must be up and connected")]
    Silent {
        /// The member that is down or lagging.
        node: NodeId,
    },
    /// Detaching the bucket would exceed a member's local capacity.
    #[error("node {node} lacks the space for all {bytes} bytes of blocks: remove or raise `local_bytes` on every node")]
    NoSpace {
        /// The member whose local capacity is too small.
        node: NodeId,
        /// The total size of all blocks, in bytes.
        bytes: u64,
    },
    /// A purge would have to remove objects from before a forced recovery or a takeover, which must be adopted first.
    #[error("the bucket has objects from before a forced recovery or a takeover: run `blockraft bucket adopt` first")]
    AwaitsAdoption,
    /// Another request changed the cluster's bucket state while this request was running.
    #[error("another request changed the bucket meanwhile: look at `blockraft bucket status`")]
    Outdated,
    /// No quorum responded. The request may have taken effect.
    #[error("{what}")]
    Unavailable {
        /// A description of the failure.
        what: String,
    },
    /// A move to another bucket is in progress.
    #[error(
        "a move is under way, and uploads pause: repeat `blockraft bucket move` once all members are up and have checked \
         the copy, or cancel it with `{}`",
        ShellCommand::new("blockraft bucket attach").operand(address)
    )]
    Moving {
        /// The address of the bucket that is currently in use.
        address: String,
    },
    /// Adopting the bucket would delete a checkpoint or restore point that contains writes that this cluster never had.
    #[error(
        "nothing was changed, because the old cluster saved a later state, which an adoption removes. First copy what you \
         need with `{}` and --root CID or --data NEW. Then add --discard-later-state",
        ShellCommand::new("blockraft backup restore").operand(prefix).option("--id", id)
    )]
    LaterState {
        /// The cluster's prefix in the bucket.
        prefix: String,
        /// The id of the newest checkpoint or restore point that would be deleted.
        id: String,
    },
    /// The bucket to move to can't be read, or lacks the marker object that identifies this cluster.
    #[error(
        "nothing was changed, because {address} has no usable copy ({failure}): check the address, and copy the cluster's \
         prefix there. If the members can't reach that server yet, add --pause-first"
    )]
    NoCopy {
        /// The address of the bucket to move to.
        address: String,
        /// Why the destination has no usable copy of the cluster's prefix.
        failure: String,
    },
    /// The bucket wasn't adopted, because a member of the old cluster is still running.
    #[error(
        "nothing was changed, because members of the old cluster are running, and would lose blocks. If this is a \
         rehearsal, stop it. Otherwise stop them permanently, and try again"
    )]
    OldClusterRuns,
}
