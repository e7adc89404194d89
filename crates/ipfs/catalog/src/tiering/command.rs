//! The commands for tiered storage.

use blockraft_blocks::Multihash;
use serde::{Deserialize, Serialize};

use crate::commands::names::{NAMES_MAX, Names, TooManyNames};
use crate::pins::label::Label;
use crate::tiering::command_position::CommandPosition;
use crate::tiering::history::RestorePointHistoryChange;
use crate::tiering::pack::{BlockTotals, ClusterHistoryEpoch};
use crate::tiering::tier::{BackfillProgress, Report};

/// A tiered storage command, available from batch version 6. Repeating it is harmless.
///
/// The outcome is [`ColdDone`](crate::DagOutcome::ColdDone) or [`ColdRefused`](crate::DagOutcome::ColdRefused).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TieringCommand {
    /// The [attachment id](crate::tiering::BucketTier::id) of the bucket that the command is for. The command is
    /// refused if the cluster's bucket has a different id.
    pub tier: u64,
    /// The change to make to the state of tiered storage.
    pub change: TieringChange,
}

/// A change to the catalog's tiered storage records. The order of the variants is part of the format: new variants come
/// last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TieringChange {
    /// Propose the bucket at this address, which asks the members to test their access to it. Refused if a bucket is
    /// already in use.
    Propose(Label),
    /// Record a member's report on the bucket, in response to the proposal, detachment or move that began at position
    /// `.0`.
    Report(CommandPosition, Report),
    /// Start using the bucket proposed at position `.0`, or cancel the detachment or move that began there.
    Attach(CommandPosition),
    /// Start detaching the bucket, which asks the members to download all blocks from it.
    BeginDetach,
    /// Drop the bucket's pack and location records, which withdraws the proposal or completes the detachment that began
    /// at position `.0`.
    Detach(CommandPosition),
    /// Queue blocks for packing that were stored before the bucket was attached, and record the progress of that
    /// backfill.
    Enqueue(Names, BackfillProgress),
    /// Create the record of a new pack before uploading it. The position of this command is the pack's id.
    Reserve {
        /// A random number chosen by the uploader, which is part of the pack's object key.
        nonce: u32,
        /// The size of the pack's object in bytes.
        length: u32,
        /// The number and total size of the blocks in the pack.
        written: BlockTotals,
        /// The log position at which the uploader saw the blocks in the catalog. The command is rejected if a purge was
        /// requested since.
        seen: CommandPosition,
        /// The pack's creation time, in seconds since 1970.
        time: u64,
    },
    /// Record that these blocks are stored in the open pack `.0`, which has been verified by reading it back. Blocks
    /// that were deleted meanwhile are skipped.
    Locate(CommandPosition, BlockOffsets),
    /// Seal a pack, so that no more blocks can be assigned to it.
    Seal(CommandPosition),
    /// Record that a pack's object is missing or corrupt.
    MarkDamaged(CommandPosition),
    /// Record that the pack `.0` was verified by reading it in full at the time `.1`, in seconds since 1970.
    MarkChecked(CommandPosition, u64),
    /// Mark the sealed pack `.0` for deletion as of the time `.1`. Refused if a block or a checkpoint still needs the
    /// pack.
    Condemn(CommandPosition, u64),
    /// Drop the record of a pack that is marked for deletion.
    Forget(CommandPosition),
    /// Request a checkpoint (a copy of the catalog in the bucket) of the current state or a later one.
    WantCheckpoint,
    /// Begin a checkpoint with this timestamp. While it is open, no pack that it may need can be removed. The position
    /// of this command is the checkpoint's id.
    BeginCheckpoint(u64),
    /// Record that the checkpoint with the id `.0` is stored in the bucket except for its manifest. `.1` is the highest
    /// id of a pack that may contain one of its blocks.
    CompleteCheckpoint(CommandPosition, CommandPosition),
    /// Record that the manifest of a checkpoint is stored.
    PublishCheckpoint(CommandPosition),
    /// Mark a checkpoint for deletion. Refused unless it is unfinished, or a newer checkpoint has been published.
    DropCheckpoint(CommandPosition),
    /// Remove the record of a checkpoint that is marked for deletion, so that it no longer keeps packs from being
    /// removed.
    ForgetCheckpoint(CommandPosition),
    /// Request a purge, which erases all data of deleted blocks from the bucket. Rejected while there are earlier
    /// epochs whose objects the cluster hasn't adopted.
    WantPurge,
    /// Record that a purge of deleted blocks from the bucket has finished. `.0` is the position of the `WantPurge`
    /// command that requested it.
    EndPurge(CommandPosition),
    /// Record that the pack records were compared with the bucket in this epoch, and that all missing packs are marked
    /// as damaged.
    Surveyed(ClusterHistoryEpoch),
    /// Take ownership of the objects written in earlier epochs, so that the cluster may delete them and rely on them
    /// for eviction.
    Adopt,
    /// Take over the S3 prefix of another cluster, starting a new epoch. Only a restore applies this change, before any
    /// pack is recorded.
    TakeOver {
        /// The name of the S3 prefix to take over.
        folder: Label,
        /// The name of the marker object that identifies this cluster as the prefix's new user.
        holder: Label,
        /// The epoch in which this cluster writes its objects after the takeover.
        epoch: ClusterHistoryEpoch,
        /// The earlier epochs that have objects under the S3 prefix.
        former: Vec<ClusterHistoryEpoch>,
        /// The time of the last checkpoint or restore point that was begun under the prefix, in seconds since 1970.
        time: u64,
    },
    /// Create the record of a pack that already exists under a taken-over S3 prefix. Only a restore applies this
    /// change.
    Inherit {
        /// The pack id in the object's key. The command is refused unless the id is unused, and lower than this
        /// command's position.
        id: CommandPosition,
        /// The epoch in the pack's object key.
        epoch: ClusterHistoryEpoch,
        /// The random number in the pack's object key.
        nonce: u32,
        /// The size of the pack's object in bytes.
        length: u32,
        /// The number and total size of the blocks in the pack.
        written: BlockTotals,
        /// The time to record as the pack's last verification, in seconds since 1970.
        time: u64,
    },
    /// Start moving to a copy of the S3 prefix: freeze packs and checkpoints, and ask the members to check the copy.
    /// `Attach` cancels the move.
    BeginMove {
        /// The name of the S3 prefix, which is the same in the original and in the copy.
        folder: Label,
        /// The value of `BucketTier::id` after the move.
        id: u64,
        /// The bucket and the prefix of the copy.
        address: Label,
    },
    /// Complete the move that began at position `.0`, switching to the copy of the S3 prefix.
    EndMove(CommandPosition),
    /// Change the record of the restore points. Available from batch version 7.
    History(RestorePointHistoryChange),
}

/// At most [`NAMES_MAX`] blocks, each with the byte offset of its data in a pack.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "Vec<(Multihash, u32)>", try_from = "Vec<(Multihash, u32)>")]
pub struct BlockOffsets(pub(crate) Vec<(Multihash, u32)>);

impl BlockOffsets {
    /// Splits the blocks into lists of at most [`NAMES_MAX`].
    pub fn lists(blocks: &[(Multihash, u32)]) -> impl Iterator<Item = Self> {
        blocks.chunks(NAMES_MAX).map(|blocks| Self(blocks.to_vec()))
    }
}

impl TryFrom<Vec<(Multihash, u32)>> for BlockOffsets {
    type Error = TooManyNames;

    fn try_from(blocks: Vec<(Multihash, u32)>) -> Result<Self, TooManyNames> {
        if blocks.len() > NAMES_MAX { Err(TooManyNames) } else { Ok(Self(blocks)) }
    }
}

impl From<BlockOffsets> for Vec<(Multihash, u32)> {
    fn from(offsets: BlockOffsets) -> Self {
        offsets.0
    }
}
