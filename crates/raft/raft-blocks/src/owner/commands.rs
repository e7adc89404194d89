//! Applies commands and snapshots to the replicated list, and tells the tracker what they mean for this member's copies.

use std::io;

use crate::backend::{BlockEffect, BlockStoreBackend};
use crate::holds::{Holder, Holds};
use crate::key::Key;
use crate::list::ListRules;
use crate::list::edits::ListEdit;
use crate::owner::{OwnerTurn, sized};
use crate::rows::{FrozenRowLayers, KeySet};
use crate::tracker::event::{CopyEvent, Event, FlushResult};
use crate::tracker::facts::{CopyFacts, Presence, SnapshotOrigin, UnlistedKey, UnlistingCause};
use crate::tracker::ticket::Ticket;

pub(crate) enum BlockCommand<Block> {
    /// Replies whether it added or released the holder's hold on the block.
    Change(Holder, BlockEffect<Block>),
    /// Gives the `StateLogic` a hold on the block. Replies false if the block isn't replicated.
    HoldForLogic,
}

/// A change to the list other than a [`BlockCommand`].
pub(crate) enum ListChange<'a, Block> {
    /// Starts recording who holds each block, unless the list does so already.
    RecordHolds,
    /// Sets one of the application's entries, or removes it.
    SetEntry(&'a [u8], Option<Vec<u8>>),
    /// Sets a request record of `Deduplicated`, or removes it.
    SetRequest(&'a [u8], Option<Vec<u8>>),
    /// Ends the transaction at this log position.
    Commit(&'a [u8]),
    /// Seals the current state, so that the next flush writes it to the table.
    Seal,
    /// The store is flushed, and these rows are in the table.
    Flushed(Ticket, Option<&'a FrozenRowLayers>),
    ReleaseView(u64),
    /// Releases the table, and makes all later reads fail.
    Close,

    /// Sets the encoded record of a block's holders to that of a snapshot.
    RestoreHolds(&'a [u8], Option<Vec<u8>>),
    /// Begins to replace the keys with those of a snapshot that has these rules.
    BeginRestore(ListRules),
    /// Adds a key from the snapshot that the list lacks.
    RestoreKey(&'a Key, SnapshotOrigin),
    /// Removes a listed key that the snapshot lacks.
    DropKey(&'a Key),
    /// Restores the verified block of a put from a full snapshot, or from a log that a snapshot has replaced.
    RestoreBlock(&'a Key, Block),
}

impl<B: BlockStoreBackend> OwnerTurn<'_, B> {
    pub(super) fn apply(&mut self, key: &Key, command: BlockCommand<B::Block>) -> io::Result<bool> {
        let BlockCommand::Change(holder, effect) = command else { return self.hold_for_logic(key) };
        match effect {
            BlockEffect::Put(block) => self.put(holder, key, block),
            BlockEffect::Delete => self.delete(holder, key),
            BlockEffect::Adopt { mark } => Ok(!self.is_void(key, mark) && self.adopt(key)?),
            BlockEffect::AdoptMultihash { mark } => Ok(!self.is_void(key, Some(mark)) && self.adopt_multihash(key)?),
            BlockEffect::IgnoreCodecs => {
                let is_new = !self.state.list.rules().ignores_codecs;
                self.edit(ListEdit::IgnoreCodecs);
                Ok(is_new)
            }
        }
    }

    pub(super) fn change_list(&mut self, change: ListChange<'_, B::Block>) -> io::Result<()> {
        let list = &self.state.list;
        let edit = match change {
            ListChange::RecordHolds => list.plan_recording_of_holds()?,
            ListChange::SetEntry(key, value) => Some(list.plan_entry(key, value)?),
            ListChange::SetRequest(key, record) => Some(list.plan_request(key, record)?),
            ListChange::RestoreHolds(key, record) => Some(list.plan_hold_record(key, record)?),
            ListChange::Close => Some(ListEdit::Close),
            ListChange::Commit(position) => return self.commit(position),
            ListChange::Seal => return self.seal(),
            ListChange::Flushed(ticket, rows) => {
                let event = Event::FlushEnded(ticket, FlushResult::Flushed);
                return self.run(rows.map(ListEdit::Forget), event).map(drop);
            }
            ListChange::ReleaseView(view) if list.view_needs_blocks(view) => {
                return self.run([ListEdit::Release(view)], Event::FullSnapshotEnded).map(drop);
            }
            ListChange::ReleaseView(view) => Some(ListEdit::Release(view)),
            ListChange::BeginRestore(rules) => {
                return self.run([ListEdit::ReplaceRules(rules)], Event::RestoreBegan).map(drop);
            }
            ListChange::RestoreKey(key, origin) => {
                let edit = list.plan_key(key, Presence::Present)?;
                let event = Event::Copy(self.facts_before_listing(None, key)?, CopyEvent::KeyRestored(origin));
                return self.run([edit], event).map(drop);
            }
            ListChange::DropKey(key) => return self.unlist(key, UnlistingCause::Restore),
            ListChange::RestoreBlock(key, block) => return self.restore_block(key, block),
        };
        edit.into_iter().for_each(|edit| self.edit(edit));
        Ok(())
    }

    fn put(&mut self, holder: Holder, key: &Key, block: B::Block) -> io::Result<bool> {
        let (listed, was_held) = self.find_held(holder, key)?;
        let edits = self.state.list.plan_hold(listed.as_ref(), key, |holds| holds.add(holder, key))?;
        let facts = self.facts_before_listing(listed.as_ref(), key)?;
        let block = sized::<B>(B::with_key(block, &facts.key)?);
        self.run(edits, Event::Copy(facts, CopyEvent::Put(block))).map(|_| !was_held)
    }

    fn hold_for_logic(&mut self, key: &Key) -> io::Result<bool> {
        let Some(listed) = self.state.list.find(key)? else { return Ok(false) };
        self.add_hold(Some(&listed), key, |holds| holds.add(Holder::Logic, key)).map(|()| true)
    }

    /// Returns the key under which a put of `key` finds the block listed, and whether `holder` holds it.
    fn find_held(&self, holder: Holder, key: &Key) -> io::Result<(Option<Key>, bool)> {
        let list = &self.state.list;
        let listed = list.find_own(key)?;
        let may_be_held = listed.is_some() || list.rules().has_adopted_multihashes();
        Ok((listed, may_be_held && list.is_held(key, holder)?))
    }

    /// Adds a hold to the key `listed`. If that is `None`, lists `key` as an adopted block.
    fn add_hold(&mut self, listed: Option<&Key>, key: &Key, add: impl FnOnce(&mut Holds)) -> io::Result<()> {
        let edits = self.state.list.plan_hold(listed, key, add)?;
        if listed.is_some() {
            edits.for_each(|edit| self.edit(edit));
            return Ok(());
        }
        let facts = self.facts_before_listing(None, key)?;
        self.run(edits, Event::Copy(facts, CopyEvent::Adopted)).map(drop)
    }

    /// The facts about the key `listed`. If that is `None`, those about `key`, which isn't listed yet.
    fn facts_before_listing(&self, listed: Option<&Key>, key: &Key) -> io::Result<CopyFacts> {
        let key = listed.unwrap_or(key);
        Ok(CopyFacts { key: key.clone(), is_listed: listed.is_some(), absence: self.state.absence(key)? })
    }

    fn delete(&mut self, holder: Holder, key: &Key) -> io::Result<bool> {
        self.edit(ListEdit::BeginChange);
        let mut was_held = false;
        let mut unheld = Vec::new();
        for (listed, holds) in self.state.list.related(key)? {
            let left = self.state.list.rules().without(&listed, &holds, key, holder);
            was_held |= left != holds;
            if let Some(edit) = self.state.list.plan_holds(&listed, &holds, &left)? {
                self.edit(edit);
            }
            if left.is_empty() {
                unheld.push(listed);
            }
        }
        // Decide whether this delete cancels a concurrent adoption of the block. Once holders are recorded, a delete by
        // the `StateLogic` does so only if it actually removes the block from the list.
        let rules = self.state.list.rules();
        let voids_adoption = holder == Holder::BlockNode || rules.holds.is_none() || !unheld.is_empty();
        if voids_adoption && rules.recent_deletes.is_some() {
            self.edit(ListEdit::NoteDelete(key));
        }
        unheld.iter().try_for_each(|listed| self.unlist(listed, UnlistingCause::Delete)).map(|()| was_held)
    }

    fn unlist(&mut self, key: &Key, cause: UnlistingCause) -> io::Result<()> {
        let edit = self.state.list.plan_key(key, Presence::Absent)?;
        self.edit(edit);
        let facts = CopyFacts { key: key.clone(), is_listed: false, absence: self.state.absence(key)? };
        let is_write_needed =
            self.state.tracker.pending_block(key).is_some() && self.state.list.needs_multihash(key)?;
        self.run([], Event::Unlisted(UnlistedKey { facts, cause, is_write_needed })).map(drop)
    }

    /// Invariant 6, an adoption undoes no delete: it is ignored if its block may have been deleted since `mark`. An
    /// adoption from release 0.6 has no mark, and is never ignored.
    fn is_void(&mut self, key: &Key, mark: Option<u64>) -> bool {
        self.edit(ListEdit::BeginChange);
        let Some(mark) = mark else { return false };
        if self.state.list.rules().recent_deletes.is_none() {
            self.edit(ListEdit::RecordDeletes);
        }
        let deletes = self.state.list.rules().recent_deletes.as_ref();
        !deletes.is_some_and(|deletes| deletes.is_untouched_since(mark, key))
    }

    fn adopt(&mut self, key: &Key) -> io::Result<bool> {
        let (listed, was_held) = self.find_held(Holder::BlockNode, key)?;
        self.add_hold(listed.as_ref(), key, |holds| holds.add(Holder::BlockNode, key)).map(|()| !was_held)
    }

    /// Applies an adoption by multihash. The hold is added to any one listed key with that multihash, since all such
    /// keys share the adopted file.
    fn adopt_multihash(&mut self, key: &Key) -> io::Result<bool> {
        let rules = self.state.list.rules();
        if rules.holds.is_none() || rules.ignores_codecs {
            return self.adopt(key);
        }
        if !rules.has_adopted_multihashes() {
            self.edit(ListEdit::NoteAdoptedMultihash);
        }
        let related = self.state.list.related(key)?;
        if related.iter().any(|(_, holds)| holds.by_multihash) {
            return Ok(false);
        }
        self.add_hold(related.first().map(|(listed, _)| listed), key, |holds| holds.by_multihash = true)?;
        Ok(related.iter().all(|(_, holds)| !holds.by_cid))
    }

    /// A put counts as durable once a majority has it in the log, so no member may drop such a copy when it installs a
    /// snapshot that has only the list.
    fn restore_block(&mut self, key: &Key, block: B::Block) -> io::Result<()> {
        let listed_as = |listed: Key| {
            let block = sized::<B>(B::with_key(block, &listed)?);
            Ok::<_, io::Error>((self.facts_before_listing(Some(&listed), key)?, block))
        };
        let event = if let Some(listed) = self.state.list.find_own(key)? {
            let (facts, block) = listed_as(listed)?;
            Event::Copy(facts, CopyEvent::PutRestored(block))
        } else {
            let alias = self.state.list.first_alias(KeySet::Listed, key)?.map(listed_as).transpose()?;
            Event::UnlistedPutRestored { key: key.clone(), alias }
        };
        self.run([], event).map(drop)
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        self.state.list.rows.check()?;
        let is_measurement_due = self.state.list.rows.is_measurement_due();
        self.edit(ListEdit::Commit(position));
        if is_measurement_due {
            self.state.list.rows.measure();
        }
        Ok(())
    }

    /// Has no effect on a list in memory.
    pub(super) fn seal(&mut self) -> io::Result<()> {
        if !self.state.list.rows.has_table() {
            return Ok(());
        }
        let edit = self.state.list.plan_seal()?;
        self.run([edit], Event::Sealed).map(drop)
    }
}
