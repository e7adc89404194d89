//! The location of a block in tiered storage: in the upload queue, or in a pack.
//!
//! Each location has two records: one keyed by the block's multihash, and one by its position in the queue or the pack.

use blockraft_blocks::Multihash;
use blockraft_table::table::Pair;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, decode};
use crate::tiering::command_position::CommandPosition;

/// Where tiered storage keeps a block's payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierLocation {
    /// The block is waiting to be packed, and every member keeps a local copy.
    Queued {
        /// The position of the command that put the block, which determines its place in the upload queue.
        order: CommandPosition,
    },
    /// In a pack that has been verified by reading it back.
    Packed {
        /// The id of the pack.
        pack: CommandPosition,
        /// The byte offset of the block within the pack.
        offset: u32,
        /// The last entry that put the block or first assigned it to a pack. A member keeps its local copy until this
        /// entry is compacted out of its log.
        needed: LogIndex,
    },
}

/// A block in the tiered storage upload queue or in a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TieredBlock {
    /// The block.
    pub name: Multihash,
    /// The length of the block in bytes.
    pub length: u32,
    /// The id of the block's pack; `None` while the block is waiting to be packed.
    pub pack: Option<CommandPosition>,
    /// The block's byte offset in its pack, or its position in the upload queue if it isn't packed yet.
    pub at: u64,
}

impl TierLocation {
    /// Combines this location with a block's multihash and length.
    #[must_use]
    pub const fn of(self, name: Multihash, length: u32) -> TieredBlock {
        match self {
            Self::Queued { order } => TieredBlock { name, length, pack: None, at: order.0 },
            Self::Packed { pack, offset, .. } => TieredBlock { name, length, pack: Some(pack), at: offset as u64 },
        }
    }
}

impl TieredBlock {
    /// The block's key in the index that is sorted by pack and offset, or by position in the upload queue.
    pub(crate) fn key(&self, keys: KeySpace) -> Vec<u8> {
        [&keys.contents_of(self.pack)[..], &self.at.to_be_bytes(), self.name.as_bytes()].concat()
    }

    pub(crate) fn decode(keys: KeySpace, (key, value): &Pair) -> Result<Self, DecodeRecordError> {
        let rest = key.strip_prefix(keys.first(RecordKind::Contents).as_slice()).unwrap_or_default();
        let (pack, rest) = rest.split_first_chunk().ok_or(DecodeRecordError::Bucket)?;
        let (at, name) = rest.split_first_chunk().ok_or(DecodeRecordError::Bucket)?;
        let name = Multihash::from_bytes(name).map_err(|source| DecodeRecordError::Key { source })?;
        let pack = Some(CommandPosition(u64::from_be_bytes(*pack))).filter(|pack| *pack != CommandPosition::ZERO);
        Ok(Self { name, length: decode(value)?, pack, at: u64::from_be_bytes(*at) })
    }
}
