//! Backfill: adds missing index entries for old records, which precede the index's checkpoint and so aren't replayed.
//!
//! For a [`DeadRecordTracking::Unlisted`] segment, the index lacks the `DeadRecords` entries, which list deleted and
//! superseded copies of blocks; for a [`DeadRecordTracking::Unread`] segment, it may lack blocks too. In both cases,
//! the tombstones of all later segments must be applied as well. Each step is idempotent, and the tracking states are
//! updated last, so a crash does no harm.

use crate::batch::IndexBatch;
use crate::failure::StoreFailure;
use crate::format::{FooterEntry, RecordKind};
use crate::index::{BlockIndex, BlockLocation, DeadRecordTracking};
use crate::space::SpaceAccounting;

/// Returns the index changes that are still missing for `entries`, which are records of `segment`.
pub(crate) fn backfill(
    index: &BlockIndex,
    space: &SpaceAccounting,
    segment: u64,
    entries: &[FooterEntry],
) -> Result<IndexBatch, StoreFailure> {
    let tracking = space.tracking(segment);
    let entries =
        entries.iter().filter(|entry| tracking.needs_backfill() || matches!(entry.kind, RecordKind::Tombstone(_)));
    let names = entries.clone().filter_map(|entry| entry.kind.multihash().copied());
    let mut batch = IndexBatch::locating(index, names.collect())?;
    for &FooterEntry { kind, offset, length } in entries {
        let is_earlier = |at: BlockLocation| (at.segment, at.offset) < (segment, offset);
        match kind {
            RecordKind::Block(multihash) => {
                let here = BlockLocation { segment, offset, length };
                let known = batch.locate(&multihash)?;
                if tracking == DeadRecordTracking::Unread
                    && known.is_none_or(is_earlier)
                    && batch.dead_records(&multihash)?.tombstone <= Some(segment)
                {
                    batch.add_block(&multihash, here)?;
                } else if known != Some(here) {
                    batch.add_dead(&multihash, segment)?;
                }
            }
            RecordKind::Tombstone(multihash) => {
                // Let this old tombstone delete its block only if that block is in a segment that couldn't be read
                // before (`Unread`). A block in any other segment has been reported as present in the meantime, and
                // callers may rely on that.
                let is_deleted =
                    |at: BlockLocation| is_earlier(at) && space.tracking(at.segment) == DeadRecordTracking::Unread;
                if batch.locate(&multihash)?.is_some_and(is_deleted) {
                    batch.supersede(&multihash, None)?;
                }
                batch.link_tombstone(&multihash, segment)?;
            }
            RecordKind::Void => {}
        }
    }
    Ok(batch)
}
