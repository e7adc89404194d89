//! Finds out whether a command enlarges the state, by applying it to changes that are then discarded.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use cid::Cid;
use parking_lot::Mutex;

use crate::backend::Effect;
use crate::rows::gaps::{Gaps, behind};
use crate::rows::records::Pairs;
use crate::state::transaction::Access;

/// A state with changes that it doesn't get.
pub(super) struct DryRun<'a> {
    state: &'a dyn Access,
    changes: Mutex<Changes>,
}

#[derive(Default)]
struct Changes {
    entries: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    gaps: Gaps,
    deleted_blocks: BTreeSet<Cid>,
    added_bytes: usize,
    removed_bytes: usize,
}

impl<'a> DryRun<'a> {
    pub(super) fn over(state: &'a dyn Access) -> Self {
        Self { state, changes: Mutex::default() }
    }

    /// Whether the keys, the values and the list of blocks together have more bytes than before.
    pub(super) fn has_grown(&self) -> bool {
        let changes = self.changes.lock();
        changes.added_bytes > changes.removed_bytes
    }
}

impl Access for DryRun<'_> {
    fn entry(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let changed = self.changes.lock().entries.get(key).cloned();
        changed.map_or_else(|| self.state.entry(key), Ok)
    }

    fn entries(&self, first: &[u8], limit: usize) -> io::Result<Pairs> {
        let changes = self.changes.lock();
        let first = changes.gaps.skip(first.to_vec());
        let Pairs { pairs, last } = self.state.entries(&first, limit)?;
        let changed = Vec::from_iter(changes.entries.range(first.clone()..).take(limit));
        let last_changed = changed.last().filter(|_| changed.len() == limit).map(|(key, _)| (*key).clone());
        let last = last.into_iter().chain(last_changed).min();
        let mut merged = BTreeMap::from_iter(pairs.into_iter().map(|(key, value)| (key, Some(value))));
        merged.extend(changed.into_iter().map(|(key, value)| (key.clone(), value.clone())));
        merged.retain(|key, _| last.as_ref().is_none_or(|last| key <= last));
        if let Some((last_removed, _)) = merged.iter().take_while(|(_, value)| value.is_none()).last() {
            changes.gaps.add(first, behind(last_removed));
        }
        Ok(Pairs { pairs: merged.into_iter().filter_map(|(key, value)| Some((key, value?))).collect(), last })
    }

    fn set_entry(&self, key: &[u8], value: Option<Vec<u8>>) -> io::Result<()> {
        let bytes = |value: Option<&Vec<u8>>| value.map_or(0, |value| ROW_BYTES + key.len() + value.len());
        let earlier = self.entry(key)?;
        let mut changes = self.changes.lock();
        changes.removed_bytes += bytes(earlier.as_ref());
        changes.added_bytes += bytes(value.as_ref());
        if value.is_some() {
            changes.gaps.fill(|| key.to_vec());
        }
        changes.entries.insert(key.to_vec(), value);
        Ok(())
    }

    fn has_block(&self, cid: &Cid) -> bool {
        !self.changes.lock().deleted_blocks.contains(cid) && self.state.has_block(cid)
    }

    /// A hold may need a record.
    fn hold_block(&self, cid: &Cid) -> io::Result<bool> {
        let is_listed = self.has_block(cid);
        if is_listed {
            self.changes.lock().added_bytes += ROW_BYTES + cid.encoded_len();
        }
        Ok(is_listed)
    }

    /// Only deletes get here: a command with attached blocks is refused without a dry run.
    fn change_block(&self, cid: &Cid, _: Effect<(Cid, Bytes)>) -> io::Result<bool> {
        let was_listed = self.has_block(cid);
        let mut changes = self.changes.lock();
        if was_listed {
            changes.removed_bytes += ROW_BYTES + cid.encoded_len();
            changes.deleted_blocks.insert(*cid);
        }
        Ok(was_listed)
    }
}

/// What a row takes beside its key and its value.
const ROW_BYTES: usize = 8;
