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
    /// A random id for this attachment of the bucket, which is part of the name of its prefix.
    pub id: u64,
    /// The bucket and the prefix, as the operator wrote them.
    pub address: Label,
    /// Whether the bucket is in use.
    pub phase: TierPhase,
    /// The command that the reports respond to.
    pub since: CommandPosition,
    /// The members' responses, oldest first.
    pub reports: Vec<Report>,
    /// The progress of queueing the blocks that were stored before the bucket was attached.
    pub backfill: BackfillProgress,
    /// The present epoch.
    pub epoch: ClusterHistoryEpoch,
    /// Earlier epochs, whose objects another history may still use. Each ended in a forced recovery or a takeover.
    pub former: Vec<ClusterHistoryEpoch>,
    /// Earlier epochs that an operator declared ended.
    pub adopted: Vec<ClusterHistoryEpoch>,
    /// Whether the packs have yet to be compared with the bucket, after a forced recovery.
    pub is_in_doubt: bool,
    /// The blocks that wait for a pack.
    pub queued: BlockTotals,
    /// The blocks in packs.
    pub packed: BlockTotals,
    /// The number of packs.
    pub packs: u64,
    /// The total length of the packs.
    pub pack_bytes: u64,
    /// The number of packs that [need healing](PackRecord::needs_healing).
    pub damaged_packs: u64,
    /// The checkpoints, oldest first.
    pub checkpoints: Vec<Checkpoint>,
    /// The time of the last checkpoint or restore point that was begun.
    pub checkpoint_time: u64,
    /// The last request for a checkpoint.
    pub checkpoint_wanted: CommandPosition,
    /// The last command that outdated the checkpoints.
    pub changed: CommandPosition,
    /// The last request for a purge.
    pub purge_wanted: CommandPosition,
    /// The last request for a purge that is done.
    pub purged: CommandPosition,
    /// The restore points, from [`Upkeep`](crate::ClusterVersion::Upkeep) on.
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
    /// The members fetch all blocks back.
    Detaching,
    /// The bucket isn't used.
    Detached,
}

/// A member's report on its access to the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Report {
    /// The member.
    pub node: NodeId,
    /// Whether the member has used the bucket; while the bucket is being detached, whether the member has all blocks.
    pub is_ready: bool,
    /// The member's present failure.
    pub trouble: Option<Label>,
}

/// The progress of queueing the blocks that were stored before the bucket was attached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BackfillProgress {
    /// None of them.
    #[default]
    Start,
    /// The blocks up to this multihash.
    Through(Multihash),
    /// All of them.
    Done,
}

/// A copy of the catalog in the bucket, which keeps the packs that it needs from being deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checkpoint {
    /// The command that began the checkpoint.
    pub begun: CommandPosition,
    /// No later pack holds a block of the checkpoint.
    pub through: CommandPosition,
    /// Seconds since 1970; greater than in any earlier checkpoint.
    pub time: u64,
    /// The epoch of the checkpoint.
    pub epoch: ClusterHistoryEpoch,
    /// The checkpoint's lifecycle state.
    pub state: CheckpointState,
}

/// The lifecycle of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointState {
    /// Blocks and catalog are being stored.
    Open,
    /// The manifest may be written.
    Complete,
    /// The manifest is stored.
    Published,
    /// The manifest and the catalog may be removed.
    Dropped,
}

impl BucketTier {
    /// Whether blocks have locations in tiered storage.
    #[must_use]
    pub const fn is_in_use(&self) -> bool {
        matches!(self.phase, TierPhase::Attached | TierPhase::Detaching)
    }

    /// Whether the cluster may remove objects of `epoch`.
    #[must_use]
    pub fn owns(&self, epoch: ClusterHistoryEpoch) -> bool {
        epoch == self.epoch || self.adopted.contains(&epoch)
    }

    /// Whether the pack may replace local copies: it has no known damage, and no other history may remove it.
    #[must_use]
    pub fn trusts(&self, pack: &PackRecord) -> bool {
        self.phase == TierPhase::Attached && !self.is_in_doubt && !pack.is_damaged && self.owns(pack.epoch)
    }

    /// Whether the pack came with a takeover, and awaits its adoption. No background task copies such a pack while it
    /// is intact.
    #[must_use]
    pub fn borrows(&self, pack: &PackRecord) -> bool {
        self.holder().is_some() && !self.owns(pack.epoch)
    }

    /// The name of the cluster's marker, if the prefix was taken over.
    #[must_use]
    pub fn holder(&self) -> Option<&Label> {
        self.tenure.as_ref()?.holder.as_ref()
    }

    /// Whether packs and checkpoints are frozen for a move.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.tenure.as_ref().is_some_and(|tenure| tenure.destination.is_some())
    }

    /// During a move: the record with the id and the address of the copy.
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

    /// Whether a checkpoint may need a pack that has no live block. No checkpoint needs a pack that was never read back.
    #[must_use]
    pub fn holds(&self, pack: &PackRecord) -> bool {
        let may_need = |checkpoint: &Checkpoint| pack.id <= checkpoint.through && checkpoint.begun < pack.changed;
        pack.is_verified && self.checkpoints.iter().any(may_need)
    }

    /// The last command that a checkpoint or a restore point in the bucket includes.
    #[must_use]
    pub fn saved(&self) -> CommandPosition {
        let checkpoint = self.published().next_back().map(|checkpoint| checkpoint.begun);
        checkpoint.max(self.history.map(|history| history.newest.stamp)).unwrap_or_default()
    }

    /// Whether a purge waits for the removal of the pack.
    #[must_use]
    pub fn purges(&self, pack: &PackRecord) -> bool {
        self.purged < self.purge_wanted && pack.dead_since.is_some_and(|since| since < self.purge_wanted)
    }
}

/// Reads a field of a record that may end before the field.
#[expect(clippy::unnecessary_wraps, reason = "serde asks for this signature")]
fn trailing<'de, D: Deserializer<'de>, T: Deserialize<'de>>(record: D) -> Result<Option<T>, D::Error> {
    Ok(Option::deserialize(record).unwrap_or_default())
}

/// The maximum number of reports. The oldest report is dropped first, and a member repeats a report that is missing.
pub(crate) const REPORTS_MAX: usize = 64;

/// The maximum number of checkpoints in any state.
pub(crate) const CHECKPOINTS_MAX: usize = 128;
