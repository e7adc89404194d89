//! Finds out whether a command enlarges the state, by applying it to changes that are then discarded.

use std::collections::BTreeMap;
use std::io;

use blockraft_blocks::CidStore;
use bytes::Bytes;
use cid::Cid;
use parking_lot::Mutex;

use crate::backend::BlockEffect;
use crate::cid_blocks::{CidBlocks, key};
use crate::holds::{Holder, Holds};
use crate::key::Key;
use crate::list::ListRules;
use crate::rows::gaps::{RowGaps, behind};
use crate::rows::records::KeyValuePage;
use crate::state::transaction::ErasedBlocks;

/// A view of the state with tentative changes, which are never written to it.
pub(super) struct DryRunState<'a, S: CidStore> {
    state: &'a CidBlocks<S>,
    rules: ListRules,
    changes: Mutex<DryRunChanges>,
}

#[derive(Default)]
struct DryRunChanges {
    entries: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    gaps: RowGaps,
    /// The changed holders of blocks, by listed key. An empty value means that the block was deleted from the list.
    holds: BTreeMap<Key, Holds>,
    added_bytes: usize,
    removed_bytes: usize,
}

impl<'a, S: CidStore> DryRunState<'a, S> {
    pub(super) fn over(state: &'a CidBlocks<S>) -> Self {
        Self { state, rules: state.0.view().rules().rules, changes: Mutex::default() }
    }

    /// Whether the keys, the values and the list of blocks together have more bytes than before.
    pub(super) fn has_grown(&self) -> bool {
        let changes = self.changes.lock();
        changes.added_bytes > changes.removed_bytes
    }

    /// As [`BlockList::related`](crate::list::BlockList::related), with the dry run's tentative changes applied.
    fn related(&self, key: &Key) -> io::Result<Vec<(Key, Holds)>> {
        let mut related = self.state.0.owner.related(key)?;
        let changes = self.changes.lock();
        related.retain_mut(|(listed, holds)| {
            if let Some(changed) = changes.holds.get(listed) {
                holds.clone_from(changed);
            }
            !holds.is_empty()
        });
        Ok(related)
    }

    fn find(&self, key: &Key) -> io::Result<Option<(Key, Holds)>> {
        let related = self.related(key)?;
        Ok(self.rules.find_among(related, key))
    }
}

impl<S: CidStore> ErasedBlocks for DryRunState<'_, S> {
    fn entry(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let changed = self.changes.lock().entries.get(key).cloned();
        changed.map_or_else(|| self.state.entry(key), Ok)
    }

    fn entries(&self, first: &[u8], limit: usize) -> io::Result<KeyValuePage> {
        let changes = self.changes.lock();
        let first = changes.gaps.skip(first.to_vec());
        let KeyValuePage { pairs, last } = self.state.entries(&first, limit)?;
        let changed = Vec::from_iter(changes.entries.range(first.clone()..).take(limit));
        let last_changed = changed.last().filter(|_| changed.len() == limit).map(|(key, _)| (*key).clone());
        let last = last.into_iter().chain(last_changed).min();
        let mut merged = BTreeMap::from_iter(pairs.into_iter().map(|(key, value)| (key, Some(value))));
        merged.extend(changed.into_iter().map(|(key, value)| (key.clone(), value.clone())));
        merged.retain(|key, _| last.as_ref().is_none_or(|last| key <= last));
        if let Some((last_removed, _)) = merged.iter().take_while(|(_, value)| value.is_none()).last() {
            changes.gaps.add(first, behind(last_removed));
        }
        Ok(KeyValuePage { pairs: merged.into_iter().filter_map(|(key, value)| Some((key, value?))).collect(), last })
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
        self.state.is_inline(cid) || self.find(&key(cid)).is_ok_and(|found| found.is_some())
    }

    /// Counts a new hold on a block as growth by one table row, since it may need a stored record.
    fn hold_block(&self, cid: &Cid) -> io::Result<bool> {
        let key = key(cid);
        let Some((listed, earlier)) = self.find(&key)? else { return Ok(self.state.is_inline(cid)) };
        let mut later = earlier.clone();
        later.add(Holder::Logic, &key);
        if later != earlier && self.rules.holds.is_some() {
            let mut changes = self.changes.lock();
            changes.added_bytes += ROW_BYTES + listed.as_bytes().len();
            changes.holds.insert(listed, later);
        }
        Ok(true)
    }

    /// Counts each released hold as freeing one table row, even if another holder keeps the block.
    fn change_block(&self, cid: &Cid, effect: BlockEffect<(Cid, Bytes)>) -> io::Result<bool> {
        if !matches!(effect, BlockEffect::Delete) {
            return Err(io::Error::other("a dry run has no attached blocks"));
        }
        let key = key(cid);
        let mut was_held = false;
        for (listed, holds) in self.related(&key)? {
            let left = self.rules.without(&listed, &holds, &key, Holder::Logic);
            if left != holds {
                was_held = true;
                let mut changes = self.changes.lock();
                changes.removed_bytes += ROW_BYTES + listed.as_bytes().len();
                changes.holds.insert(listed, left);
            }
        }
        Ok(was_held)
    }
}

/// The assumed overhead of a table row in bytes, besides its key and its value.
const ROW_BYTES: usize = 8;

#[cfg(test)]
pub(crate) mod tests;
