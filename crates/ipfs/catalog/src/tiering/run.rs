//! Pending changes to block locations and packs while entries are applied.

use blockraft_blocks::Multihash;
use blockraft_table::table::{Change, View};
use serde::de::DeserializeOwned;

use crate::audit::underflows::UnderflowCount;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::RecordOverlay;
use crate::storage::record::{decode, encode};
use crate::tiering::command_position::CommandPosition;
use crate::tiering::location::TierLocation;
use crate::tiering::pack::PackRecord;
use crate::tiering::tier::BucketTier;

/// Pending changes to the tiered storage records, layered over a view of the catalog's table. Every method keeps the
/// totals in `BucketTier` correct.
pub(crate) struct TieringRecordOverlay {
    keys: KeySpace,
    pub(super) tier: Option<BucketTier>,
    /// The log position of the command that is being applied.
    pub(super) now: CommandPosition,
    records: RecordOverlay,
    /// Whether all stored location and pack records are to be deleted, so that lookups must ignore the table.
    is_wiped: bool,
    pub(crate) underflows: UnderflowCount,
}

impl TieringRecordOverlay {
    pub(crate) fn on(keys: KeySpace, tier: Option<BucketTier>) -> Self {
        Self {
            keys,
            tier,
            now: CommandPosition::ZERO,
            records: RecordOverlay::default(),
            is_wiped: false,
            underflows: UnderflowCount::default(),
        }
    }

    /// Sets the log position of the command that is about to be applied.
    pub(crate) const fn begin(&mut self, now: CommandPosition) {
        self.now = now;
    }

    /// Marks the checkpoints as outdated, because the current command may change what a new checkpoint would contain.
    pub(crate) const fn outdate_checkpoints(&mut self) {
        if let Some(tier) = &mut self.tier {
            tier.changed = self.now;
        }
    }

    /// Queues a newly added block for packing, if a bucket is in use.
    pub(crate) fn created(&mut self, name: Multihash, length: u32) {
        if self.is_in_use() {
            self.enqueue(name, length, self.now);
        }
    }

    /// Handles a put of a block that is already in the catalog. If the block is packed, members must keep their local
    /// copies until this entry is compacted.
    pub(crate) fn put_again(&mut self, view: &dyn View, name: &Multihash) -> Result<(), ReadRowError> {
        if let Some(TierLocation::Packed { pack, offset, .. }) = self.location(view, name)? {
            self.records.set(
                self.keys.location(name),
                encode(&TierLocation::Packed { pack, offset, needed: self.now.index() }),
            );
        }
        Ok(())
    }

    /// Removes a block from its location, if it has one.
    pub(crate) fn remove_location(
        &mut self,
        view: &dyn View,
        name: Multihash,
        length: u32,
    ) -> Result<(), ReadRowError> {
        let Some(location) = self.location(view, &name)? else { return Ok(()) };
        self.vacate(view, name, length, location)
    }

    /// Removes a block from `location`, which must be its current location.
    pub(super) fn vacate(
        &mut self,
        view: &dyn View,
        name: Multihash,
        length: u32,
        location: TierLocation,
    ) -> Result<(), ReadRowError> {
        self.records.remove(self.keys.location(&name));
        self.records.remove(location.of(name, length).key(self.keys));
        match location {
            TierLocation::Queued { .. } => self.count_down(|tier, underflows| tier.queued.take(length, underflows)),
            TierLocation::Packed { pack, .. } => {
                self.count_down(|tier, underflows| tier.packed.take(length, underflows));
                if let Some(before) = self.pack(view, pack)? {
                    let dead_since = before.dead_since.or(Some(self.now));
                    let mut after = PackRecord { changed: self.now, dead_since, ..before };
                    after.live.take(length, &mut self.underflows);
                    self.replace_pack(Some(before), Some(after));
                }
            }
        }
        Ok(())
    }

    /// Queues a block that has no location yet.
    pub(super) fn enqueue(&mut self, name: Multihash, length: u32, order: CommandPosition) {
        self.count(|tier| tier.queued.add(length));
        self.set_location(name, length, TierLocation::Queued { order });
    }

    /// Writes a block's location under both its keys: by multihash, and by pack or queue position. The caller must
    /// update the totals.
    pub(super) fn set_location(&mut self, name: Multihash, length: u32, location: TierLocation) {
        self.records.set(self.keys.location(&name), encode(&location));
        self.records.set(location.of(name, length).key(self.keys), encode(&length));
    }

    pub(super) fn location(&self, view: &dyn View, name: &Multihash) -> Result<Option<TierLocation>, ReadRowError> {
        if self.is_in_use() { self.record(view, &self.keys.location(name)) } else { Ok(None) }
    }

    pub(super) fn pack(&self, view: &dyn View, id: CommandPosition) -> Result<Option<PackRecord>, ReadRowError> {
        self.record(view, &self.keys.pack(id))
    }

    /// Adds, changes or removes the record of a pack.
    pub(super) fn replace_pack(&mut self, before: Option<PackRecord>, after: Option<PackRecord>) {
        if let Some(pack) = before {
            self.records.remove(self.keys.pack(pack.id));
            self.count_down(|tier, underflows| {
                underflows.take(&mut tier.packs, 1);
                underflows.take(&mut tier.pack_bytes, pack.length.into());
                underflows.take(&mut tier.damaged_packs, pack.needs_healing().into());
            });
        }
        if let Some(pack) = after {
            self.records.set(self.keys.pack(pack.id), encode(&pack));
            self.count(|tier| {
                tier.packs += 1;
                tier.pack_bytes += u64::from(pack.length);
                tier.damaged_packs += u64::from(pack.needs_healing());
            });
        }
    }

    /// Replaces the bucket's record with `tier`, and removes all location and pack records.
    pub(super) fn wipe(&mut self, tier: BucketTier) {
        self.tier = Some(tier);
        self.records = RecordOverlay::default();
        self.is_wiped = true;
    }

    pub(super) fn count(&mut self, change: impl FnOnce(&mut BucketTier)) {
        self.tier.as_mut().map(change);
    }

    fn count_down(&mut self, change: impl FnOnce(&mut BucketTier, &mut UnderflowCount)) {
        if let Some(tier) = &mut self.tier {
            change(tier, &mut self.underflows);
        }
    }

    /// Returns the bucket's updated record, and the changes to write to the table.
    pub(crate) fn finish(self) -> (Option<BucketTier>, Vec<Change>) {
        let Self { keys, tier, records, is_wiped, .. } = self;
        let wiped = [RecordKind::Packs, RecordKind::Locations, RecordKind::Contents].into_iter().filter(|_| is_wiped);
        let wiped = wiped.map(|kind| Change::RemoveRange { first: keys.first(kind), end: keys.end(kind) });
        let record = tier.as_ref().map(|tier| Change::Set { key: keys.first(RecordKind::Tier), value: encode(tier) });
        (tier, wiped.chain(records.finish()).chain(record).collect())
    }

    fn is_in_use(&self) -> bool {
        self.tier.as_ref().is_some_and(BucketTier::is_in_use)
    }

    fn record<R: DeserializeOwned>(&self, view: &dyn View, key: &[u8]) -> Result<Option<R>, ReadRowError> {
        let record = match self.is_wiped {
            true => self.records.changed(key),
            false => self.records.get(view, key).map_err(|source| ReadRowError::Table { source })?,
        };
        record.map(|record| decode(&record)).transpose().map_err(|source| ReadRowError::Bucket { source })
    }
}
