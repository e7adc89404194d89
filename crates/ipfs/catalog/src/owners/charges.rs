//! Records which owners' quotas are charged for an unpinned block.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

use crate::owners::owner::Owner;
use crate::storage::keys::KeySpace;
use crate::storage::record::{DecodeRecordError, decode, decode_as, encode, encode_as};

/// The quota charges for one unpinned block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlockQuotaCharges {
    /// The index of the last log entry that charged for the block ahead of a put.
    pub(crate) announced: LogIndex,
    /// The number of bytes charged to each owner's quota for the block.
    pub(crate) payers: BTreeMap<Owner, u32>,
    /// For each owner, the ids of the uploads that include the block. The charge of an owner that isn't listed here
    /// can't be discarded.
    #[serde(skip)]
    pub(crate) uploads: BTreeMap<Owner, BTreeSet<u64>>,
}

impl BlockQuotaCharges {
    pub(crate) fn key(keys: KeySpace, multihash: &Multihash) -> Vec<u8> {
        [&keys.ledger(CHARGES), multihash.as_bytes()].concat()
    }

    /// Decodes a charge record and its block's multihash. `key` is the record's key without its tag prefix.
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

    /// Encodes the record in the oldest format version that can represent it.
    pub(crate) fn encode(&self) -> Vec<u8> {
        if self.uploads.is_empty() { encode(self) } else { encode_as(UPLOADS_VERSION, &(self, &self.uploads)) }
    }

    /// Records that `owner` uploads the block. Returns whether this adds a new charge to the owner's quota.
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

    /// Removes one of the owner's uploads from the record. If it was the last one, drops the owner's charge and returns
    /// the number of bytes to refund.
    pub(crate) fn discard(&mut self, owner: &Owner, upload: u64) -> Option<u32> {
        let uploads = self.uploads.get_mut(owner)?;
        uploads.remove(&upload);
        if !uploads.is_empty() {
            return None;
        }
        self.uploads.remove(owner);
        self.payers.remove(owner)
    }

    /// The bytes of a block that `owner` hasn't been charged for yet, which is how much its usage grows when it pins
    /// the block.
    pub(crate) fn unpaid(charges: Option<Self>, owner: &Owner, length: u32) -> u64 {
        length.saturating_sub(charges.and_then(|charges| charges.payers.get(owner).copied()).unwrap_or(0)).into()
    }
}

/// The key tag of `BlockQuotaCharges` records.
pub(crate) const CHARGES: u8 = b'c';

/// The key tag of the record that stores the number of charged blocks. That record is absent while the number is 0.
pub(crate) const CHARGED_BLOCKS: u8 = b'n';

/// The maximum number of owners that are charged for one block. Further owners aren't charged, which limits the
/// record's size. The number is part of the format.
pub(crate) const PAYERS_MAX: usize = 16;

/// The maximum number of uploads tracked per block and owner. Beyond it, the owner's charge can no longer be discarded.
/// The number is part of the format.
const UPLOADS_MAX: usize = 64;

/// The version of the charge record that includes upload ids.
const UPLOADS_VERSION: u8 = 2;
