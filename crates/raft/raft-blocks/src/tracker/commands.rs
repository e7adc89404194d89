//! The effects of commands and restored snapshots on a key.

use std::io;

use crate::backend::{BlockEffect, BlockStoreBackend};
use crate::holds::{Holder, Holds};
use crate::key::Key;
use crate::list::ListRules;
use crate::list::holders::HoldReleaseOutcome;
use crate::recent_deletes::RecentDeletes;
use crate::rows::KeySet;
use crate::tracker::state::{BlockTracker, RestorePhase, StartupPhase};

impl<B: BlockStoreBackend> BlockTracker<B> {
    /// Applies a `BlockNode` command, whose block must already be verified. Returns whether it added or released the
    /// hold of `BlockNode` on the block.
    pub(crate) fn apply(&mut self, key: &Key, effect: BlockEffect<B::Block>) -> io::Result<bool> {
        self.apply_as(Holder::BlockNode, key, effect)
    }

    /// As [`apply`](Self::apply), on behalf of `holder`: either `BlockNode` or the `StateLogic`.
    pub(crate) fn apply_as(&mut self, holder: Holder, key: &Key, effect: BlockEffect<B::Block>) -> io::Result<bool> {
        self.list.rows.begin_change();
        match effect {
            BlockEffect::Put(block) => self.put(holder, key, block),
            BlockEffect::Delete => self.delete(holder, key),
            BlockEffect::Adopt { mark } => Ok(!self.is_void(key, mark) && self.adopt(key)?),
            BlockEffect::AdoptMultihash { mark } => Ok(!self.is_void(key, Some(mark)) && self.adopt_multihash(key)?),
            BlockEffect::IgnoreCodecs => Ok(!core::mem::replace(&mut self.list.rules_mut().ignores_codecs, true)),
        }
    }

    /// See [`BlockList::record_holds`](crate::list::BlockList::record_holds).
    pub(crate) fn record_holds(&mut self) -> io::Result<()> {
        self.list.record_holds()
    }

    /// Gives the `StateLogic` a hold on the block `key`, which keeps it from being deleted. Returns false if the block
    /// isn't replicated.
    pub(crate) fn hold_for_logic(&mut self, key: &Key) -> io::Result<bool> {
        let Some(listed) = self.list.find(key)? else { return Ok(false) };
        self.add_hold(Some(&listed), key, |holds| holds.add(Holder::Logic, key)).map(|()| true)
    }

    /// Applies a put. The block is written to the store even if it is already listed, since a repeated put is how a
    /// caller repairs a damaged copy.
    fn put(&mut self, holder: Holder, key: &Key, block: B::Block) -> io::Result<bool> {
        let (listed, is_new_hold) = self.list_for(holder, key)?;
        if !self.ownership.is_joining() {
            self.add_pending(listed.as_ref().unwrap_or(key), block)?;
        } else if listed.is_none() {
            // A member that is still joining has no vote, so it needn't keep the put's bytes: mark the block as
            // missing, to be fetched later. Since it writes no files, replaying the group's past deletes removes none
            // of the files that were already in its store.
            self.add_missing(key)?;
        }
        Ok(is_new_hold)
    }

    /// Adds `key` to the replicated block list if necessary, and gives `holder` a hold on it. Returns the key under
    /// which the block was already listed, if any, and whether the hold is new.
    fn list_for(&mut self, holder: Holder, key: &Key) -> io::Result<(Option<Key>, bool)> {
        let listed = self.list.find_own(key)?;
        let may_be_held = listed.is_some() || self.list.rules().has_adopted_multihashes();
        let was_held = may_be_held && self.list.is_held(key, holder)?;
        self.add_hold(listed.as_ref(), key, |holds| holds.add(holder, key))?;
        Ok((listed, !was_held))
    }

    /// Adds a hold to the key `listed`. If `listed` is `None`, first inserts `key` into the block list, and adds the
    /// hold to that.
    fn add_hold(&mut self, listed: Option<&Key>, key: &Key, add: impl FnOnce(&mut Holds)) -> io::Result<()> {
        let earlier = match listed {
            Some(listed) => self.list.holds(listed)?,
            None => self.list.insert(key).map(|()| Holds::default())?,
        };
        let mut later = earlier.clone();
        add(&mut later);
        self.list.change_holds(listed.unwrap_or(key), &earlier, &later)
    }

    fn delete(&mut self, holder: Holder, key: &Key) -> io::Result<bool> {
        let HoldReleaseOutcome { was_held, unheld } = self.list.release_holds(key, holder)?;
        // Decide whether this delete cancels a concurrent adoption of the block. Once holders are recorded, a delete by
        // the `StateLogic` does so only if it actually removes the block from the list.
        let voids_adoption = holder == Holder::BlockNode || self.list.rules().holds.is_none() || !unheld.is_empty();
        if voids_adoption && self.list.rules().recent_deletes.is_some() {
            self.list.rules_mut().recent_deletes.iter_mut().for_each(|deletes| deletes.push(key));
        }
        for listed in unheld {
            if self.unlist(&listed)? {
                self.removals.add(&listed, self.has_saved_lists);
            }
        }
        Ok(was_held)
    }

    /// Whether an adoption must be ignored because its block may have been deleted since `mark`. An adoption from
    /// release 0.6 has no mark, and is never ignored.
    fn is_void(&mut self, key: &Key, mark: Option<u64>) -> bool {
        let Some(mark) = mark else { return false };
        if self.list.rules().recent_deletes.is_none() {
            self.list.rules_mut().recent_deletes = Some(RecentDeletes::new());
        }
        let deletes = self.list.rules().recent_deletes.as_ref();
        !deletes.is_some_and(|deletes| deletes.is_untouched_since(mark, key))
    }

