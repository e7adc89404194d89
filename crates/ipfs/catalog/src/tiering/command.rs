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
    /// The id of the bucket's [attachment](crate::tiering::BucketTier::id). Commands for another attachment are
    /// refused.
    pub tier: u64,
    /// The change.
    pub change: TieringChange,
}

/// A change of a bucket's records. The order of the variants is part of the format: new variants come last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TieringChange {
    /// Ask the members to test their access to a bucket, unless a bucket is already in use.
    Propose(Label),
    /// Record a member's response to the command `.0`.
    Report(CommandPosition, Report),
    /// Use the bucket that the command `.0` proposed, or began to detach.
    Attach(CommandPosition),
    /// Ask the members to fetch all blocks back.
    BeginDetach,
    /// Forget the bucket that the command `.0` proposed, or began to detach.
    Detach(CommandPosition),
    /// Queue blocks that were stored before the bucket was attached.
    Enqueue(Names, BackfillProgress),
    /// Open a pack, before its upload. The position of this command is the pack's id.
    Reserve {
        /// The uploader's random number.
        nonce: u32,
        /// The length of the object.
        length: u32,
        /// The blocks in the object.
        written: BlockTotals,
        /// The position at which the blocks were seen to be visible. The command is rejected if a purge was requested
        /// since.
        seen: CommandPosition,
        /// Seconds since 1970.
        time: u64,
    },
    /// Record the locations of visible blocks in an open pack, which has been verified by reading it back.
    Locate(CommandPosition, BlockOffsets),
    /// Close a pack.
    Seal(CommandPosition),
    /// Record that a pack is missing or wrong.
    MarkDamaged(CommandPosition),
    /// Record that a pack was read in full at the time `.1`.
    MarkChecked(CommandPosition, u64),
    /// Allow the removal of a sealed pack that neither a block nor a checkpoint needs, from the time `.1` on.
    Condemn(CommandPosition, u64),
    /// Drop the record of a condemned pack.
    Forget(CommandPosition),
    /// Ask for a checkpoint of the present state or a later one.
    WantCheckpoint,
    /// Begin a checkpoint with this time, which keeps all packs from being removed. The position of this command is the
    /// checkpoint's id.
    BeginCheckpoint(u64),
    /// Record that the checkpoint `.0` is stored except for its manifest, and needs no pack after `.1`.
    CompleteCheckpoint(CommandPosition, CommandPosition),
    /// Record that the manifest of a checkpoint is stored.
    PublishCheckpoint(CommandPosition),
    /// Allow the removal of a checkpoint that is open, or older than a published one.
    DropCheckpoint(CommandPosition),
    /// Forget a dropped checkpoint, so that it no longer keeps packs from being removed.
    ForgetCheckpoint(CommandPosition),
    /// Ask for the removal of all bytes of deleted blocks. Rejected until former epochs have been adopted.
    WantPurge,
    /// Record the completion of the purge that the command `.0` requested.
    EndPurge(CommandPosition),
    /// Record that all missing packs are marked, as of this epoch.
    Surveyed(ClusterHistoryEpoch),
    /// Take over the objects of former epochs.
    Adopt,
    /// Begin an epoch in the S3 prefix of another cluster. Only a restore applies this change, before the first pack.
    TakeOver {
        /// The name of the prefix.
        folder: Label,
        /// The name of the new marker.
        holder: Label,
        /// The new epoch.
        epoch: ClusterHistoryEpoch,
        /// The epochs that have objects under the prefix.
        former: Vec<ClusterHistoryEpoch>,
        /// The time of the last checkpoint or restore point that was begun under the prefix.
        time: u64,
    },
    /// Open a pack that already exists under the prefix. Only a restore applies this change.
    Inherit {
        /// The id in the object's key. Refused unless the id is unused, and earlier than this command.
        id: CommandPosition,
        /// The epoch in that key.
        epoch: ClusterHistoryEpoch,
        /// The random number in that key.
        nonce: u32,
        /// The length of the object.
        length: u32,
        /// The blocks in the object.
        written: BlockTotals,
        /// Seconds since 1970.
        time: u64,
    },
    /// Stop all changes of packs and checkpoints, and ask the members to check a copy of the prefix. `Attach` cancels
    /// that.
    BeginMove {
        /// The name of the prefix, which is the same in the copy.
        folder: Label,
        /// The attachment id after the move.
        id: u64,
        /// The bucket and the prefix of the copy.
        address: Label,
    },
    /// Use the copy that the command `.0` named.
    EndMove(CommandPosition),
    /// Change the record of the restore points. Available from batch version 7.
    History(RestorePointHistoryChange),
}

/// At most [`NAMES_MAX`] blocks with the offsets of their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "Vec<(Multihash, u32)>", try_from = "Vec<(Multihash, u32)>")]
pub struct BlockOffsets(pub(crate) Vec<(Multihash, u32)>);

impl BlockOffsets {
    /// The blocks, in lists of at most [`NAMES_MAX`].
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
