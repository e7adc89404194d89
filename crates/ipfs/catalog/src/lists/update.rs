//! Updates the pin index after a batch of log entries has been applied.
//!
//! A pin that is created and completed in the same batch is indexed once, and each counter is written once per batch.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::View;

use crate::commands::cluster_version::ClusterVersion;
use crate::dag::dag_run::DagRecordOverlay;
use crate::lists::backlog::PinIndexBacklog;
use crate::lists::entry::PinListEntry;
use crate::lists::timeline::SpanCounts;
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::pin_id::PinCursor;
use crate::pins::pin_reader::{ListedPin, pins_in};
use crate::pins::pin_store::PinStore;
use crate::pins::totals::version_in;
use crate::storage::consistent_view::{ReadRowError, block_refs_in, pin_in};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::encode;

/// Pending changes to the pin counts, by counter key and subrange number.
type CounterChanges = BTreeMap<Vec<u8>, BTreeMap<u16, i64>>;

/// Brings the pin index up to date with the pins that the applied entries changed. Call once, after their last command.
pub(crate) fn update_index(gradual: &mut GradualPinOverlay, dag: &DagRecordOverlay<'_>) -> Result<(), ReadRowError> {
    let view = dag.view();
    let keys = gradual.store.keys;
    if !dag.repinned.is_empty() && version_in(view, keys)? >= ClusterVersion::Upkeep {
        gradual.begin(dag)?;
    }
    if !gradual.knows_upkeep() {
        return Ok(());
    }
    let old = PinIndexBacklog::load(view, keys)?;
    let new = gradual.store.record(view, &PinIndexBacklog::key(keys))?;
    let mut pin_cursors = caught_up(view, keys, old, new)?;
    pin_cursors.extend(dag.repinned.iter().map(|root| PinCursor::Immediate(Some(*root))));
    for key in gradual.store.records.changed_keys(keys.first(RecordKind::Pins)..keys.end(RecordKind::Pins)) {
        pin_cursors.insert(PinCursor::Gradual(keys.pin_id(key).map_err(|source| ReadRowError::Pin { source })?));
    }
    let mut changes = CounterChanges::new();
    for pin_cursor in pin_cursors {
        let [mut before, mut after] = match pin_cursor {
            PinCursor::Gradual(id) => [pin_in(view, keys, &id)?, gradual.pin(dag, &id)?]
                .map(|pin| Vec::from_iter(pin.and_then(|pin| PinListEntry::gradual(id, &pin)))),
            PinCursor::Immediate(Some(root)) => {
                [block_refs_in(view, keys, &root)?.unwrap_or_default(), dag.block_refs(&root)?]
                    .map(|block_refs| PinListEntry::of_block_refs(root, &block_refs))
            }
            PinCursor::Immediate(None) => continue,
        };
        before.retain(|_| PinIndexBacklog::is_indexed(old, pin_cursor));
        after.retain(|_| PinIndexBacklog::is_indexed(new, pin_cursor));
        for entry in before.iter().filter(|entry| !after.contains(entry)) {
            entry.records(keys).for_each(|(key, _)| gradual.store.take(RecordKind::Ledger, key));
            count(&mut changes, keys, entry, -1);
        }
        for entry in after.iter().filter(|entry| !before.contains(entry)) {
            entry.records(keys).for_each(|(key, record)| gradual.store.add(RecordKind::Ledger, key, record));
            count(&mut changes, keys, entry, 1);
        }
    }
    changes.into_iter().try_for_each(|(key, parts)| write_counter(&mut gradual.store, view, key, parts))
}

/// Returns the pins that the index backfill passed when it advanced from `old` to `new`. The result may include
/// additional pins.
fn caught_up(
    view: &dyn View,
    keys: KeySpace,
    old: Option<PinIndexBacklog>,
    new: Option<PinIndexBacklog>,
) -> Result<BTreeSet<PinCursor>, ReadRowError> {
    let mut pin_cursors = BTreeSet::new();
    let Some(old) = old else { return Ok(pin_cursors) };
    let mut after = old.done;
    while new.is_none_or(|new| after < new.done) {
        let page = pins_in(view, keys, after, LIST_LIMIT_MAX)?;
        pin_cursors.extend(page.items.iter().map(ListedPin::cursor));
        let Some(next) = page.next else { break };
        after = Some(old.skip_new(next));
    }
    Ok(pin_cursors)
}

fn count(changes: &mut CounterChanges, keys: KeySpace, entry: &PinListEntry, change: i64) {
    for (key, part) in entry.timelines(keys).flat_map(|timeline| timeline.path(entry.moment)) {
        *changes.entry(key).or_default().entry(part).or_default() += change;
    }
}

fn write_counter(
    store: &mut PinStore,
    view: &dyn View,
    key: Vec<u8>,
    changes: BTreeMap<u16, i64>,
) -> Result<(), ReadRowError> {
    let before: Option<SpanCounts> = store.record(view, &key)?;
    let mut parts: BTreeMap<u16, u64> = before.iter().flatten().copied().collect();
    for (part, change) in changes {
        let pins = parts.entry(part).or_default();
        if change < 0 {
            store.underflows.take(pins, change.unsigned_abs());
        } else {
            *pins = pins.saturating_add_signed(change);
        }
    }
    let counter: SpanCounts = parts.into_iter().filter(|(_, pins)| *pins > 0).collect();
    match (before, counter.is_empty()) {
        (None, true) => {}
        (None, false) => store.add(RecordKind::Ledger, key, encode(&counter)),
        (Some(_), true) => store.take(RecordKind::Ledger, key),
        (Some(_), false) => store.records.set(key, encode(&counter)),
    }
    Ok(())
}
