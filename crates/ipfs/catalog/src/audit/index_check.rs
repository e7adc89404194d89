//! Checks the pin index against the pins, and each counter against the level below it in the counter tree.

use blockraft_blocks::store::LIST_LIMIT_MAX;

use crate::audit::scan::{AuditError, AuditScan};
use crate::lists::backlog::PinIndexBacklog;
use crate::lists::entry::PinListEntry;
use crate::lists::tag::IndexKeyTag;
use crate::lists::timeline::{LEVELS, PinTimeline};
use crate::pins::pin_reader::pins_in;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::record::DecodeRecordError;

/// Checks the pin index and its counters. For each count, calls `compare` with the stored value, the recomputed value,
/// and a description.
pub(super) fn check_index(scan: AuditScan<'_>, compare: &mut dyn FnMut(u64, u64, &str)) -> Result<(), AuditError> {
    let AuditScan { view, keys, should_continue } = scan;
    let backlog = PinIndexBacklog::load(view, keys)?;
    let mut after = None;
    let mut due = 0;
    let mut found = 0;
    loop {
        let page = pins_in(view, keys, after, LIST_LIMIT_MAX)?;
        for entry in page
            .items
            .iter()
            .filter(|pin| PinIndexBacklog::is_indexed(backlog, pin.cursor()))
            .filter_map(PinListEntry::of)
        {
            for (key, record) in entry.records(keys) {
                due += 1;
                found += u64::from(view.get(&key).map_err(|source| ReadRowError::Table { source })? == Some(record));
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
        if !should_continue() {
            return Err(AuditError::Cancelled);
        }
    }
    compare(found, due, "the entries of pins in their index");
    let records = |tag: IndexKeyTag| scan.below(&tag.key(keys, &[]), &mut |_, _| Ok(()));
    let by_time = records(IndexKeyTag::ByTime)?;
    compare(by_time + records(IndexKeyTag::ByName)?, found, "all entries in the index of pins");

    let mut sum = 0_u64;
    scan.below(&IndexKeyTag::Counters.key(keys, &[]), &mut |key, _| {
        let (timeline, span) =
            PinTimeline::of_counter(keys, key).ok_or(ReadRowError::Pin { source: DecodeRecordError::Pin })?;
        for (part, pins) in timeline.parts(view, span)? {
            compare(pins, timeline.count(view, part, 0)?, "a counter of pins");
            sum = sum.saturating_add(pins);
        }
        Ok(())
    })?;
    compare(sum, by_time * LEVELS.len() as u64, "all counters of pins");
    Ok(())
}