    fn adopt(&mut self, key: &Key) -> io::Result<bool> {
        let (listed, is_new_hold) = self.list_for(Holder::BlockNode, key)?;
        if listed.is_none() {
            self.add_missing(key)?;
        }
        Ok(is_new_hold)
    }

    /// Applies an adoption by multihash. The hold is added to any one listed key with that multihash, since all such
    /// keys share the adopted file.
    fn adopt_multihash(&mut self, key: &Key) -> io::Result<bool> {
        if self.list.rules().holds.is_none() || self.list.rules().ignores_codecs {
            return self.adopt(key);
        }
        if !self.list.rules().has_adopted_multihashes() {
            self.list.rules_mut().holds.iter_mut().for_each(|rules| rules.has_adopted_multihashes = true);
        }
        let related = self.list.related(key)?;
        if related.iter().any(|(_, holds)| holds.by_multihash) {
            return Ok(false);
        }
        self.add_hold(related.first().map(|(listed, _)| listed), key, |holds| holds.by_multihash = true)?;
        if related.is_empty() {
            self.add_missing(key)?;
        }
        Ok(related.iter().all(|(_, holds)| !holds.by_cid))
    }

    /// Removes a listed key. Returns whether its file is now to be deleted.
    fn unlist(&mut self, key: &Key) -> io::Result<bool> {
        self.list.remove(key)?;
        let was_missing = self.clear_missing(key)?;
        // Cancel the deleted block's queued write, unless another listed CID has the same multihash: the write may be
        // about to repair a file that the two CIDs share.
        if self.pending_writes.get(key).is_some() && !self.list.needs_multihash(key)? {
            self.pending_writes.remove(key);
        }
        // Don't schedule the deleted block's file for removal if this member is joining and never stored the block
        // itself: such a file may predate the member, and be meant for adoption.
        if was_missing && self.ownership.is_joining() {
            return Ok(false);
        }
        self.list.rows.set(KeySet::Deleted, key, true).map(|_| true)
    }

    /// Begins to replace the block list and its settings with those of a snapshot. From now on, that snapshot is the
    /// member's saved state.
    pub(crate) fn begin_restore(&mut self, rules: ListRules) {
        self.install = RestorePhase::Listing;
        self.restores += 1;
        self.list.rows.begin_change();
        if *self.list.rules() != rules {
            *self.list.rules_mut() = rules;
        }
        self.begin_inquiry();
    }

    /// See [`BlockList::set_hold_record`](crate::list::BlockList::set_hold_record).
    pub(crate) fn restore_holds(&mut self, key: &[u8], record: Option<Vec<u8>>) -> io::Result<()> {
        self.list.set_hold_record(key, record)
    }

    /// Adds a key from the snapshot that the block list lacks. The block is marked as missing, unless this member wrote
    /// the snapshot, which implies that its store has a copy.
    pub(crate) fn restore_key(&mut self, key: &Key, is_own_snapshot: bool) -> io::Result<()> {
        self.list.insert(key)?;
        if is_own_snapshot { Ok(()) } else { self.add_missing(key) }
    }

    /// Removes a key from the block list during a restore, because the snapshot doesn't contain it.
    pub(crate) fn drop_key(&mut self, key: &Key) -> io::Result<()> {
        self.unlist(key).map(drop)
    }

    /// Records a file that was still to be deleted when this member's own snapshot was taken.
    pub(crate) fn restore_deleted(&mut self, key: &Key) -> io::Result<()> {
        self.list.note_prefix(key);
        self.list.rows.set(KeySet::Deleted, key, true).map(drop)
    }

    /// Records that the block list now equals that of the snapshot that is being restored.
    pub(crate) fn list_restored(&mut self, is_own_snapshot: bool) {
        self.install = RestorePhase::Storing;
        self.removals.request_scan();
        if is_own_snapshot {
            self.stage = StartupPhase::Replaying { needs_check: true };
        }
    }

    /// Restores the block of a put from a full snapshot, or from a log that a snapshot has replaced. The block must be
    /// verified.
    ///
    /// A put counts as durable once a majority has it in the log, so no member may drop such a copy when it installs a
    /// snapshot that has only the list.
    pub(crate) fn restore_block(&mut self, key: &Key, block: B::Block) -> io::Result<()> {
        match self.list.find_own(key)? {
            Some(listed) => self.add_pending(&listed, block),
            None if self.ownership.is_joining() => Ok(()),
            None => {
                // If another CID with the same multihash is listed, rewrite its block: an earlier process may have
                // begun this put, and a power cut may have torn the file that both CIDs share.
                if let Some(alias) = self.list.first_alias(KeySet::Listed, key)? {
                    self.add_pending(&alias, block)?;
                }
                // The restored list doesn't have this put's block, so its file would be removed. Keep it if untracked
                // files are protected: the put may never have been committed, and the file may predate it.
                if self.ownership.record.protects_untracked() {
                    return Ok(());
                }
                self.restore_deleted(key).map(|()| self.removals.request_scan())
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn is_restoring(&self) -> bool {
        self.install != RestorePhase::Finished
    }

    pub(crate) const fn finish_restore(&mut self) {
        self.install = RestorePhase::Finished;
    }
}
