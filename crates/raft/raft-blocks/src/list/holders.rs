//! The records of the [`Holds`] on listed keys, which are saved and frozen together with the list.
//!
//! Until the group has protocol 2, nothing is recorded, and any caller's delete removes a key, as in release 0.7.0.

use std::collections::BTreeMap;
use std::io;

use crate::holds::{HoldRules, Holder, Holds};
use crate::key::Key;
use crate::list::{BlockList, ListRules};
use crate::rows::KeySet;
use crate::rows::map::RowRange;
use crate::rows::records::{KeyValuePage, scan};

/// The result of a delete: whether the caller held the block, and which keys are left without any holder.
#[derive(Default)]
pub(crate) struct HoldReleaseOutcome {
    pub(crate) was_held: bool,
    /// The keys that nobody holds any longer. The caller must remove them from the list.
    pub(crate) unheld: Vec<Key>,
}

impl ListRules {
    /// Selects, among the [`related`](BlockList::related) keys, the one that a read of `key` resolves to. An exact
    /// match is preferred.
    pub(crate) fn find_among(&self, related: Vec<(Key, Holds)>, key: &Key) -> Option<(Key, Holds)> {
        let is_found = |(listed, holds): &(Key, Holds)| {
            listed == key || self.ignores_codecs || holds.by_multihash || holds.logic.contains(key.split().0)
        };
        related.into_iter().filter(is_found).min_by_key(|(found, _)| found != key)
    }

    /// The holds that remain on `listed` after `holder` deletes `key`, which has the same multihash.
    pub(crate) fn without(&self, listed: &Key, holds: &Holds, key: &Key, holder: Holder) -> Holds {
        let mut left = holds.clone();
        match holder {
            _ if self.holds.is_none() => left.by_cid = false,
            Holder::BlockNode => {
                left.by_cid &= listed != key && !self.ignores_codecs;
                left.by_multihash = false;
            }
            Holder::Logic => left.logic.retain(|prefix| prefix != key.split().0 && !self.ignores_codecs),
        }
        left
    }
}

impl BlockList {
    /// Starts recording who holds each block, unless the list does so already.
    pub(crate) fn record_holds(&mut self) -> io::Result<()> {
        if self.rules.holds.is_some() {
            return Ok(());
        }
        // Blocks that were listed before holds were recorded may belong to a `StateLogic`. Assume so if the application
        // has stored any entries. The application's type can't decide this, since members are upgraded to a
        // `StateLogic` one at a time.
        let has_earlier_state = self.count() > 0 && self.has_any(RowRange::Entries)?;
        self.rows.begin_change();
        self.rules_mut().holds = Some(HoldRules { has_earlier_state, has_adopted_multihashes: false });
        Ok(())
    }

    /// Whether `map` has any entry. This scans across pages, because buffered removals, which differ between members,
    /// can leave the first page empty.
    pub(super) fn has_any(&self, map: RowRange) -> io::Result<bool> {
        let mut pairs = scan(Vec::new(), |first, limit| self.rows.pairs(map, first, limit));
        Ok(pairs.next().transpose()?.is_some())
    }

    /// Returns the listed key that a read of `key` resolves to. It may be another CID with the same multihash.
    pub(crate) fn find(&self, key: &Key) -> io::Result<Option<Key>> {
        let own = self.find_own(key)?;
        if own.is_some() || !self.rules.has_adopted_multihashes() {
            return Ok(own);
        }
        Ok(self.rules.find_among(self.related(key)?, key).map(|(listed, _)| listed))
    }

    /// Whether `holder` holds the block `key`, so that a delete by it would release a hold.
    pub(crate) fn is_held(&self, key: &Key, holder: Holder) -> io::Result<bool> {
        Ok(self.related(key)?.iter().any(|(listed, holds)| self.rules.without(listed, holds, key, holder) != *holds))
    }

    /// Returns the listed keys that a command for `key` may affect, each with its holds: `key` itself and, if the group
    /// looks blocks up by multihash, other CIDs with the same multihash.
    pub(crate) fn related(&self, key: &Key) -> io::Result<Vec<(Key, Holds)>> {
        let mut related = Vec::new();
        let mut add = |alias: Key| {
            if self.rows.contains(KeySet::Listed, &alias)? {
                let holds = self.holds(&alias)?;
                related.push((alias, holds));
            }
            Ok::<_, io::Error>(())
        };
        if self.rules.looks_up_multihashes() {
            self.aliases(key).try_for_each(add)?;
        } else {
            add(key.clone())?;
        }
        Ok(related)
    }

