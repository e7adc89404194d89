//! The record of a cluster's bucket.

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;
use serde::{Deserialize, Deserializer, Serialize};

use crate::pins::label::Label;
use crate::tiering::command_position::CommandPosition;
use crate::tiering::history::RestorePointHistory;
use crate::tiering::pack::{BlockTotals, ClusterHistoryEpoch, PackRecord};
use crate::tiering::prefix_claim::BucketPrefixClaim;

/// The bucket of a cluster, with its totals and checkpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketTier {
    /// A random id that is chosen each time a bucket is attached, and is part of the name of the cluster's S3 prefix.
    pub id: u64,
    /// The bucket and the prefix, as the operator wrote them.
    pub address: Label,
    /// Whether the bucket is in use.
    pub phase: TierPhase,
    /// The position of the command that last asked the members to report on the bucket. Reports for any other position
    /// are refused.
    pub since: CommandPosition,
    /// Each member's latest report on the bucket, oldest first.
    pub reports: Vec<Report>,
    /// The progress of queueing the blocks that were stored before the bucket was attached.
    pub backfill: BackfillProgress,
    /// The cluster's current epoch, in which new packs and checkpoints are written.
    pub epoch: ClusterHistoryEpoch,
    /// Earlier epochs whose objects may still be in use by another branch of the cluster's history. Each ended in a
    /// forced recovery or a takeover.
    pub former: Vec<ClusterHistoryEpoch>,
    /// Earlier epochs that an operator has declared finished, so that this cluster now owns their objects.
    pub adopted: Vec<ClusterHistoryEpoch>,
    /// Whether the pack records have yet to be compared with the bucket's contents, after a forced recovery or a move.
    pub is_in_doubt: bool,
    /// The number and total size of the blocks that are waiting to be packed.
    pub queued: BlockTotals,
    /// The number and total size of the blocks in packs.
    pub packed: BlockTotals,
    /// The number of packs.
    pub packs: u64,
    /// The total size of the packs, in bytes.
    pub pack_bytes: u64,
    /// The number of packs that [need healing](PackRecord::needs_healing).
    pub damaged_packs: u64,
    /// The checkpoints, oldest first.
    pub checkpoints: Vec<Checkpoint>,
    /// The timestamp of the most recently begun checkpoint or restore point, in seconds since 1970.
    pub checkpoint_time: u64,
    /// The position of the last command that requested a checkpoint.
    pub checkpoint_wanted: CommandPosition,
    /// The position of the last command whose changes call for a new checkpoint.
    pub changed: CommandPosition,
    /// The position of the last command that requested a purge of deleted data.
    pub purge_wanted: CommandPosition,
    /// The position of the last purge request that has been completed.
    pub purged: CommandPosition,
    /// The state of the restore points. Present only from cluster version [`Upkeep`](crate::ClusterVersion::Upkeep) on.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "trailing", default)]
    pub history: Option<RestorePointHistory>,
    /// The S3 prefix after a takeover or a move. It can be set only if `history` is, because the fields are decoded by
    /// position.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "trailing", default)]
    pub tenure: Option<BucketPrefixClaim>,
}

/// Whether a bucket is in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierPhase {
    /// The members are testing their access to the bucket.
    #[default]
    Probing,
    /// Blocks are packed, and may be evicted.
    Attached,
    /// The members are downloading all blocks from the bucket, so that the cluster can stop using it.
    Detaching,
    /// The bucket isn't used.
    Detached,
}

/// A member's report on its access to the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Report {
    /// The member.
    pub node: NodeId,
    /// Whether the member has accessed the bucket successfully. While the bucket is being detached, whether the member
    /// has a local copy of every block.
    pub is_ready: bool,
    /// A description of the member's current problem with the bucket, if any.
    pub trouble: Option<Label>,
}

/// The progress of queueing the blocks that were stored before the bucket was attached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BackfillProgress {
    /// No existing block has been queued for packing yet.
    #[default]
    Start,
    /// The existing blocks up to and including this multihash have been queued for packing.
    Through(Multihash),
    /// All existing blocks have been queued for packing.
    Done,
}

/// A copy of the catalog in the bucket, which keeps the packs that it needs from being deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checkpoint {
    /// The position of the command that began the checkpoint, which is also the checkpoint's id.
    pub begun: CommandPosition,
    /// The highest id of a pack that may contain a block of the checkpoint.
    pub through: CommandPosition,
    /// The checkpoint's time in seconds since 1970; greater than that of any earlier checkpoint.
    pub time: u64,
    /// The epoch of the cluster's history in which the checkpoint was begun.
    pub epoch: ClusterHistoryEpoch,
    /// The checkpoint's lifecycle state.
    pub state: CheckpointState,
}

