//! The record of who pays for a block that no pin holds.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

use crate::owners::owner::Owner;
use crate::storage::keys::Keys;
use crate::storage::record::{DecodeRecordError, decode};

/// The charges for one block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Charges {
    /// The last entry that announced a put of the block.
    pub(crate) announced: LogIndex,
    /// The bytes that each owner has paid.
    pub(crate) payers: BTreeMap<Owner, u32>,
}

impl Charges {
    pub(crate) fn key(keys: Keys, multihash: &Multihash) -> Vec<u8> {
        [&keys.ledger(CHARGES), multihash.as_bytes()].concat()
    }

    /// Reads a record with its key behind the tag.
    pub(crate) fn decode(key: &[u8], record: &[u8]) -> Result<(Multihash, Self), DecodeRecordError> {
        Ok((Multihash::from_bytes(key).map_err(|source| DecodeRecordError::Key { source })?, decode(record)?))
    }

    /// By how much the usage of `owner` grows when one of its pins takes hold of a block with these charges.
    pub(crate) fn unpaid(charges: Option<Self>, owner: &Owner, length: u32) -> u64 {
        length.saturating_sub(charges.and_then(|charges| charges.payers.get(owner).copied()).unwrap_or(0)).into()
    }
}

/// The tag of these records in the ledger.
pub(crate) const CHARGES: u8 = b'c';

/// The tag of the number of these records, which is stored unless it is 0.
pub(crate) const CHARGED_BLOCKS: u8 = b'n';

/// Further owners get the block for free, which bounds the record. The number belongs to the format.
pub(crate) const PAYERS_MAX: usize = 16;