    /// Returns who holds the block `listed`, which must be in the list.
    pub(crate) fn holds(&self, listed: &Key) -> io::Result<Holds> {
        let Some(rules) = self.rules.holds else { return Ok(Holds { by_cid: true, ..Holds::default() }) };
        let record = if self.has_had_holds { self.rows.get(RowRange::Holds, listed.as_bytes())? } else { None };
        record.map_or_else(|| Ok(rules.unrecorded(listed)), |record| decode(&record))
    }

    /// Releases the holds that `holder` has on the block `key`.
    pub(crate) fn release_holds(&mut self, key: &Key, holder: Holder) -> io::Result<HoldReleaseOutcome> {
        let mut release = HoldReleaseOutcome::default();
        for (listed, holds) in self.related(key)? {
            let left = self.rules.without(&listed, &holds, key, holder);
            release.was_held |= left != holds;
            self.change_holds(&listed, &holds, &left)?;
            if left.is_empty() {
                release.unheld.push(listed);
            }
        }
        Ok(release)
    }

    /// Changes the recorded holders of `key` from `earlier` to `later`. A key that isn't listed has an empty set of
    /// holds.
    pub(crate) fn change_holds(&mut self, key: &Key, earlier: &Holds, later: &Holds) -> io::Result<()> {
        let Some(rules) = self.rules.holds else { return Ok(()) };
        let unrecorded = rules.unrecorded(key);
        let needs_record = |holds: &Holds| !holds.is_empty() && *holds != unrecorded;
        if earlier == later || !needs_record(earlier) && !needs_record(later) {
            return Ok(());
        }
        let record = needs_record(later).then(|| encode(later)).transpose()?;
        self.set_hold_record(key.as_bytes(), record)
    }

    /// Inserts or replaces the encoded record of a block's holders, or removes it if `record` is `None`.
    pub(crate) fn set_hold_record(&mut self, key: &[u8], record: Option<Vec<u8>>) -> io::Result<()> {
        self.rows.begin_change();
        for (number, view) in &mut self.views {
            if self.rows.get(RowRange::ReplacedHolds(*number), key)?.is_none() {
                // A snapshot's frozen view must still see the old record of holds, so save it before it is replaced. An
                // empty value stands for an absent record, since real records are never empty.
                let earlier = self.rows.get(RowRange::Holds, key)?.unwrap_or_default();
                self.rows.insert(RowRange::ReplacedHolds(*number), key, earlier);
                view.has_replaced_holds = true;
            }
        }
        let Some(record) = record else { return self.rows.remove(RowRange::Holds, key) };
        self.has_had_holds = true;
        self.rows.insert(RowRange::Holds, key, record);
        Ok(())
    }

    /// Returns a page of the records of block holders, as they were when `view` was frozen.
    pub(crate) fn frozen_holds(&self, view: u64, first: &[u8], limit: usize) -> io::Result<KeyValuePage> {
        let present = self.rows.pairs(RowRange::Holds, first, limit)?;
        let replaced = self.rows.pairs(RowRange::ReplacedHolds(view), first, limit)?;
        let last = present.last.into_iter().chain(replaced.last).min();
        let mut records = BTreeMap::from_iter(present.pairs);
        records.extend(replaced.pairs);
        records.retain(|key, record| !record.is_empty() && last.as_ref().is_none_or(|last| key <= last));
        Ok(KeyValuePage { pairs: records.into_iter().collect(), last })
    }
}

pub(crate) fn encode(holds: &Holds) -> io::Result<Vec<u8>> {
    postcard::to_vec(holds).map_err(io::Error::other)
}

pub(crate) fn decode(record: &[u8]) -> io::Result<Holds> {
    let holds = postcard::from_bytes::<Holds>(record).ok().filter(|holds| !holds.is_empty());
    let text = "the record of a block's holders is damaged: replace this member, and keep its store";
    holds.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, text))
}