/// The lifecycle of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointState {
    /// The checkpoint's blocks and its copy of the catalog are being uploaded.
    Open,
    /// Everything except the checkpoint's manifest is stored, so the manifest may be written.
    Complete,
    /// The checkpoint's manifest is stored in the bucket.
    Published,
    /// The checkpoint is marked for deletion: its manifest and its copy of the catalog may be removed.
    Dropped,
}

impl BucketTier {
    /// Whether the bucket is attached or being detached, so that blocks have locations in tiered storage.
    #[must_use]
    pub const fn is_in_use(&self) -> bool {
        matches!(self.phase, TierPhase::Attached | TierPhase::Detaching)
    }

    /// Whether the cluster may delete the S3 objects of `epoch`: true for its current epoch, and for those that it has
    /// adopted.
    #[must_use]
    pub fn owns(&self, epoch: ClusterHistoryEpoch) -> bool {
        epoch == self.epoch || self.adopted.contains(&epoch)
    }

    /// Whether members may rely on the pack and evict their local copies: it has no known damage, and no other branch
    /// of the cluster's history may delete it.
    #[must_use]
    pub fn trusts(&self, pack: &PackRecord) -> bool {
        self.phase == TierPhase::Attached && !self.is_in_doubt && !pack.is_damaged && self.owns(pack.epoch)
    }

    /// Whether the pack was inherited when this cluster took over another cluster's S3 prefix, and hasn't been adopted
    /// yet. Background tasks don't copy such a pack unless it is damaged.
    #[must_use]
    pub fn borrows(&self, pack: &PackRecord) -> bool {
        self.holder().is_some() && !self.owns(pack.epoch)
    }

    /// The name of the marker object that identifies this cluster as the user of its S3 prefix. Set only after a
    /// takeover.
    #[must_use]
    pub fn holder(&self) -> Option<&Label> {
        self.tenure.as_ref()?.holder.as_ref()
    }

    /// Whether the cluster is moving to a copy of its S3 prefix, during which packs and checkpoints are frozen.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.tenure.as_ref().is_some_and(|tenure| tenure.destination.is_some())
    }

    /// While the S3 prefix is being moved, returns this record with the destination's id and address; otherwise `None`.
    #[must_use]
    pub fn moved(&self) -> Option<Self> {
        let mut tenure = self.tenure.clone()?;
        let (id, address) = tenure.destination.take()?;
        Some(Self { id, address, tenure: Some(tenure), ..self.clone() })
    }

    /// The report of a member.
    #[must_use]
    pub fn report_of(&self, node: NodeId) -> Option<&Report> {
        self.reports.iter().find(|report| report.node == node)
    }

    /// Whether the member [is ready](Report::is_ready).
    #[must_use]
    pub fn is_ready(&self, node: NodeId) -> bool {
        self.report_of(node).is_some_and(|report| report.is_ready)
    }

    /// The checkpoints with a manifest, oldest first.
    pub fn published(&self) -> impl DoubleEndedIterator<Item = &Checkpoint> {
        self.checkpoints.iter().filter(|checkpoint| checkpoint.state == CheckpointState::Published)
    }

    /// Whether a checkpoint may still need `pack`, which must contain no current blocks. No checkpoint needs a pack
    /// that was never verified.
    #[must_use]
    pub fn holds(&self, pack: &PackRecord) -> bool {
        let may_need = |checkpoint: &Checkpoint| pack.id <= checkpoint.through && checkpoint.begun < pack.changed;
        pack.is_verified && self.checkpoints.iter().any(may_need)
    }

    /// The position of the last command that is included in the newest published checkpoint or restore point.
    #[must_use]
    pub fn saved(&self) -> CommandPosition {
        let checkpoint = self.published().next_back().map(|checkpoint| checkpoint.begun);
        checkpoint.max(self.history.map(|history| history.newest.stamp)).unwrap_or_default()
    }

    /// Whether a pending purge requires this pack to be removed, because it contains data that was deleted before the
    /// purge was requested.
    #[must_use]
    pub fn purges(&self, pack: &PackRecord) -> bool {
        self.purged < self.purge_wanted && pack.dead_since.is_some_and(|since| since < self.purge_wanted)
    }
}

/// Deserializes an optional trailing field, returning `None` for a record that ends before the field.
#[expect(clippy::unnecessary_wraps, reason = "serde asks for this signature")]
fn trailing<'de, D: Deserializer<'de>, T: Deserialize<'de>>(record: D) -> Result<Option<T>, D::Error> {
    Ok(Option::deserialize(record).unwrap_or_default())
}

/// The maximum number of member reports kept. The oldest is dropped first, and a member sends its report again if it is
/// missing.
pub(crate) const REPORTS_MAX: usize = 64;

/// The maximum number of checkpoints in any state.
pub(crate) const CHECKPOINTS_MAX: usize = 128;
