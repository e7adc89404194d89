//! A journal of the record keys that each applied batch changed, from which incremental dumps are built. It exists only
//! while the cluster keeps restore points.
//!
//! The journal is local: it is excluded from snapshots and digests. Each journal record is keyed by the last entry of a
//! batch, and stores the last entry of the previous batch, so a reader notices the gap that a snapshot leaves.

use blockraft_table::table::{Change, Table, View};
use blockraft_types::LogIndex;

use crate::audit::names::AUDIT_ALARM;
use crate::reader::CatalogReader;
use crate::storage::consistent_view::{ReadRowError, scan};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{decode, encode};
use crate::tiering::tier::BucketTier;
use crate::transfer::pin_records::split_name;

impl<T: Table> CatalogReader<T> {
    /// Whether this member can cheaply produce an [increment](crate::CatalogExport::increment) over the state at
    /// `since`: its journal has no gap since then, and doesn't list too many changes.
    ///
    /// # Errors
    /// The table can't be read.
    pub fn knows_changes(&self, since: LogIndex) -> Result<bool, ReadRowError> {
        let view = self.view();
        let mut names = 0;
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(read(view.as_ref(), keys, since, |_| names += 1)? == position.index && names <= NAMES_MAX)
    }
}

/// Appends the journal updates to `changes`, the write batch that advances the catalog from the log index `before` to
/// `after`.
pub(crate) fn write(
    keys: KeySpace,
    [(before, old), (after, new)]: [(LogIndex, Option<&BucketTier>); 2],
    changes: &mut Vec<Change>,
) {
    let old = start(before, old);
    let new = start(after, new);
    if new.is_some()
        && let Some(value) = record(keys, before, changes)
    {
        changes.push(Change::Set { key: keys.journal(after), value });
    }
    if old != new && new != Some(LogIndex::ZERO) {
        let end = keys.journal(new.unwrap_or(after));
        changes.push(Change::RemoveRange { first: keys.journal(LogIndex::ZERO), end });
    }
}

/// Calls `visit` with the key of each record that changed after `since`, possibly more than once. Returns the log index
/// up to which the journal has no gap.
///
/// A batch that spans `since` counts as a gap: it may omit a record that it changed before `since` and changed back after.
pub(crate) fn read(
    view: &dyn View,
    keys: KeySpace,
    since: LogIndex,
    mut visit: impl FnMut(&[u8]),
) -> Result<LogIndex, ReadRowError> {
    let mut reached = since;
    let end = keys.journal(LogIndex(u64::MAX));
    loop {
        let page = scan(view, &keys.journal(LogIndex(reached.0.saturating_add(1))), &end, PAGE_BATCHES)?;
        for (key, value) in &page {
            let batch = decode::<(LogIndex, Vec<&[u8]>)>(value).ok().filter(|(before, _)| *before == reached);
            let Some(((_, names), last)) = batch.zip(key.last_chunk()) else { return Ok(reached) };
            names.into_iter().for_each(&mut visit);
            reached = LogIndex(u64::from_be_bytes(*last));
        }
        if page.len() < PAGE_BATCHES {
            return Ok(reached);
        }
    }
}

/// The sort position of a record's kind in a dump; `None` for the kinds that dumps omit.
pub(crate) fn rank(name: &[u8]) -> Option<usize> {
    if name.first() == Some(&RecordKind::Rows.name()) {
        return Some(0);
    }
    let kind = split_name(name).ok()?.0;
    let tier = split_name(&[RecordKind::Tier.name()]).ok()?.0;
    (kind < tier).then_some(kind + 1)
}

/// The oldest log index that the journal retains; `None` if the cluster keeps no journal.
fn start(applied: LogIndex, tier: Option<&BucketTier>) -> Option<LogIndex> {
    let newest = tier.filter(|tier| tier.history.is_some())?.published().next_back();
    let bound = LogIndex((applied.0 / ENTRIES_KEPT).saturating_sub(1) * ENTRIES_KEPT);
    Some(newest.map_or(bound, |checkpoint| checkpoint.begun.index().max(bound)))
}

/// Encodes the journal record for a write batch. Returns `None`, which leaves a gap, if the batch removes a key range
/// or changes the audit alarm: after an alarm, earlier dumps may be copies of a corrupt catalog.
fn record(keys: KeySpace, before: LogIndex, changes: &[Change]) -> Option<Vec<u8>> {
    let letter_at = keys.first(RecordKind::Rows).len() - 1;
    let mut names = Vec::new();
    let kinds = RecordKind::ALL.map(|kind| (keys.first(kind), kind));
    let alarm = keys.reference(AUDIT_ALARM);
    for change in changes {
        let (Change::Set { key, .. } | Change::Remove { key } | Change::RemoveRange { first: key, .. }) = change;
        if *key == alarm {
            return None;
        }
        let Some((_, kind)) = kinds.iter().find(|(first, _)| first.last() == key.get(letter_at)) else { continue };
        let rest = key.get(letter_at + 1..)?;
        // Journal changes to a block's `BlockRefs` or links as changes to its block record, because a dump stores them
        // together.
        let (kind, rest) = match kind {
            RecordKind::BlockRefs => (RecordKind::Rows, rest),
            RecordKind::Links => (RecordKind::Rows, rest.split_last_chunk::<8>()?.0),
            kind => (*kind, rest),
        };
        if rank(&[kind.name()]).is_some() {
            if matches!(change, Change::RemoveRange { .. }) {
                return None;
            }
            names.push([&[kind.name()], rest].concat());
        }
    }
    Some(encode(&(before, names)))
}

const PAGE_BATCHES: usize = 32;

/// Limits the journal while no checkpoint is published, as in a bucket outage: it then covers between one and two times
/// this many log entries.
const ENTRIES_KEPT: u64 = 1 << 23;

/// The maximum number of changed record keys for which an incremental dump is made. The limit is needed because the
/// journal is read again for each portion of keys that fits in memory.
const NAMES_MAX: u64 = 8 << 20;
