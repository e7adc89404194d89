//! Decides when a file is deleted from the store.
//!
//! Only [`BlockTracker::remove_unneeded`] emits [`StoreWrite::DeleteFiles`]. Its candidates are deleted blocks, once
//! [`BlockTracker::is_removal_due`], and untracked files that [`BlockTracker::find_untracked_files`] lets through. The two other
//! variants of [`StoreWrite`] say when a put replaces a file.
//!
//! A key that leaves the list enters the set [`CopySet::Deleted`], and stays there until its file is gone. A store may keep one file
//! for several CIDs, so every condition is about the multihash.

use crate::backend::PAGE_KEYS;
use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effect, Effects, LookUp, RemovalReason, RemovalRefusal, StoreWrite};
use crate::tracker::event::{DeletedRowChange, WriteResult};
use crate::tracker::facts::{CopySet, FileFacts, FileUser, Presence};
use crate::tracker::state::removals::{BoundedMultihashSet, RemovalScan, multihash_of};
use crate::tracker::state::schedule::StoreJob;
use crate::tracker::state::{OpenWrite, RestorePhase};

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// Whether files should be removed now. Removal waits until the member has caught up, because the rest of its log
    /// may adopt a file whose delete it has just replayed. It needn't wait while a snapshot is being stored, since the
    /// snapshot is newer than everything the member has applied.
    pub(super) fn is_removal_due(&self) -> bool {
        let may_remove = match self.restore {
            RestorePhase::Listing => false,
            RestorePhase::Storing => true,
            RestorePhase::Finished => self.has_caught_up() || !self.has_saved_lists,
        };
        let has_candidates = !self.removals.saved.is_empty() || self.removals.scan.is_some();
        may_remove && has_candidates && self.counts.deleted > 0
    }

    /// Looks up the next deleted keys. A key whose file is still needed is considered again after the other CID that
    /// needs it is deleted, or the snapshot that needs it has ended.
    pub(super) fn find_deleted_files(&mut self, effects: &mut Effects<Block, Waiter>) {
        if !self.is_removal_due() {
            return;
        }
        if self.removals.saved.has_overflowed {
            self.removals.saved = BoundedMultihashSet::default();
            self.removals.request_scan();
        }
        let look_up = if let Some(RemovalScan { after }) = &self.removals.scan {
            LookUp::DeletedPage { after: after.clone() }
        } else {
            LookUp::DeletedFiles(
                core::iter::from_fn(|| self.removals.saved.known.pop_first()).take(PAGE_KEYS).collect(),
            )
        };
        effects.push(look_up.into());
    }

    /// Looks up the files that the user wants deleted, unless they may be the only copies of blocks.
    pub(super) fn find_untracked_files(&self, keys: Vec<Key>) -> Effect<Block, Waiter> {
        if self.ownership.record.is_adopting {
            Action::RefuseRemoval(RemovalRefusal::AdoptionUnfinished).into()
        } else if !self.ownership.record.may_delete_untracked {
            Action::RefuseRemoval(RemovalRefusal::NotGivenUp).into()
        } else {
            LookUp::UntrackedFiles(keys).into()
        }
    }

    pub(super) fn remove_page(
        &mut self,
        files: Vec<FileFacts>,
        next: Option<Key>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        self.removals.scan = next.map(|next| RemovalScan { after: Some(next) });
        self.remove_unneeded(RemovalReason::Deleted, files, effects);
    }

    /// Deletes those of `files` that no listed CID, no snapshot that is being written, and no saved state needs.
    pub(super) fn remove_unneeded(
        &mut self,
        reason: RemovalReason,
        files: Vec<FileFacts>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let mut keys = Vec::new();
        for FileFacts { key, user } in files {
            if user.is_none() && !self.may_be_in_saved_state(&key) {
                if reason == RemovalReason::Deleted {
                    self.pending_writes.remove(&key);
                }
                keys.push(key);
                continue;
            }
            match (reason, user) {
                (RemovalReason::Deleted, Some(FileUser::ListedKey)) => {
                    effects.push(LookUp::DeletedRow(key, DeletedRowChange::Cancel).into());
                }
                // The file is deleted later, once the snapshot or the saved state no longer needs it.
                (RemovalReason::Untracked, None | Some(FileUser::Snapshot)) => {
                    effects.push(LookUp::DeletedRow(key, DeletedRowChange::Add).into());
                }
                (RemovalReason::Deleted, None | Some(FileUser::ListedAlias | FileUser::Snapshot))
                | (RemovalReason::Untracked, Some(FileUser::ListedKey | FileUser::ListedAlias)) => {}
            }
        }
        self.note_removal();
        if !keys.is_empty() {
            let ticket = self.writes.issue(OpenWrite::Removal(keys.clone()));
            effects.push(Action::Write(ticket, StoreWrite::DeleteFiles(reason, keys)).into());
        }
    }

    fn may_be_in_saved_state(&self, key: &Key) -> bool {
        let multihash = multihash_of(key);
        self.removals.unsaved.contains(&multihash) || self.removals.saving.contains(&multihash)
    }

    pub(super) fn end_removal(&mut self, keys: Vec<Key>, result: &WriteResult, effects: &mut Effects<Block, Waiter>) {
        self.note_removal();
        if !matches!(result, WriteResult::Done { .. }) {
            return;
        }
        // Keep a key in the deleted set if its file may exist after all: a block that was put again meanwhile may get a
        // new file, and an unrecognised store may be standing in for an unmounted volume that still has the file.
        let gone = keys.into_iter().filter(|key| !self.is_pending(key) && self.ownership.is_recognised());
        effects.extend(gone.map(|key| LookUp::DeletedRow(key, DeletedRowChange::Finish).into()));
        if let Some(schedule) = &mut self.schedule {
            schedule.end_pause(StoreJob::Store);
        }
    }

    pub(super) fn change_deleted_row(
        &mut self,
        key: &Key,
        change: DeletedRowChange,
        row: Presence,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let wanted = if change == DeletedRowChange::Add { Presence::Present } else { Presence::Absent };
        if row != wanted {
            self.set_row(CopySet::Deleted, key, wanted, effects);
            self.removals.has_stale_rows |= change == DeletedRowChange::Finish && self.has_saved_lists;
        }
    }

    pub(super) fn is_removing(&self) -> bool {
        self.writes.values().any(|write| matches!(write, OpenWrite::Removal(_)))
    }

    /// Notes the start or the end of a removal in the running reads and saves.
    fn note_removal(&mut self) {
        self.reads.values_mut().for_each(|read| read.overlaps_removal = true);
        self.saves.values_mut().for_each(|save| save.overlaps_removal = true);
    }
}
