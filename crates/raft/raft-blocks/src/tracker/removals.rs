//! Decides when the file of a deleted block is removed from the store.
//!
//! A key that leaves the list enters the set [`KeySet::Deleted`], and stays there until its file is gone. A store may keep one file
//! for several CIDs, so every condition is about the multihash.

use std::io;

use crate::backend::{BlockStoreBackend, PAGE_KEYS};
use crate::key::Key;
use crate::rows::KeySet;
use crate::tracker::state::removals::{BoundedMultihashSet, RemovalScan, multihash_of};
use crate::tracker::state::schedule::StoreJob;
use crate::tracker::state::{BlockTracker, RestorePhase, StartupPhase};

impl<B: BlockStoreBackend> BlockTracker<B> {
    /// Whether a saved state may list a block that has been deleted since.
    pub(crate) fn has_unsaved_deletes(&self) -> bool {
        !self.removals.unsaved.is_empty() || !self.removals.saving.is_empty()
    }

    /// Whether the saved state still lists already removed files as due for removal, so that the next start would
    /// delete them again.
    pub(crate) const fn has_stale_rows(&self) -> bool {
        self.removals.has_stale_rows
    }

    pub(super) fn is_save_due(&self) -> bool {
        self.stage == StartupPhase::Saving || self.has_unsaved_deletes() || self.removals.has_stale_rows
    }

    /// Records that the member is about to save its state. The deletes of an earlier save that failed are carried over
    /// to this one.
    pub(crate) fn begin_save(&mut self) -> StartedListSave {
        self.removals.saving.append(core::mem::take(&mut self.removals.unsaved));
        StartedListSave { ends_start: self.stage == StartupPhase::Saving, removal_events: self.removals.events }
    }

    /// Records a successful save: the next start begins from a state that is at least as new as that at
    /// [`begin_save`](Self::begin_save).
    pub(crate) fn saved(&mut self, save: &StartedListSave) {
        self.removals.saved.append(core::mem::take(&mut self.removals.saving));
        self.removals.has_stale_rows &= save.removal_events != self.removals.events;
        if save.ends_start && self.stage == StartupPhase::Saving {
            self.stage = StartupPhase::Ready;
        }
    }

    /// Records that the save has failed for lack of space. The files are deleted all the same, since that may be the
    /// only way to make space, and the log has their deletes.
    pub(crate) fn save_refused(&mut self) {
        self.removals.saved.append(core::mem::take(&mut self.removals.saving));
    }

    /// Whether files should be removed now. Removal waits until the member has caught up, because the rest of its log
    /// may adopt a file whose delete it has just replayed. It needn't wait while a snapshot is being stored, since the
    /// snapshot is newer than everything the member has applied.
    pub(crate) fn is_removal_due(&self) -> bool {
        let may_remove = match self.install {
            RestorePhase::Listing => false,
            RestorePhase::Storing => true,
            RestorePhase::Finished => self.has_caught_up() || !self.has_saved_lists,
        };
        let has_candidates = !self.removals.saved.is_empty() || self.removals.scan.is_some();
        may_remove && has_candidates && self.list.rows.count(KeySet::Deleted) > 0
    }

    /// Returns the next batch of keys whose files should be deleted now. The caller must make no other write to the
    /// store until it has called [`removed`](Self::removed).
    pub(crate) fn begin_removal(&mut self) -> io::Result<Vec<Key>> {
        let mut keys = Vec::new();
        for key in if self.is_removal_due() { self.next_candidates()? } else { Vec::new() } {
            if self.list.has(&key)? {
                self.list.rows.set(KeySet::Deleted, &key, false)?;
            } else if self.is_unneeded(&key)? {
                self.pending_writes.remove(&key);
                keys.push(key);
            }
        }
        self.removals.events += 1;
        Ok(keys)
    }

    /// As [`begin_removal`](Self::begin_removal), for files that the caller has found in the store.
    pub(crate) fn begin_removal_of(&mut self, untracked: &[Key]) -> io::Result<Vec<Key>> {
        if self.ownership.record.is_adopting {
            return Err(io::Error::other(
                "an adoption at this member hasn't finished, so untracked blocks may be the only copies: repeat `adopt`, or \
                 call `give_up_untracked`",
            ));
        }
        if !self.ownership.record.may_delete_untracked {
            return Err(io::Error::other(
                "this member's store may have blocks that it has never listed, and they may be the only copies: adopt those \
                 that you need, and then call `give_up_untracked`",
            ));
        }
        let mut keys = Vec::new();
        for key in untracked {
            if self.is_unneeded(key)? {
                keys.push(key.clone());
            } else if self.list.first_alias(KeySet::Listed, key)?.is_none() {
                self.restore_deleted(key)?;
            }
        }
        self.removals.events += 1;
        Ok(keys)
    }

    /// Records that the store has deleted the files of `keys`.
    pub(crate) fn removed(&mut self, keys: &[Key]) -> io::Result<()> {
        self.removals.events += 1;
        // Keep a key in the deleted set if its file may exist after all: a block that was put again meanwhile may get a
        // new file, and an unrecognised store may be standing in for an unmounted volume that still has the file.
        for key in keys.iter().filter(|key| self.pending_writes.get(key).is_none() && self.ownership.is_recognised()) {
            let had_row = self.list.rows.set(KeySet::Deleted, key, false)?;
            self.removals.has_stale_rows |= had_row && self.has_saved_lists;
        }
        if let Some(schedule) = self.schedule.as_mut().filter(|_| !keys.is_empty()) {
            schedule.end_pause(StoreJob::Store);
        }
        Ok(())
    }

    /// Whether no saved state, no snapshot that is being written, and no listed CID needs the file of `key`.
    fn is_unneeded(&self, key: &Key) -> io::Result<bool> {
        let multihash = multihash_of(key);
        let is_in_saved_state = self.removals.unsaved.contains(&multihash) || self.removals.saving.contains(&multihash);
        Ok(!is_in_saved_state && !self.list.needs_multihash(key)?)
    }

    /// Returns the next deleted keys to consider for file removal. A key whose file is still needed is considered again
    /// after the other CID that needs it is deleted, or the snapshot that needs it is released.
    fn next_candidates(&mut self) -> io::Result<Vec<Key>> {
        if self.removals.saved.has_overflowed {
            self.removals.saved = BoundedMultihashSet::default();
            self.removals.request_scan();
        }
        if let Some(RemovalScan { after }) = self.removals.scan.take() {
            let page = self.list.rows.page(KeySet::Deleted, after.as_ref(), PAGE_KEYS)?;
            self.removals.scan = page.next.map(|next| RemovalScan { after: Some(next) });
            return Ok(page.keys);
        }
        let mut keys = Vec::new();
        while keys.len() < PAGE_KEYS
            && let Some(multihash) = self.removals.saved.known.pop_first()
        {
            for alias in self.list.aliases(&multihash) {
                if self.list.rows.contains(KeySet::Deleted, &alias)? {
                    keys.push(alias);
                }
            }
        }
        Ok(keys)
    }
}

/// The tracker's state when a save of the block list began, to be passed to `saved` once it succeeds.
pub(crate) struct StartedListSave {
    ends_start: bool,
    removal_events: u64,
}
