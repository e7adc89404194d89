//! Reads the catalog's tiered storage records. All methods fail only for the same reasons as
//! [`CatalogReader::visible`].

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::{Table, View};
use blockraft_types::LogIndex;
use serde::de::DeserializeOwned;

use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::storage::consistent_view::{ReadRowError, cold_record_in, row_in, scan};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::decode;
use crate::tiering::command_position::CommandPosition;
use crate::tiering::location::{TierLocation, TieredBlock};
use crate::tiering::pack::PackRecord;
use crate::tiering::snapshot_location;
use crate::tiering::tier::BucketTier;
use crate::transfer::snapshot::{CatalogExport, SnapshotExportRow};

/// A block in a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PackedBlock {
    /// The pack.
    pub pack: PackRecord,
    /// The byte offset of the block within the pack.
    pub offset: u32,
    /// The length of the block in bytes.
    pub length: u32,
}

impl<T: Table> CatalogReader<T> {
    /// Reads the record of the cluster's bucket; `None` if no bucket was ever proposed.
    pub fn tier(&self) -> Result<ValueAtLogPosition<Option<BucketTier>>, ReadRowError> {
        self.record(|keys| keys.first(RecordKind::Tier))
    }

    /// The record of a pack.
    pub fn pack(&self, id: CommandPosition) -> Result<ValueAtLogPosition<Option<PackRecord>>, ReadRowError> {
        self.record(|keys| keys.pack(id))
    }

    /// Reads a block's location in tiered storage, if it has one.
    pub fn location(&self, name: &Multihash) -> Result<ValueAtLogPosition<Option<TierLocation>>, ReadRowError> {
        self.record(|keys| keys.location(name))
    }

    /// The locations of many blocks at one moment, in the order of `names`.
    pub fn locations(&self, names: &[Multihash]) -> Result<Vec<Option<TierLocation>>, ReadRowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let keys: Vec<Vec<u8>> = names.iter().map(|name| keys.location(name)).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let records = view.get_many(&keys).map_err(|source| ReadRowError::Table { source })?;
        let location = |record: Vec<u8>| decode(&record).map_err(|source| ReadRowError::Bucket { source });
        records.into_iter().map(|record| record.map(location).transpose()).collect()
    }

    /// Reads the pack that contains a block, with the block's offset and length; `None` if the block isn't packed.
    pub fn located(&self, name: &Multihash) -> Result<Option<PackedBlock>, ReadRowError> {
        let view = self.view();
        let (view, (_, keys)) = (view.as_ref(), self.moment(view.as_ref())?);
        let Some(TierLocation::Packed { pack, offset, .. }) = cold_record_in(view, &keys.location(name))? else {
            return Ok(None);
        };
        let found = cold_record_in(view, &keys.pack(pack))?.zip(row_in(view, keys, name)?);
        Ok(found.map(|(pack, row)| PackedBlock { pack, offset, length: row.length }))
    }

    /// Lists up to `limit` packs with ids after `after`, oldest first. `limit` is capped at [`LIST_LIMIT_MAX`].
    pub fn packs(&self, after: CommandPosition, limit: usize) -> Result<Vec<PackRecord>, ReadRowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        let pairs =
            scan(view.as_ref(), &behind(keys.pack(after)), &keys.end(RecordKind::Packs), limit.min(LIST_LIMIT_MAX))?;
        pairs.iter().map(|(_, pack)| decode(pack).map_err(|source| ReadRowError::Bucket { source })).collect()
    }

    /// Lists up to [`LIST_LIMIT_MAX`] blocks after `after` in a pack, or in the upload queue if `pack` is `None`. An
    /// empty result ends the listing.
    pub fn contents(
        &self,
        pack: Option<CommandPosition>,
        after: Option<&TieredBlock>,
    ) -> Result<ValueAtLogPosition<Vec<TieredBlock>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: contents_in(view.as_ref(), keys, pack, after)? })
    }

    /// For each block, the log entry that must be compacted before the local copy may be evicted; `None` if it may not
    /// be evicted.
    ///
    /// A block is evictable if it is in a [trusted](BucketTier::trusts) pack, and no snapshot in the inactive storage
    /// slot needs its payload.
    pub fn evictable(&self, names: &[Multihash]) -> Result<Vec<Option<LogIndex>>, ReadRowError> {
        let view = self.view();
        let (view, (_, keys)) = (view.as_ref(), self.moment(view.as_ref())?);
        let tier: Option<BucketTier> = cold_record_in(view, &keys.first(RecordKind::Tier))?;
        let Some(tier) = tier else { return Ok(vec![None; names.len()]) };
        let needed = |name| {
            let Some(TierLocation::Packed { pack, needed, .. }) = cold_record_in(view, &keys.location(name))? else {
                return Ok(None);
            };
            let is_trusted = is_trusted(view, keys, &tier, pack)?;
            Ok((is_trusted && !snapshot_needs(view, keys.in_other_slot(), name)?).then_some(needed))
        };
        names.iter().map(needed).collect()
    }

    fn record<R: DeserializeOwned>(
        &self,
        key: impl FnOnce(KeySpace) -> Vec<u8>,
    ) -> Result<ValueAtLogPosition<Option<R>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: cold_record_in(view.as_ref(), &key(keys))? })
    }
}

impl CatalogExport<'_> {
    /// Prepends a block's location, if it has one, to its encoded `BlockRefs`.
    pub(crate) fn add_location(&self, tier: &BucketTier, row: &mut SnapshotExportRow) -> Result<(), ReadRowError> {
        let view = self.view.as_ref();
        let keys = self.keys;
        let Some(location) = cold_record_in(view, &keys.location(&row.multihash))? else { return Ok(()) };
        let is_trusted =
            if let TierLocation::Packed { pack, .. } = location { is_trusted(view, keys, tier, pack)? } else { false };
        row.block_refs = snapshot_location::join(location, is_trusted, &row.block_refs);
        Ok(())
    }

    /// Lists up to [`LIST_LIMIT_MAX`] blocks after `after` that are waiting to be packed. An empty result ends the
    /// listing.
    ///
    /// # Errors
    /// The table is damaged or can't be read.
    pub fn queued(&self, after: Option<&TieredBlock>) -> Result<Vec<TieredBlock>, ReadRowError> {
        contents_in(self.view.as_ref(), self.keys, None, after)
    }
}

fn is_trusted(view: &dyn View, keys: KeySpace, tier: &BucketTier, pack: CommandPosition) -> Result<bool, ReadRowError> {
    Ok(cold_record_in(view, &keys.pack(pack))?.is_some_and(|pack| tier.trusts(&pack)))
}

/// Whether the snapshot stored under `keys` contains the block outside any pack, so that a member needs the payload to
/// install that snapshot.
fn snapshot_needs(view: &dyn View, keys: KeySpace, name: &Multihash) -> Result<bool, ReadRowError> {
    if row_in(view, keys, name)?.is_none() {
        return Ok(false);
    }
    Ok(!matches!(cold_record_in(view, &keys.location(name))?, Some(TierLocation::Packed { .. })))
}

fn contents_in(
    view: &dyn View,
    keys: KeySpace,
    pack: Option<CommandPosition>,
    after: Option<&TieredBlock>,
) -> Result<Vec<TieredBlock>, ReadRowError> {
    let all = keys.contents_of(pack);
    let first = after.map_or_else(|| all.clone(), |after| behind(after.key(keys)));
    let pairs = scan(view, &first, &after_prefix(all), LIST_LIMIT_MAX)?;
    pairs.iter().map(|pair| TieredBlock::decode(keys, pair).map_err(|source| ReadRowError::Bucket { source })).collect()
}
