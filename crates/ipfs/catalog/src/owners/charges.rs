//! Records which owners are charged for a block that no pin holds.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

use crate::owners::owner::Owner;
use crate::storage::keys::KeySpace;
use crate::storage::record::{DecodeRecordError, decode, decode_as, encode, encode_as};

/// The charges for one block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlockQuotaCharges {
    /// The last entry that announced a put of the block.
    pub(crate) announced: LogIndex,
    /// The bytes that each owner has paid.
    pub(crate) payers: BTreeMap<Owner, u32>,
    /// The uploads that each owner's charge belongs to. A charge that isn't listed here can't be discarded.
    #[serde(skip)]
    pub(crate) uploads: BTreeMap<Owner, BTreeSet<u64>>,
}

impl BlockQuotaCharges {
    pub(crate) fn key(keys: KeySpace, multihash: &Multihash) -> Vec<u8> {
        [&keys.ledger(CHARGES), multihash.as_bytes()].concat()
    }

    /// Decodes a record, and the part of its key after the tag.
    pub(crate) fn decode(key: &[u8], record: &[u8]) -> Result<(Multihash, Self), DecodeRecordError> {
        Ok((
            Multihash::from_bytes(key).map_err(|source| DecodeRecordError::Key { source })?,
            Self::from_record(record)?,
        ))
    }

    pub(crate) fn from_record(record: &[u8]) -> Result<Self, DecodeRecordError> {
        if record.first() != Some(&UPLOADS_VERSION) {
            return decode(record);
        }
        decode_as(UPLOADS_VERSION, record).map(|(charges, uploads): (Self, _)| Self { uploads, ..charges })
    }

    /// Encodes in the oldest version that can represent the record.
    pub(crate) fn encode(&self) -> Vec<u8> {
        if self.uploads.is_empty() { encode(self) } else { encode_as(UPLOADS_VERSION, &(self, &self.uploads)) }
    }

    /// Adds an upload of the block. Returns whether the owner has to pay.
    pub(crate) fn add(&mut self, owner: &Owner, length: u32, upload: Option<u64>) -> bool {
        let pays = self.payers.len() < PAYERS_MAX && !self.payers.contains_key(owner);
        if pays {
            self.payers.insert(owner.clone(), length);
        }
        if let Some((mut uploads, upload)) = self.uploads.remove(owner).or_else(|| pays.then(BTreeSet::new)).zip(upload)
        {
            uploads.insert(upload);
            if uploads.len() <= UPLOADS_MAX {
                self.uploads.insert(owner.clone(), uploads);
            }
        }
        pays
    }

    /// Removes an upload. Returns the owner's payment if that was its last upload of the block.
    pub(crate) fn discard(&mut self, owner: &Owner, upload: u64) -> Option<u32> {
        let uploads = self.uploads.get_mut(owner)?;
        uploads.remove(&upload);
        if !uploads.is_empty() {
            return None;
        }
        self.uploads.remove(owner);
        self.payers.remove(owner)
    }

    /// By how much the usage of `owner` grows when one of its pins takes hold of a block with these charges.
    pub(crate) fn unpaid(charges: Option<Self>, owner: &Owner, length: u32) -> u64 {
        length.saturating_sub(charges.and_then(|charges| charges.payers.get(owner).copied()).unwrap_or(0)).into()
    }
}

/// The tag of these records in the ledger.
pub(crate) const CHARGES: u8 = b'c';

/// The tag of the record that counts these records. It is stored unless the count is 0.
pub(crate) const CHARGED_BLOCKS: u8 = b'n';

/// The maximum number of owners that are charged for one block. Further owners get it for free, which limits the
/// record's size. The number is part of the format.
pub(crate) const PAYERS_MAX: usize = 16;

/// With more uploads of one block, the owner's charge can't be discarded. The number is part of the format.
const UPLOADS_MAX: usize = 64;

/// The record version that includes uploads.
const UPLOADS_VERSION: u8 = 2;
