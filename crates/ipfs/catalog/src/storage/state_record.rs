//! The record with the state of the catalog, in all its stored versions.
//!
//! The record is local to a replica: neither snapshots nor digests include its bytes.

use blockraft_types::ChainDigest;

use crate::storage::record::{DecodeRecordError, decode, decode_as, encode_as};
use crate::storage::row::{CatalogState, StorageSlot};

/// The table record that stores the catalog's applied position, totals and active storage slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateRecord {
    /// The chain digest before the first entry: identifies cluster, group and bootstrap members.
    pub(crate) genesis: ChainDigest,
    pub(crate) state: CatalogState,
    /// The active storage slot.
    pub(crate) slot: StorageSlot,
}

impl StateRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode_as(STATE_VERSION, &(self.genesis, self.state, self.slot))
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        let (genesis, state, slot) = match record.first().copied() {
            Some(VERSION_WITHOUT_SLOT) => {
                decode(record).map(|(genesis, state)| (genesis, state, StorageSlot::First))?
            }
            Some(version @ FIRST_VERSION_WITH_SLOT..STATE_VERSION) => decode_as(version, record)?,
            _ => decode_as(STATE_VERSION, record)?,
        };
        Ok(Self { genesis, state, slot })
    }
}

/// The format version with which this release writes the state record.
const STATE_VERSION: u8 = 6;

/// The first state record version that includes the storage slot. All later versions have the same layout.
const FIRST_VERSION_WITH_SLOT: u8 = 2;

const VERSION_WITHOUT_SLOT: u8 = 1;
