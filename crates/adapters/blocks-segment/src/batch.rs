//! The changes that a group commit, or a replay of records, makes to the index.

use std::collections::BTreeMap;
use std::io;

use blockraft_blocks::Multihash;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::Entry;

use crate::failure::StoreFailure;
use crate::format::RecordKind;
use crate::index::{
    BlockIndex, BlockLocation, DeadRecordTracking, DeadRecords, IndexCheckpoint, RecordPosition, SegmentUsage,
};
use crate::space::SpaceAccounting;

/// Index changes that are written atomically. Lookups through the batch already see its pending changes.
#[derive(Debug)]
pub(crate) struct IndexBatch {
    index: BlockIndex,
    locations: RowChanges<Option<BlockLocation>>,
    dead_record_rows: RowChanges<DeadRecords>,
    /// Bytes of appended tombstones, by segment.
    tombstone_bytes: BTreeMap<u64, u64>,
    tracking: Option<(u64, DeadRecordTracking)>,
}

/// Maps each block to its index value before and after the batch.
type RowChanges<T> = IndexMap<Multihash, (T, T), RandomState>;

impl IndexBatch {
    pub(crate) fn new(index: &BlockIndex) -> Self {
        let locations = RowChanges::default();
        let dead_record_rows = RowChanges::default();
        Self { index: index.clone(), locations, dead_record_rows, tombstone_bytes: BTreeMap::new(), tracking: None }
    }

    /// Creates a batch, and prefetches the locations of the blocks in `names` with one index lookup.
    pub(crate) fn locating(index: &BlockIndex, names: Vec<Multihash>) -> Result<Self, StoreFailure> {
        let found = index.get_many(&names).map_err(StoreFailure::of_index("read"))?;
        let locations = names.into_iter().zip(found).map(|(name, location)| (name, (location, location))).collect();
        Ok(Self { locations, ..Self::new(index) })
    }

    pub(crate) fn locate(&mut self, multihash: &Multihash) -> Result<Option<BlockLocation>, StoreFailure> {
        self.location_mut(multihash).copied()
    }

    pub(crate) fn dead_records(&mut self, multihash: &Multihash) -> Result<&DeadRecords, StoreFailure> {
        Ok(self.dead_records_mut(multihash)?)
    }

    /// Whether this batch has changed the block's location. Readers don't see such a change until the batch is written.
    pub(crate) fn is_changed(&self, multihash: &Multihash) -> bool {
        self.locations.get(multihash).is_some_and(|(before, after)| before != after)
    }

    /// Adds a new record of a block. The block's previous record, if any, becomes dead.
    pub(crate) fn add_block(&mut self, multihash: &Multihash, at: BlockLocation) -> Result<(), StoreFailure> {
        self.supersede(multihash, Some(at))
    }

    /// Records that a tombstone for the block was appended to `segment`, and removes the block from the index.
    pub(crate) fn add_tombstone(&mut self, multihash: &Multihash, segment: u64) -> Result<(), StoreFailure> {
        self.supersede(multihash, None)?;
        self.add_tombstone_bytes(segment, RecordKind::Tombstone(*multihash).record_bytes(0));
        self.link_tombstone(multihash, segment)
    }

    pub(crate) fn add_tombstone_bytes(&mut self, segment: u64, bytes: u64) {
        *self.tombstone_bytes.entry(segment).or_default() += bytes;
    }

    /// Records `segment` as the location of the block's latest tombstone, unless a later tombstone is known. Does
    /// nothing if the block has no dead records.
    pub(crate) fn link_tombstone(&mut self, multihash: &Multihash, segment: u64) -> Result<(), StoreFailure> {
        let dead_records = self.dead_records_mut(multihash)?;
        dead_records.tombstone = dead_records.tombstone.max((!dead_records.segments.is_empty()).then_some(segment));
        Ok(())
    }

    /// Records that `segment` contains a dead (deleted or superseded) record of the block.
    pub(crate) fn add_dead(&mut self, multihash: &Multihash, segment: u64) -> Result<(), StoreFailure> {
        let dead_records = self.dead_records_mut(multihash)?;
        if !dead_records.segments.contains(&segment) {
            dead_records.segments.push(segment);
        }
        Ok(())
    }

    /// Points the index at the copy that compaction made of a live record. The original record needn't be listed as
    /// dead, because its whole segment is marked as being compacted ([`DeadRecordTracking::Emptying`]).
    pub(crate) fn add_copy(&mut self, multihash: &Multihash, at: BlockLocation) -> Result<(), StoreFailure> {
        *self.location_mut(multihash)? = Some(at);
        Ok(())
    }

    /// Removes `segment` from the list of segments with dead records of the block. The segment must be marked
    /// [`DeadRecordTracking::Emptying`].
    pub(crate) fn forget_dead(&mut self, multihash: &Multihash, segment: u64) -> Result<(), StoreFailure> {
        let dead_records = self.dead_records_mut(multihash)?;
        dead_records.segments.retain(|listed| *listed != segment);
        if dead_records.segments.is_empty() {
            dead_records.tombstone = None;
        }
        Ok(())
    }

