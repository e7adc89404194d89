//! Requests about a cluster's bucket, and its status.

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

/// A request about the bucket. Each is answered with the [status](BucketStatus) after it, and may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BucketOperation {
    /// Only the status, after a read index.
    Status,
    /// Attach the bucket at this address, once every member has used it. Also cancels a detachment.
    Attach(String),
    /// Begin to bring all blocks back. Done when the phase is [`BucketPhase::None`].
    Detach,
    /// Ask for a checkpoint. Done when [`BucketStatus::checkpoint_done`] reaches the answer's `checkpoint_wanted`.
    Checkpoint,
    /// Ask for the removal of all bytes of deleted blocks. Done when [`BucketStatus::purge_done`] reaches the answer's
    /// `purge_wanted`.
    Purge,
    /// Allow the removal of objects from before a forced recovery.
    Adopt,
}

/// Whether a cluster uses a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BucketPhase {
    /// The cluster has no bucket.
    #[default]
    None,
    /// The members try a bucket.
    Probing,
    /// The bucket is in use.
    Attached,
    /// The members fetch all blocks back.
    Detaching,
}

/// The state of a cluster's bucket, and one node's use of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketStatus {
    /// Whether the bucket is in use.
    pub phase: BucketPhase,
    /// The cluster's folder, with bucket and prefix. After a detachment, the last folder; empty if there was none.
    pub folder: String,
    /// The members in force.
    pub members: Vec<BucketMember>,
    /// The blocks that are in no pack yet.
    pub backlog_blocks: u64,
    /// The bytes of those blocks.
    pub backlog_bytes: u64,
    /// The blocks in packs.
    pub cold_blocks: u64,
    /// The bytes of those blocks.
    pub cold_bytes: u64,
    /// The number of packs.
    pub packs: u64,
    /// The bytes of all packs, with deleted blocks.
    pub pack_bytes: u64,
    /// Packs that are missing or wrong, and still have blocks.
    pub damaged_packs: u64,
    /// The number of checkpoints.
    pub checkpoints: u64,
    /// The time of the newest checkpoint, in seconds since 1970.
    pub last_checkpoint: Option<u64>,
    /// Whether the cluster has changed since the newest checkpoint.
    pub has_changed: bool,
    /// The number of the last request for a checkpoint. Later requests have greater numbers.
    pub checkpoint_wanted: u64,
    /// The requests up to this number have their checkpoint.
    pub checkpoint_done: u64,
    /// The number of the last request for a purge.
    pub purge_wanted: u64,
    /// The purges up to this number are done.
    pub purge_done: u64,
    /// Whether objects from before a forced recovery stay until they are [adopted](BucketOperation::Adopt).
    pub awaits_adoption: bool,
    /// The node's bound for local blocks.
    pub local_bytes_max: Option<u64>,
    /// About the bytes of the node's local blocks; only known with a bound.
    pub local_bytes: Option<u64>,
    /// The node's counters since its start.
    pub traffic: BucketTraffic,
}

/// A member's view of the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketMember {
    /// The member.
    pub node: NodeId,
    /// Whether the member has used the bucket; during a detachment, whether the member has all blocks.
    pub is_ready: bool,
    /// The member's present failure.
    pub trouble: Option<String>,
}

/// A node's counters since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketTraffic {
    /// Blocks that callers asked for, local or not.
    pub reads: u64,
    /// Blocks that had no local copy, and were read from a pack.
    pub cold_reads: u64,
    /// Cold reads that needed no request of their own.
    pub cache_hits: u64,
    /// Cold reads that failed.
    pub failed_reads: u64,
    /// The bytes of evicted copies.
    pub evicted_bytes: u64,
    /// Requests that read an object.
    pub gets: u64,
    /// Requests that write an object.
    pub puts: u64,
    /// Listings, each of one or more requests.
    pub lists: u64,
    /// Requests that delete an object.
    pub deletes: u64,
    /// Requests that failed, except for missing objects.
    pub failures: u64,
    /// The bytes that were read.
    pub read_bytes: u64,
    /// The bytes that were written.
    pub written_bytes: u64,
}

impl BucketMember {
    /// The view of `node`.
    #[must_use]
    pub const fn new(node: NodeId, is_ready: bool, trouble: Option<String>) -> Self {
        Self { node, is_ready, trouble }
    }
}
