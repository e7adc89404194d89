//! The records for a block and for the state of the catalog.

use blockraft_types::{ChainDigest, Position};
use serde::{Deserialize, Serialize};

use crate::storage::record::{DecodeRecordError, decode, encode};

/// The catalog's record of a stored block, also called its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BlockRecord {
    /// The block's length in bytes.
    pub length: u32,
    /// The position of the entry that added the block to the catalog, or of a later entry that
    /// [renewed](crate::imports) it. Garbage collection measures the block's age from here.
    pub created: Position,
}

/// The last log entry that a catalog has applied, and the number and size of its blocks at that position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CatalogState {
    /// The position of the last applied entry.
    pub position: Position,
    /// The chain digest of the last applied entry, which covers all applied entries.
    pub chain: ChainDigest,
    /// The number of visible blocks.
    pub blocks: u64,
    /// The total length of the visible blocks, in bytes.
    pub bytes: u64,
}

/// One of two key ranges for the catalog's records. The inactive slot is empty, or holds a snapshot that is not yet or
/// no longer the current state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StorageSlot {
    #[default]
    First,
    Second,
}

impl StorageSlot {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::First => Self::Second,
            Self::Second => Self::First,
        }
    }
}

impl BlockRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        decode(record)
    }
}