    /// Records in the batch whether the index lists all dead (deleted or superseded) records of `segment`, and if not,
    /// why.
    pub(crate) fn set_tracking(&mut self, segment: u64, tracking: DeadRecordTracking) {
        self.tracking = Some((segment, tracking));
    }

    /// Writes the batch to the index with `up_to` as the new checkpoint, and updates `space` and the block count
    /// `blocks`. All records before `up_to` must be durable. Returns the changed block locations.
    pub(crate) fn write(
        mut self,
        space: &mut SpaceAccounting,
        blocks: &mut u64,
        up_to: RecordPosition,
    ) -> Result<impl Iterator<Item = (Multihash, Option<BlockLocation>)> + use<>, StoreFailure> {
        self.locations.retain(|_, (before, after)| before != after);
        self.dead_record_rows.retain(|_, (before, after)| before != after);
        for (before, after) in self.locations.values() {
            *blocks = (*blocks + u64::from(after.is_some())).saturating_sub(before.is_some().into());
        }
        let usages = self.usages(space);
        if !usages.is_empty() || !self.dead_record_rows.is_empty() {
            usages.iter().for_each(|(segment, usage)| space.set_usage(*segment, *usage));
            let rows = self.locations.iter().map(|(multihash, (_, after))| (*multihash, *after));
            let dead_record_rows = self.dead_record_rows.into_iter().map(|(multihash, (_, after))| (multihash, after));
            let usages = usages.into_iter().map(|(segment, usage)| (segment, Some(usage)));
            let checkpoint = IndexCheckpoint { up_to, blocks: *blocks };
            self.index.write(rows, dead_record_rows, usages, checkpoint).map_err(StoreFailure::of_index("write"))?;
        }
        Ok(self.locations.into_iter().map(|(multihash, (_, after))| (multihash, after)))
    }

    /// Computes the space usage that each segment affected by this batch will have afterwards.
    fn usages(&self, space: &SpaceAccounting) -> BTreeMap<u64, SegmentUsage> {
        let mut usages = BTreeMap::new();
        let mut change = |segment: Option<u64>, change: &dyn Fn(&mut SegmentUsage)| {
            if let Some(segment) = segment {
                change(usages.entry(segment).or_insert_with(|| space.usage(segment).unwrap_or_default()));
            }
        };
        for (multihash, (before, after)) in &self.locations {
            let bytes =
                |at: &Option<BlockLocation>| at.map_or(0, |at| RecordKind::Block(*multihash).record_bytes(at.length));
            change(before.map(|at| at.segment), &|usage| {
                usage.live_bytes = usage.live_bytes.saturating_sub(bytes(before));
            });
            change(after.map(|at| at.segment), &|usage| usage.live_bytes += bytes(after));
        }
        for (multihash, (before, after)) in &self.dead_record_rows {
            if before.tombstone != after.tombstone {
                let bytes = RecordKind::Tombstone(*multihash).record_bytes(0);
                // The block's previous tombstone is no longer needed, so subtract it from its segment's usage. That
                // segment may be gone: compaction may have removed it after the block was put again.
                change(before.tombstone.filter(|segment| space.usage(*segment).is_some()), &|usage| {
                    usage.needed_tombstone_bytes = usage.needed_tombstone_bytes.saturating_sub(bytes);
                });
                change(after.tombstone, &|usage| usage.needed_tombstone_bytes += bytes);
            }
        }
        for (segment, bytes) in &self.tombstone_bytes {
            change(Some(*segment), &|usage| usage.tombstone_bytes += bytes);
        }
        if let Some((segment, tracking)) = self.tracking {
            change(Some(segment), &|usage| usage.tracking = tracking);
        }
        usages
    }

    /// Sets the location of a block to `by`, or removes it if `by` is `None`. The block's previous record, if any,
    /// becomes dead.
    pub(crate) fn supersede(&mut self, multihash: &Multihash, by: Option<BlockLocation>) -> Result<(), StoreFailure> {
        if let Some(dead) = core::mem::replace(self.location_mut(multihash)?, by) {
            self.add_dead(multihash, dead.segment)?;
        }
        Ok(())
    }

    fn location_mut(&mut self, multihash: &Multihash) -> Result<&mut Option<BlockLocation>, StoreFailure> {
        row(&mut self.locations, multihash, || self.index.get(multihash))
    }

    fn dead_records_mut(&mut self, multihash: &Multihash) -> Result<&mut DeadRecords, StoreFailure> {
        row(&mut self.dead_record_rows, multihash, || self.index.dead_records(multihash))
    }
}

/// Returns the block's pending index value in `rows`. On first access, loads the value from the index with `read`.
fn row<'a, T: Clone>(
    rows: &'a mut RowChanges<T>,
    multihash: &Multihash,
    read: impl FnOnce() -> io::Result<T>,
) -> Result<&'a mut T, StoreFailure> {
    let (_, after) = match rows.entry(*multihash) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(unknown) => {
            let before = read().map_err(StoreFailure::of_index("read"))?;
            unknown.insert((before.clone(), before))
        }
    };
    Ok(after)
}
