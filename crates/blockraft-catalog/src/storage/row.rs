//! The records for a block and for the state of the catalog.

use blockraft_types::{ChainDigest, Position};
use serde::{Deserialize, Serialize};

use crate::storage::record::{DecodeRecordError, decode, decode_as, encode, encode_as};

/// The record of a visible block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Row {
    /// The block's length in bytes.
    pub length: u32,
    /// The position of the entry whose put made the block visible, or of a later entry that
    /// [renewed](crate::imports) the row.
    pub created: Position,
}

/// The last applied entry of a catalog, and the totals at this position.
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

/// The value under the state's key in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateRecord {
    /// The chain digest before the first entry: identifies cluster, group and founding members.
    pub(crate) genesis: ChainDigest,
    pub(crate) state: CatalogState,
    /// The slot of the rows in force.
    pub(crate) slot: Slot,
    pub(crate) graphs: Graphs,
}

/// Whether the catalog ever had a link, a pin or an import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Graphs {
    #[default]
    Never,
    /// A release without support for pins must not open the table: it would delete pinned blocks.
    Ever,
    /// The catalog had a command for gradual pins. A release without support for gradual pins must not open the table.
    Gradual,
    /// The catalog had a [request command](crate::RequestCommand). Releases before 0.2.0 must not open the table.
    Requests,
    /// The catalog had a command for a bucket. A release without buckets must not open the table.
    Cold,
}

/// One of two places for the rows. The other slot is empty, or holds a snapshot that is not yet or no longer in force.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Slot {
    #[default]
    First,
    Second,
}

impl Slot {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::First => Self::Second,
            Self::Second => Self::First,
        }
    }
}

impl Row {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        decode(record)
    }
}

impl StateRecord {
    /// Encodes in the oldest version that can represent the record, so that an older release can continue from there.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { genesis, state, slot, graphs } = self;
        match (graphs, slot) {
            (Graphs::Never, Slot::First) => encode(&(genesis, state)),
            (Graphs::Never, Slot::Second) => encode_as(SLOT_VERSION, &(genesis, state, slot)),
            (Graphs::Ever, _) => encode_as(GRAPHS_VERSION, &(genesis, state, slot)),
            (Graphs::Cold, _) => encode_as(COLD_VERSION, &(genesis, state, slot)),
            (Graphs::Requests, _) => encode_as(REQUESTS_VERSION, &(genesis, state, slot)),
            (Graphs::Gradual, _) => encode_as(GRADUAL_VERSION, &(genesis, state, slot)),
        }
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        let (version, graphs) = match record.first() {
            Some(&COLD_VERSION) => (COLD_VERSION, Graphs::Cold),
            Some(&REQUESTS_VERSION) => (REQUESTS_VERSION, Graphs::Requests),
            Some(&GRADUAL_VERSION) => (GRADUAL_VERSION, Graphs::Gradual),
            Some(&GRAPHS_VERSION) => (GRAPHS_VERSION, Graphs::Ever),
            Some(&SLOT_VERSION) => (SLOT_VERSION, Graphs::Never),
            _ => {
                let (genesis, state) = decode(record)?;
                return Ok(Self { genesis, state, slot: Slot::First, graphs: Graphs::Never });
            }
        };
        decode_as(version, record).map(|(genesis, state, slot)| Self { genesis, state, slot, graphs })
    }
}

/// A state record with a slot.
const SLOT_VERSION: u8 = 2;
/// A state record of a table that has, or had, bonds or imports.
const GRAPHS_VERSION: u8 = 3;
/// A state record of a table that has, or had, gradual pins.
const GRADUAL_VERSION: u8 = 4;
/// A state record of a table that had a request command.
const REQUESTS_VERSION: u8 = 5;

/// A state record of a table that had a command for a bucket.
const COLD_VERSION: u8 = 6;
