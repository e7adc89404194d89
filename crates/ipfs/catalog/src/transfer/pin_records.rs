//! Exports and imports the snapshot records for gradual pins, references, the quota ledger, and the S3 bucket and its
//! packs.

use blockraft_blocks::store::LIST_LIMIT_MAX;
use bytes::Bytes;

use crate::owners::charges::{BlockQuotaCharges, CHARGED_BLOCKS, CHARGES};
use crate::owners::pin_usage::{ROOT_SIZES, RootPinSizeCounts};
use crate::owners::record::{OWNERS, OwnerRecord};
use crate::owners::uncharged_bytes::{BytesOutsideQuota, GARBAGE, HAS_ORIGINS, ORIGINS, SoleUploaderRecord, UNCHARGED};
use crate::pins::gradual_pin::GradualPin;
use crate::pins::pin_id::PinId;
use crate::pins::totals::{RecordCounts, TotalsRecord};
use crate::references::reference::Reference;
use crate::sharing::share::DagNodeHoldRecord;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, decode};
use crate::tiering::pack::PackRecord;
use crate::tiering::tier::BucketTier;
use blockraft_table::table::{Change, KeyRange, View};

/// One snapshot record of a gradual pin, a reference, the quota ledger, the S3 bucket or a pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinRecord {
    /// The record's identifier: one letter for the record kind, followed by its key.
    pub name: Bytes,
    /// The encoded record.
    pub value: Bytes,
}

/// One page of the `PinRecord`s in a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinRecordPage {
    /// The records, sorted by kind and then by key.
    pub records: Vec<PinRecord>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page, which may be empty.
    pub next: Option<Bytes>,
}

/// Tracks the pin records that a snapshot importer has received, to check their order and completeness.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceivedPinRecords {
    after: Option<(usize, Bytes)>,
    expected: Option<RecordCounts>,
    found: RecordCounts,
    tier: Option<BucketTier>,
    packs: u64,
}

impl PinRecordPage {
    /// Reads at most `limit` records, starting after the record whose `name` is `after`.
    pub(crate) fn read(
        view: &dyn View,
        keys: KeySpace,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Self, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let (from, mut behind) = match after {
            None => (0, None),
            Some(after) => {
                let (kind, key) = split_name(after).map_err(|source| ReadRowError::Pin { source })?;
                (kind, Some([&keys.first(KINDS[kind])[..], key, &[0]].concat()))
            }
        };
        let mut records = Vec::new();
        let mut bytes = 0;
        for &kind in KINDS.iter().skip(from) {
            let start = keys.first(kind);
            let end = keys.end(kind);
            let first = behind.take().unwrap_or_else(|| start.clone());
            let range = KeyRange { first: &first, end: &end };
            let pairs = view.scan(range, limit - records.len()).map_err(|source| ReadRowError::Table { source })?;
            for (key, value) in pairs {
                let name = [&[kind.name()], key.get(start.len()..).unwrap_or_default()].concat();
                bytes += name.len() + value.len();
                records.push(PinRecord { name: name.into(), value: value.into() });
                if records.len() == limit || bytes >= PAGE_BYTES_MAX {
                    let next = records.last().map(|record| record.name.clone());
                    return Ok(Self { records, next });
                }
            }
        }
        Ok(Self { records, next: None })
    }
}

impl ReceivedPinRecords {
    /// Validates the next batch of received records, and returns the table changes that store them.
    pub(crate) fn take(&mut self, keys: KeySpace, records: &[PinRecord]) -> Result<Vec<Change>, DecodeRecordError> {
        let mut changes = Vec::with_capacity(records.len());
        for PinRecord { name, value } in records {
            let (number, rest) = split_name(name)?;
            let kind = KINDS[number];
            let here = Some((number, name.slice_ref(rest)));
            if here <= self.after {
                return Err(DecodeRecordError::Pin);
            }
            let key = [&keys.first(kind)[..], rest].concat();
            match kind {
                RecordKind::Totals if rest.is_empty() => self.expected = Some(TotalsRecord::decode(value)?.totals),
                RecordKind::Pins => {
                    keys.pin_id(&key)?;
                    GradualPin::decode(value)?;
                }
                RecordKind::References => {
                    keys.reference_name(&key)?;
                    decode::<Reference>(value)?;
                }
                RecordKind::Roots => drop(decode::<PinId>(value)?),
                RecordKind::Shares => drop(decode::<DagNodeHoldRecord>(value)?),
                RecordKind::Frontiers | RecordKind::Holds | RecordKind::Referrers => decode::<()>(value)?,
                RecordKind::Ledger => match rest {
                    [OWNERS, key @ ..] => drop(OwnerRecord::decode(key, value)?),
                    [CHARGES, key @ ..] => drop(BlockQuotaCharges::decode(key, value)?),
                    [CHARGED_BLOCKS] => drop(decode::<u64>(value)?),
                    [ROOT_SIZES, ..] => drop(decode::<RootPinSizeCounts>(value)?),
                    [ORIGINS, ..] => drop(decode::<SoleUploaderRecord>(value)?),
                    [UNCHARGED, ..] => drop(decode::<BytesOutsideQuota>(value)?),
                    [GARBAGE, ..] | [HAS_ORIGINS] => decode::<()>(value)?,
                    [b'0'..=b'9' | b'A'..=b'Z', ..] => {}
                    _ => return Err(DecodeRecordError::Pin),
                },
                RecordKind::Tier if rest.is_empty() => self.tier = Some(decode(value)?),
                RecordKind::Packs if key == keys.pack(decode::<PackRecord>(value)?.id) => self.packs += 1,
                _ => return Err(DecodeRecordError::Pin),
            }
            if let Some(found) = self.found.of(kind) {
                *found += 1;
            }
            changes.push(Change::Set { key, value: value.to_vec() });
            self.after = here;
        }
        Ok(changes)
    }

    /// Whether the numbers of received records and packs match the totals that the snapshot declares.
    pub(crate) fn is_whole(&self) -> bool {
        self.expected.unwrap_or_default() == self.found && self.tier.as_ref().map_or(0, |tier| tier.packs) == self.packs
    }

    /// The number of blocks for which the snapshot must include a tiered storage location: those queued for the bucket
    /// or already packed.
    pub(crate) fn locations(&self) -> u64 {
        self.tier.as_ref().map_or(0, |tier| tier.queued.blocks.saturating_add(tier.packed.blocks))
    }

    /// Whether no pin records have been received. Only the totals record is checked, because it is sent first.
    pub(crate) const fn is_empty(&self) -> bool {
        self.expected.is_none()
    }
}

/// Splits a record's `name` into its kind, as an index into [`KINDS`], and its key.
pub(crate) fn split_name(name: &[u8]) -> Result<(usize, &[u8]), DecodeRecordError> {
    let (letter, key) = name.split_first().ok_or(DecodeRecordError::Pin)?;
    let kind = KINDS.iter().position(|kind| kind.name() == *letter).ok_or(DecodeRecordError::Pin)?;
    Ok((kind, key))
}

/// The record kinds, in the order in which a snapshot sends them. The totals come first.
const KINDS: [RecordKind; 11] = [
    RecordKind::Totals,
    RecordKind::Pins,
    RecordKind::Roots,
    RecordKind::Frontiers,
    RecordKind::Holds,
    RecordKind::References,
    RecordKind::Shares,
    RecordKind::Referrers,
    RecordKind::Ledger,
    RecordKind::Tier,
    RecordKind::Packs,
];

/// The size in bytes at which a page is full. The page's last record may take it past this size.
pub const PAGE_BYTES_MAX: usize = 512 * 1024;
