//! Completes the index for records before its covered place.
//!
//! A [`Tracking::Unlisted`] segment lacks graves; a [`Tracking::Unread`] segment may lack blocks too. Both need the
//! tombstones of all later segments. Each step can be repeated, and the marks go last, so a crash does no harm.

use crate::batch::Batch;
use crate::failure::Failure;
use crate::format::{FooterEntry, RecordKind};
use crate::index::{Index, Location, Tracking};
use crate::space::Space;

/// The changes that the index lacks for `entries` of `segment`.
pub(crate) fn backfill(index: &Index, space: &Space, segment: u64, entries: &[FooterEntry]) -> Result<Batch, Failure> {
    let tracking = space.tracking(segment);
    let entries =
        entries.iter().filter(|entry| tracking.needs_backfill() || matches!(entry.kind, RecordKind::Tombstone(_)));
    let names = entries.clone().filter_map(|entry| entry.kind.multihash().copied());
    let mut batch = Batch::locating(index, names.collect())?;
    for &FooterEntry { kind, offset, length } in entries {
        let is_earlier = |at: Location| (at.segment, at.offset) < (segment, offset);
        match kind {
            RecordKind::Block(multihash) => {
                let (here, known) = (Location { segment, offset, length }, batch.locate(&multihash)?);
                if tracking == Tracking::Unread
                    && known.is_none_or(is_earlier)
                    && batch.grave(&multihash)?.tombstone <= Some(segment)
                {
                    batch.add_block(&multihash, here)?;
                } else if known != Some(here) {
                    batch.add_dead(&multihash, segment)?;
                }
            }
            RecordKind::Tombstone(multihash) => {
                // A block in any other segment was reported as present meanwhile, and callers may rely on that.
                let is_deleted = |at: Location| is_earlier(at) && space.tracking(at.segment) == Tracking::Unread;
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
