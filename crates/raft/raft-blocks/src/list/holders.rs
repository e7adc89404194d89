//! The records of the [`Holds`] on listed keys, which are saved and frozen together with the list.
//!
//! Until the group has protocol 2, nothing is recorded, and any caller's delete removes a key, as in release 0.7.0.

use std::collections::BTreeMap;
use std::io;

use crate::holds::{HoldRules, Holder, Holds, is_blob_chunk};
use crate::key::Key;
use crate::list::edits::ListEdit;
use crate::list::{BlockList, ListRules};
use crate::rows::map::RowRange;
use crate::rows::read::RowRead;
use crate::rows::records::{KeyValuePage, scan};
use crate::rows::{KeySet, TableFailure};
use crate::tracker::facts::Presence;

/// A search for another CID that a read resolves to, which has looked at the write buffers.
pub(crate) struct AliasSearch {
    rules: ListRules,
    /// Each other key with the multihash, with its rows in the list and among the records of holders.
    aliases: Vec<(Key, RowRead, RowRead)>,
}

impl AliasSearch {
    pub(crate) fn finish(self, key: &Key, failure: &TableFailure) -> io::Result<Option<Key>> {
        let rules = self.rules;
        for (alias, listed, record) in self.aliases {
            if listed.exists(failure)?
                && (rules.ignores_codecs
                    || rules.resolves(key, &alias, &rules.holds_of(&alias, record.value(failure)?)?))
            {
                return Ok(Some(alias));
            }
        }
        Ok(None)
    }
}

impl ListRules {
    /// Selects, among the [`related`](BlockList::related) keys, the one that a read of `key` resolves to. An exact
    /// match is preferred.
    pub(crate) fn find_among(&self, related: Vec<(Key, Holds)>, key: &Key) -> Option<(Key, Holds)> {
        let found = related.into_iter().filter(|(listed, holds)| self.resolves(key, listed, holds));
        found.min_by_key(|(found, _)| found != key)
    }

    /// Whether a read of `key` may resolve to `listed`, which has the same multihash.
    fn resolves(&self, key: &Key, listed: &Key, holds: &Holds) -> bool {
        listed == key || self.ignores_codecs || holds.by_multihash || holds.logic.contains(key.split().0)
    }

    /// The holds on the key `listed`, which has this record of its holders.
    fn holds_of(&self, listed: &Key, record: Option<Vec<u8>>) -> io::Result<Holds> {
        let Some(rules) = self.holds else { return Ok(Holds { by_cid: true, ..Holds::default() }) };
        record.map_or_else(|| Ok(rules.unrecorded(listed)), |record| decode(&record))
    }

    /// Whether a delete of `key` by `holder` would release a hold on one of its [`related`](BlockList::related) keys.
    pub(crate) fn is_held_among(&self, related: &[(Key, Holds)], key: &Key, holder: Holder) -> bool {
        related.iter().any(|(listed, holds)| self.without(listed, holds, key, holder) != *holds)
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
            Holder::Logic => {
                let own = key.split().0;
                let is_alias = |prefix: &[u8]| self.ignores_codecs && is_blob_chunk(prefix) == is_blob_chunk(own);
                left.logic.retain(|prefix| prefix != own && !is_alias(prefix));
            }
        }
        left
    }
}

