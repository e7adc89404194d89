//! The commands for a bucket.

use blockraft_blocks::Multihash;
use serde::{Deserialize, Serialize};

use crate::commands::names::{NAMES_MAX, Names, TooManyNames};
use crate::pins::label::Label;
use crate::tiering::command_position::CommandPosition;
use crate::tiering::history::HistoryChange;
use crate::tiering::pack::{BlockTotals, Epoch};
use crate::tiering::tier::{BackfillProgress, Report};

/// A command for a bucket, in version 6 of batches. A repetition does no harm.
///
/// The outcome is [`ColdDone`](crate::DagOutcome::ColdDone) or [`ColdRefused`](crate::DagOutcome::ColdRefused).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ColdCommand {
    /// The [attachment](crate::tiering::BucketTier::id). Commands for another attachment are refused.
    pub tier: u64,
    /// The change.
    pub change: ColdChange,
}

/// A change of a bucket's records. The order of the variants belongs to the format: new variants come last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ColdChange {
    /// Ask the members to try a bucket, unless one is in use.
    Propose(Label),
    /// Record a member's answer to the command `.0`.
    Report(CommandPosition, Report),
    /// Use the bucket that the command `.0` proposed, or began to detach.
    Attach(CommandPosition),
    /// Ask the members to fetch all blocks back.
    BeginDetach,
    /// Forget the bucket that the command `.0` proposed, or began to detach.
    Detach(CommandPosition),
    /// Queue blocks from before the attachment.
    Enqueue(Names, BackfillProgress),
    /// Open a pack, before its upload. The stamp of this command is the pack's id.
    Reserve {
        /// The uploader's random number.
        nonce: u32,
        /// The length of the object.
        length: u32,
        /// The blocks in the object.
        written: BlockTotals,
        /// The state in which the blocks were visible. Refused if a purge was asked for since.
        seen: CommandPosition,
        /// Seconds since 1970.
        time: u64,
    },
    /// Give visible blocks their places in an open pack that was read back.
    Locate(CommandPosition, BlockOffsets),
    /// Close a pack.
    Seal(CommandPosition),
    /// Record that a pack is missing or wrong.
    MarkDamaged(CommandPosition),
    /// Record that a pack was read whole at the time `.1`.
    MarkChecked(CommandPosition, u64),
    /// Allow the removal of a sealed pack that neither a block nor a checkpoint needs, from the time `.1` on.
    Condemn(CommandPosition, u64),
    /// Drop the record of a condemned pack.
    Forget(CommandPosition),
    /// Ask for a checkpoint of the present state or a later one.
    WantCheckpoint,
    /// Hold all packs for a checkpoint at this time. The stamp of this command names the checkpoint.
    BeginCheckpoint(u64),
    /// Record that the checkpoint `.0` is stored except for its manifest, and needs no pack after `.1`.
    CompleteCheckpoint(CommandPosition, CommandPosition),
    /// Record that the manifest of a checkpoint is stored.
    PublishCheckpoint(CommandPosition),
    /// Allow the removal of a checkpoint that is open, or older than a published one.
    DropCheckpoint(CommandPosition),
    /// End the hold of a dropped checkpoint.
    ForgetCheckpoint(CommandPosition),
    /// Ask for the removal of all bytes of deleted blocks. Refused while former epochs aren't adopted.
    WantPurge,
    /// Record that the purge that the command `.0` asked for is done.
    EndPurge(CommandPosition),
    /// Record that all missing packs are marked, as of this epoch.
    Surveyed(Epoch),
    /// Take over the objects of former epochs.
    Adopt,
    /// Begin an epoch in the folder of another cluster. Only a restore applies this change, before the first pack.
    TakeOver {
        /// The name of the folder.
        folder: Label,
        /// The name of the new marker.
        holder: Label,
        /// The new epoch.
        epoch: Epoch,
        /// The epochs that have objects in the folder.
        former: Vec<Epoch>,
        /// The time of the last checkpoint or point that was begun there.
        time: u64,
    },
    /// Open a pack that is in the folder already. Only a restore applies this change.
    Inherit {
        /// The id in the object's key. Refused unless the id is unused, and earlier than this command.
        id: CommandPosition,
        /// The epoch in that key.
        epoch: Epoch,
        /// The random number in that key.
        nonce: u32,
        /// The length of the object.
        length: u32,
        /// The blocks in the object.
        written: BlockTotals,
        /// Seconds since 1970.
        time: u64,
    },
    /// Stop all changes of packs and checkpoints, and ask the members to check a copy of the folder. `Attach` cancels that.
    BeginMove {
        /// The name of the folder, which the copy has too.
        folder: Label,
        /// The attachment after the move.
        id: u64,
        /// The bucket and the prefix of the copy.
        address: Label,
    },
    /// Use the copy that the command `.0` named.
    EndMove(CommandPosition),
    /// Change the record of the restore points, in version 7 of batches.
    History(HistoryChange),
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
