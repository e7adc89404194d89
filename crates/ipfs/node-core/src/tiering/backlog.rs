//! Decides whether a put should wait for the uploads. The decision depends only on the catalog, so followers reach the
//! same result as the leader.

use blockraft_catalog::tiering::{BucketTier, TierPhase};
use blockraft_types::NodeId;

use crate::tiering::policy::{TieringPolicy, disk_bytes_for};

/// Whether the blocks queued for upload take more than 3/8 of the local capacity, and `leader` is uploading them.
///
/// Upload speed isn't checked: the object store aborts a request that makes no progress, and the leader then reports a
/// failure.
#[must_use]
pub fn is_draining(policy: &TieringPolicy, tier: &BucketTier, leader: NodeId) -> bool {
    let queued = tier.queued.bytes.saturating_add(tier.queued.blocks.saturating_mul(disk_bytes_for(0)));
    let failure = tier.report_of(leader).and_then(|report| report.trouble.as_ref());
    (tier.phase == TierPhase::Attached && !tier.is_moving())
        && policy.eighths(3).is_some_and(|bytes| bytes < queued)
        && failure.is_none_or(|failure| SIDE_TASKS.iter().any(|task| failure.as_str().starts_with(task)))
}

/// The name of the task that uploads the queued blocks.
pub(crate) const PACKING: &str = "packing";

/// The prefixes of the failure messages of those background tasks whose failure stops neither uploads nor evictions.
const SIDE_TASKS: [&str; 6] =
    ["purging:", "removing restore points:", "scrubbing:", "storing a checkpoint:", "sweeping:", "tidying packs:"];
