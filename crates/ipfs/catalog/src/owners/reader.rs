//! Reads owner records and quota charges from the catalog.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::{Pair, Table, View};
use blockraft_types::LogIndex;

use crate::commands::cluster_version::ClusterVersion;
use crate::commands::names::Names;
use crate::owners::change::{OwnerChange, may_keep};
use crate::owners::charges::{BlockQuotaCharges, CHARGES};
use crate::owners::owner::Owner;
use crate::owners::pin_usage::RootPinSizeCounts;
use crate::owners::record::{OWNERS, OwnerRecord};
use crate::owners::uncharged_bytes::{BytesOutsideQuota, HAS_ORIGINS, SoleUploaderRecord, UNCHARGED, garbage_of};
use crate::pins::gradual_pin::{GradualPin, HoldMode};
use crate::pins::pin_reader::PinPage;
use crate::pins::totals::version_in;
use crate::reader::{BlockRowPage, CatalogReader, ValueAtLogPosition};
use crate::storage::consistent_view::{ReadRowError, record_in, row_in, scan};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, decode};

type OwnerPage = PinPage<(Owner, OwnerRecord), Owner>;

impl<T: Table> CatalogReader<T> {
    /// The record of an owner.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn owner(&self, owner: &Owner) -> Result<ValueAtLogPosition<Option<OwnerRecord>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: record_in(view.as_ref(), &OwnerRecord::key(keys, owner))? })
    }

    /// Lists the owners by name. `limit` is clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn owners(&self, after: Option<&Owner>, limit: usize) -> Result<ValueAtLogPosition<OwnerPage>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| OwnerRecord::key(keys, after));
        Ok(ValueAtLogPosition {
            position,
            value: page(view.as_ref(), &keys.ledger(OWNERS), after, limit, OwnerRecord::decode)?,
        })
    }

    /// Scans the next [`LIST_LIMIT_MAX`] blocks with quota charges, and lists those to refund: blocks that aren't in
    /// the catalog and were last charged at or before the log index `through`.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn refundable(
        &self,
        after: Option<Multihash>,
        through: LogIndex,
    ) -> Result<ValueAtLogPosition<PinPage<Multihash, Multihash>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| BlockQuotaCharges::key(keys, &after));
        let charged = page(view.as_ref(), &keys.ledger(CHARGES), after, LIST_LIMIT_MAX, BlockQuotaCharges::decode)?;
        let mut items = Vec::new();
        for (name, charges) in charged.items {
            if charges.announced <= through && row_in(view.as_ref(), keys, &name)?.is_none() {
                items.push(name);
            }
        }
        Ok(ValueAtLogPosition { position, value: PinPage { items, next: charged.next } })
    }

    /// Scans the next [`LIST_LIMIT_MAX`] blocks with quota charges, and lists those that belong to the given
    /// [upload](crate::OwnerChange::Upload).
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn blocks_of_upload(
        &self,
        owner: &Owner,
        upload: u64,
        after: Option<Multihash>,
    ) -> Result<ValueAtLogPosition<PinPage<Multihash, Multihash>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| BlockQuotaCharges::key(keys, &after));
        let charged = page(view.as_ref(), &keys.ledger(CHARGES), after, LIST_LIMIT_MAX, BlockQuotaCharges::decode)?;
        let pays = |(name, charges): &(Multihash, BlockQuotaCharges)| {
            charges.uploads.get(owner)?.contains(&upload).then_some(*name)
        };
        Ok(ValueAtLogPosition {
            position,
            value: PinPage { items: charged.items.iter().filter_map(pays).collect(), next: charged.next },
        })
    }

    /// Returns the blocks in `names` that are charged to `upload` and not yet acknowledged, each with the number of
    /// bytes charged.
    pub fn charges_of_upload(
        &self,
        owner: &Owner,
        upload: u64,
        names: &[Multihash],
    ) -> Result<ValueAtLogPosition<Vec<(Multihash, u32)>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let mut value = Vec::new();
        for name in names {
            let record =
                view.get(&BlockQuotaCharges::key(keys, name)).map_err(|source| ReadRowError::Table { source })?;
            let charges = record.as_deref().map(BlockQuotaCharges::from_record).transpose();
            let Some(charges) = charges.map_err(|source| ReadRowError::Pin { source })? else { continue };
            if charges.uploads.get(owner).is_some_and(|uploads| uploads.contains(&upload)) {
                value.extend(charges.payers.get(owner).map(|length| (*name, *length)));
            }
        }
        Ok(ValueAtLogPosition { position, value })
    }

    /// Returns the commands that discard abandoned uploads: blocks that were neither pinned nor acknowledged when their
    /// upload's import ended, for example because the node crashed. Reads the same page as
    /// [`refundable`](Self::refundable), and ignores blocks charged after the log index `through`.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn abandoned_uploads(
        &self,
        after: Option<Multihash>,
        through: LogIndex,
    ) -> Result<Vec<(Owner, OwnerChange)>, ReadRowError> {
        let ValueAtLogPosition { position, value: imports } = self.imports()?;
        // Ignore charges made after `imports` was read: their import may be missing from that list, so they would
        // wrongly look abandoned.
        let through = through.min(position.index);
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| BlockQuotaCharges::key(keys, &after));
        let charged = page(view.as_ref(), &keys.ledger(CHARGES), after, LIST_LIMIT_MAX, BlockQuotaCharges::decode)?;
        let mut blocks = BTreeMap::<_, Vec<Multihash>>::new();
        let mut changes = Vec::new();
        for (name, charges) in charged.items.iter().filter(|(_, found)| found.announced <= through) {
            for (owner, uploads) in &charges.uploads {
                let is_open = |upload| imports.iter().any(|(import, _)| may_keep(import, upload, charges.announced));
                for upload in uploads.iter().filter(|upload| **upload % 2 == 1 && !is_open(**upload)) {
                    blocks.entry((owner, *upload)).or_default().push(*name);
                }
            }
        }
        for ((owner, upload), names) in blocks {
            changes.extend(Names::lists(&names).map(|names| (owner.clone(), OwnerChange::Discard { upload, names })));
        }
        Ok(changes)
    }

    /// The bytes that an owner stores without being charged for them.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn uncharged(&self, owner: &Owner) -> Result<ValueAtLogPosition<BytesOutsideQuota>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition {
            position,
            value: record_in(view.as_ref(), &BytesOutsideQuota::key(keys, owner))?.unwrap_or_default(),
        })
    }

    /// The [garbage](BytesOutsideQuota::garbage_bytes) of all owners.
    pub fn total_garbage_bytes(&self) -> Result<u64, ReadRowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let prefix = keys.ledger(UNCHARGED);
        let mut after = None;
        let mut total = 0_u64;
        loop {
            let listed = page(view.as_ref(), &prefix, after, LIST_LIMIT_MAX, |key, record| {
                let uncharged: BytesOutsideQuota = decode(record)?;
                Ok((key.to_vec(), uncharged.garbage_bytes))
            })?;
            total = listed.items.iter().fold(total, |total, (_, bytes)| total.saturating_add(*bytes));
            let Some(last) = listed.next else { return Ok(total) };
            after = Some([prefix.as_slice(), last.as_slice()].concat());
        }
    }

    /// Lists up to [`LIST_LIMIT_MAX`] further blocks of an owner's [garbage](BytesOutsideQuota::garbage_bytes).
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn garbage(
        &self,
        owner: &Owner,
        after: Option<Multihash>,
    ) -> Result<ValueAtLogPosition<BlockRowPage>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let prefix = garbage_of(keys, owner);
        let after = after.map(|after| [&prefix, after.as_bytes()].concat());
        let listed = page(view.as_ref(), &prefix, after, LIST_LIMIT_MAX, |key, _| {
            Ok((Multihash::from_bytes(key).map_err(|source| DecodeRecordError::Key { source })?, ()))
        })?;
        let mut rows = Vec::new();
        for (name, ()) in listed.items {
            rows.extend(row_in(view.as_ref(), keys, &name)?.map(|row| (name, row)));
        }
        Ok(ValueAtLogPosition { position, value: BlockRowPage { rows, next: listed.next } })
    }

    /// Scans the next [`LIST_LIMIT_MAX`] blocks with quota charges, and lists the owner's unpinned uploads that nobody
    /// else has stored.
    pub fn sole_uploads(
        &self,
        owner: &Owner,
        after: Option<Multihash>,
    ) -> Result<ValueAtLogPosition<BlockRowPage>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let after = after.map(|after| BlockQuotaCharges::key(keys, &after));
        let charged = page(view.as_ref(), &keys.ledger(CHARGES), after, LIST_LIMIT_MAX, BlockQuotaCharges::decode)?;
        let mut rows = Vec::new();
        for (name, _) in charged.items.into_iter().filter(|(_, charges)| charges.payers.keys().eq([owner])) {
            let origin: Option<SoleUploaderRecord> = record_in(view.as_ref(), &SoleUploaderRecord::key(keys, &name))?;
            if origin.is_some_and(|origin| origin.owner == *owner) {
                rows.extend(row_in(view.as_ref(), keys, &name)?.map(|row| (name, row)));
            }
        }
        Ok(ValueAtLogPosition { position, value: BlockRowPage { rows, next: charged.next } })
    }

    /// For each block that the caller has already found in the catalog, whether a put must still be written to the log.
    /// That is the case if the block could otherwise be deleted as one owner's garbage, or has just been deleted.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn need_logged_put(&self, names: &[Multihash]) -> Result<Vec<bool>, ReadRowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let has = |key: Vec<u8>| {
            view.get(&key).map(|record| record.is_some()).map_err(|source| ReadRowError::Table { source })
        };
        let has_origins = has(keys.ledger(HAS_ORIGINS))?;
        names
            .iter()
            .map(|name| Ok(has_origins && (has(SoleUploaderRecord::key(keys, name))? || !has(keys.row(name))?)))
            .collect()
    }

    /// A lower limit for the full size of a pin that has stopped at its owner's quota: the bytes pinned so far, plus
    /// the block that didn't fit.
    pub fn least_pin_bytes(&self, pin: &GradualPin) -> Result<u64, ReadRowError> {
        let next = pin.stopped_at.as_deref().filter(|name| pin.blocks == 0 || **name != pin.root.multihash);
        let Some(name) = next else { return Ok(pin.bytes) };
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        Ok(pin.bytes.saturating_add(row_in(view.as_ref(), keys, name)?.map_or(0, |row| u64::from(row.length))))
    }

    /// Whether a pin [has stopped at its owner's quota](GradualPin::is_over_quota), and the quota still has too little
    /// free space for the pin to continue.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn exceeds_quota(&self, pin: &GradualPin) -> Result<bool, ReadRowError> {
        let (Some(owner), Some(name)) = (&pin.owner, &pin.stopped_at) else { return Ok(false) };
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let record: OwnerRecord = record_in(view.as_ref(), &OwnerRecord::key(keys, owner))?.unwrap_or_default();
        if pin.holding != HoldMode::Private {
            return Ok(record.exceeds_quota());
        }
        let Some(mut free_bytes) = record.free_bytes() else { return Ok(false) };
        if version_in(view.as_ref(), keys)? >= ClusterVersion::Hosting {
            match RootPinSizeCounts::budget(
                record_in(view.as_ref(), &RootPinSizeCounts::key(keys, owner, &pin.root))?,
                pin,
                free_bytes,
            ) {
                None => return Ok(true),
                // The pin is marked as stopped at its root, which it already protects. So it didn't stop at a new
                // block, but because the bytes that it had already pinned exceeded the quota. Now they fit, so it may
                // continue.
                Some(_) if pin.blocks > 0 && **name == pin.root.multihash => return Ok(false),
                Some(budget) => free_bytes = budget,
            }
        }
        let length = row_in(view.as_ref(), keys, name)?.map_or(0, |row| row.length);
        let charges = view.get(&BlockQuotaCharges::key(keys, name)).map_err(|source| ReadRowError::Table { source })?;
        let charges = charges.as_deref().map(BlockQuotaCharges::from_record).transpose();
        Ok(free_bytes
            < BlockQuotaCharges::unpaid(charges.map_err(|source| ReadRowError::Pin { source })?, owner, length))
    }
}

fn page<K: Clone, R>(
    view: &dyn View,
    prefix: &[u8],
    after: Option<Vec<u8>>,
    limit: usize,
    decode: impl Fn(&[u8], &[u8]) -> Result<(K, R), DecodeRecordError>,
) -> Result<PinPage<(K, R), K>, ReadRowError> {
    let limit = limit.clamp(1, LIST_LIMIT_MAX);
    let pairs = scan(view, &after.map_or_else(|| prefix.to_vec(), behind), &after_prefix(prefix.to_vec()), limit)?;
    let item = |(key, record): &Pair| decode(key.get(prefix.len()..).unwrap_or_default(), record);
    let items = pairs.iter().map(item).collect::<Result<Vec<_>, _>>().map_err(|source| ReadRowError::Pin { source })?;
    Ok(PinPage { next: items.get(limit - 1).map(|(last, _)| last.clone()), items })
}
