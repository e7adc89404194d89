//! The record of an owner.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::audit::underflows::UnderflowCount;
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::label::Label;
use crate::storage::keys::KeySpace;
use crate::storage::record::{DecodeRecordError, decode};

/// The quota, permissions and storage usage of an owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerRecord {
    /// The maximum for [`OwnerUsage::bytes`]; `None` for no limit.
    pub quota: Option<u64>,
    /// The references that the owner may change: at most [`GRANTS_MAX`].
    pub references: BTreeSet<Label>,
    /// Whether the names of the owner's pins may begin with `public/`.
    pub may_share: bool,
    /// The owner's current storage usage.
    pub usage: OwnerUsage,
}

/// An owner's storage usage. Pins that are being released don't count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerUsage {
    /// The number of pins, complete or not.
    pub pins: u64,
    /// The number of pins whose names begin with `public/`.
    pub shared_pins: u64,
    /// The sum of the sizes of the pinned DAGs, in bytes. A block below two different roots counts twice.
    pub pinned_bytes: u64,
    /// The number of blocks that the owner has uploaded or fetched and that haven't been pinned since.
    pub uploaded_blocks: u64,
    /// The total size in bytes of the blocks counted in `uploaded_blocks`.
    pub uploaded_bytes: u64,
}

impl OwnerRecord {
    /// The owner's remaining quota in bytes; `None` if it has no quota.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        self.quota.map(|quota| quota.saturating_sub(self.usage.bytes()))
    }

    /// The maximum number of pins that the owner may have; `None` without a quota. Pins are limited because even an
    /// empty pin takes up catalog space.
    #[must_use]
    pub fn pins_max(&self) -> Option<u64> {
        self.quota.map(|quota| FREE_PINS + quota / QUOTA_PER_PIN)
    }

    pub(crate) fn exceeds_quota(&self) -> bool {
        self.quota.is_some_and(|quota| self.usage.bytes() > quota)
    }

    pub(crate) fn key(keys: KeySpace, owner: &Owner) -> Vec<u8> {
        [&keys.ledger(OWNERS), owner.as_str().as_bytes()].concat()
    }

    /// Decodes an owner's name and record. `key` is the record's key without its tag prefix.
    pub(crate) fn decode(key: &[u8], record: &[u8]) -> Result<(Owner, Self), DecodeRecordError> {
        Ok((Owner::new(String::from_utf8_lossy(key)).map_err(|_| DecodeRecordError::Pin)?, decode(record)?))
    }
}

impl OwnerUsage {
    /// The bytes that count against the quota.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.pinned_bytes.saturating_add(self.uploaded_bytes)
    }

    /// Returns a pin's owner and the pin's contribution to that owner's usage; `None` if the pin has no owner or is
    /// being released.
    pub(crate) fn of_pin(pin: &GradualPin) -> Option<(&Owner, Self)> {
        let owner = pin.owner.as_ref().filter(|_| pin.phase != PinPhase::Releasing)?;
        let shared_pins = u64::from(pin.name.as_str().starts_with(SHARED_PREFIX));
        Some((owner, Self { pins: 1, shared_pins, pinned_bytes: pin.bytes, ..Self::default() }))
    }

    pub(crate) fn of_upload(length: u32) -> Self {
        Self { uploaded_blocks: 1, uploaded_bytes: length.into(), ..Self::default() }
    }

    pub(crate) fn add(&mut self, mut part: Self) {
        self.counts().into_iter().zip(part.counts()).for_each(|(count, part)| *count = count.saturating_add(*part));
    }

    pub(crate) fn take(&mut self, mut part: Self, underflows: &mut UnderflowCount) {
        self.counts().into_iter().zip(part.counts()).for_each(|(count, part)| underflows.take(count, *part));
    }

    const fn counts(&mut self) -> [&mut u64; 5] {
        let Self { pins, shared_pins, pinned_bytes, uploaded_blocks, uploaded_bytes } = self;
        [pins, shared_pins, pinned_bytes, uploaded_blocks, uploaded_bytes]
    }
}

/// The maximum number of references that one owner may change.
pub const GRANTS_MAX: usize = 64;

/// The key tag of `OwnerRecord` records.
pub(crate) const OWNERS: u8 = b'o';

/// The name prefix that makes a pin public, so that IPFS peers may fetch its blocks.
pub(crate) const SHARED_PREFIX: &str = "public/";

/// An owner with a quota may have this many pins, plus one per `QUOTA_PER_PIN` bytes of quota. Both numbers are part of
/// the format.
const FREE_PINS: u64 = 1_000;
const QUOTA_PER_PIN: u64 = 1_024;