impl BlockList {
    /// Plans to start recording who holds each block, unless the list does so already.
    pub(crate) fn plan_recording_of_holds(&self) -> io::Result<Option<ListEdit<'static>>> {
        if self.rules.holds.is_some() {
            return Ok(None);
        }
        // Blocks that were listed before holds were recorded may belong to a `StateLogic`. Assume so if the application
        // has stored any entries. The application's type can't decide this, since members are upgraded to a
        // `StateLogic` one at a time.
        let has_earlier_state = self.count() > 0 && self.has_any(RowRange::Entries)?;
        Ok(Some(ListEdit::RecordHolds(HoldRules { has_earlier_state, has_adopted_multihashes: false })))
    }

    /// Whether `map` has any entry. This scans across pages, because buffered removals, which differ between members,
    /// can leave the first page empty.
    pub(super) fn has_any(&self, map: RowRange) -> io::Result<bool> {
        let mut pairs = scan(Vec::new(), |first, limit| self.rows.pairs(map, first, limit));
        Ok(pairs.next().transpose()?.is_some())
    }

    /// Returns the listed key that a read of `key` resolves to. It may be another CID with the same multihash.
    pub(crate) fn find(&self, key: &Key) -> io::Result<Option<Key>> {
        if self.has(key)? {
            return Ok(Some(key.clone()));
        }
        if self.rules.looks_up_multihashes() {
            self.begin_alias_search(key)?.finish(key, &self.rows.failure)
        } else {
            Ok(None)
        }
    }

    /// Begins to search for another CID that a read of the unlisted `key` resolves to. Doesn't call the table.
    pub(crate) fn begin_alias_search(&self, key: &Key) -> io::Result<AliasSearch> {
        let mut aliases = Vec::new();
        for alias in self.aliases(key).filter(|alias| alias != key) {
            let listed = self.rows.begin_contains(KeySet::Listed, &alias)?;
            let record = if self.rules.ignores_codecs { RowRead::Known(None) } else { self.begin_holds(&alias)? };
            aliases.push((alias, listed, record));
        }
        Ok(AliasSearch { rules: self.rules.without_deletes(), aliases })
    }

    /// Whether `holder` holds the block `key`, so that a delete by it would release a hold.
    pub(crate) fn is_held(&self, key: &Key, holder: Holder) -> io::Result<bool> {
        Ok(self.rules.is_held_among(&self.related(key)?, key, holder))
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
        self.rules.holds_of(listed, self.begin_holds(listed)?.value(&self.rows.failure)?)
    }

    fn begin_holds(&self, listed: &Key) -> io::Result<RowRead> {
        let may_have_record = self.rules.holds.is_some() && self.has_had_holds;
        if may_have_record { self.rows.begin_get(RowRange::Holds, listed.as_bytes()) } else { Ok(RowRead::Known(None)) }
    }

    /// Plans to add a hold to the key `listed`. If that is `None`, plans to list `key` with the hold.
    pub(crate) fn plan_hold<'a, F: FnOnce(&mut Holds)>(
        &self,
        listed: Option<&'a Key>,
        key: &'a Key,
        add: F,
    ) -> io::Result<impl Iterator<Item = ListEdit<'a>> + use<'a, F>> {
        let (earlier, listing) = match listed {
            Some(listed) => (self.holds(listed)?, ListEdit::BeginChange),
            None => (Holds::default(), self.plan_key(key, Presence::Present)?),
        };
        let mut later = earlier.clone();
        add(&mut later);
        Ok([listing].into_iter().chain(self.plan_holds(listed.unwrap_or(key), &earlier, &later)?))
    }

    /// Plans to change the recorded holders of `key` from `earlier` to `later`. A key that isn't listed has an empty
    /// set of holds.
    pub(crate) fn plan_holds<'a>(
        &self,
        key: &'a Key,
        earlier: &Holds,
        later: &Holds,
    ) -> io::Result<Option<ListEdit<'a>>> {
        let Some(rules) = self.rules.holds else { return Ok(None) };
        let unrecorded = rules.unrecorded(key);
        let needs_record = |holds: &Holds| !holds.is_empty() && *holds != unrecorded;
        if earlier == later || !needs_record(earlier) && !needs_record(later) {
            return Ok(None);
        }
        let record = needs_record(later).then(|| encode(later)).transpose()?;
        self.plan_hold_record(key.as_bytes(), record).map(Some)
    }

    /// Plans to insert or replace the encoded record of a block's holders, or to remove it if `record` is `None`.
    pub(crate) fn plan_hold_record<'a>(&self, key: &'a [u8], record: Option<Vec<u8>>) -> io::Result<ListEdit<'a>> {
        let mut replaced = Vec::new();
        for number in self.views.keys() {
            if self.rows.get(RowRange::ReplacedHolds(*number), key)?.is_none() {
                // A snapshot's frozen view must still see the old record of holds, so save it before it is replaced. An
                // empty value stands for an absent record, since real records are never empty.
                replaced.push((*number, self.rows.get(RowRange::Holds, key)?.unwrap_or_default()));
            }
        }
        Ok(ListEdit::Holds { key, change: self.rows.plan_record(RowRange::Holds, key, record)?, replaced })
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
