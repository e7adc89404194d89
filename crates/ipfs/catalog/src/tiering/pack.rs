//! The record of a pack in the bucket.

use serde::{Deserialize, Serialize};

use crate::audit::underflows::UnderflowCount;
use crate::tiering::command_position::CommandPosition;

/// The record of a pack, from before its upload until after its removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PackRecord {
    /// The pack's id: the position of the command that reserved it.
    pub id: CommandPosition,
    /// The cluster epoch in which the pack was created, which is part of the object's key.
    pub epoch: ClusterHistoryEpoch,
    /// The uploader's random number, which is part of the object's key.
    pub nonce: u32,
    /// The size of the pack's object in bytes.
    pub length: u32,
    /// The number and total size of all blocks written to the pack.
    pub written: BlockTotals,
    /// The number and total size of the blocks whose current location is this pack.
    pub live: BlockTotals,
    /// The pack's lifecycle state.
    pub state: PackState,
    /// The position of the last command that sealed the pack or removed a block from it.
    pub changed: CommandPosition,
    /// The log position since which the pack may contain data of deleted blocks; `None` if it contains none.
    pub dead_since: Option<CommandPosition>,
    /// Whether the pack was verified by reading it back. Otherwise its upload is in progress, or was abandoned.
    pub is_verified: bool,
    /// Whether the pack's object was found to be missing or corrupt.
    pub is_damaged: bool,
    /// When the pack was last verified by reading it in full, in seconds since 1970.
    pub checked: u64,
}

/// The lifecycle of a pack. A pack never returns to an earlier state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PackState {
    /// Blocks may still be assigned to the pack.
    Open,
    /// Blocks can only be removed from the pack.
    Sealed,
    /// No block or checkpoint needs the pack any more, so its S3 object may be deleted.
    Condemned {
        /// When the pack was marked for deletion, in seconds since 1970.
        time: u64,
    },
}

/// Identifies one branch of a cluster's history. A forced recovery begins a new epoch, and each epoch deletes only its
/// own objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterHistoryEpoch(pub u32);

/// A number of blocks, and their total length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlockTotals {
    /// The number of blocks.
    pub blocks: u64,
    /// The total length in bytes.
    pub bytes: u64,
}

impl PackRecord {
    /// Whether the pack is damaged, and blocks still depend on it.
    #[must_use]
    pub const fn needs_healing(&self) -> bool {
        self.is_damaged && self.live.blocks > 0
    }
}

impl BlockTotals {
    /// Adds one block of `length` bytes to the totals.
    pub fn add(&mut self, length: u32) {
        self.blocks += 1;
        self.bytes += u64::from(length);
    }

    pub(crate) fn take(&mut self, length: u32, underflows: &mut UnderflowCount) {
        underflows.take(&mut self.blocks, 1);
        underflows.take(&mut self.bytes, length.into());
    }
}
