//! What commands and restored snapshots do to a copy.

use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Effects, LookUp};
use crate::tracker::event::DeletedRowChange;
use crate::tracker::facts::{CopyFacts, SizedBlock, SnapshotOrigin};
use crate::tracker::state::{RestorePhase, StartupPhase};

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// The block is written to the store even if it was already listed, since a repeated put is how a caller repairs a
    /// damaged copy.
    pub(super) fn put(&mut self, facts: &CopyFacts, block: SizedBlock<Block>, effects: &mut Effects<Block, Waiter>) {
        self.counts.listed += u64::from(!facts.is_listed);
        if !self.ownership.is_joining() {
            self.make_pending(facts, block, effects);
        } else if !facts.is_listed {
            // A member that is still joining has no vote, so it needn't keep the put's bytes: mark the block as
            // missing, to be fetched later. Since it writes no files, replaying the group's past deletes removes none
            // of the files that were already in its store.
            self.make_missing(facts, effects);
        }
    }

    pub(super) fn adopt(&mut self, facts: &CopyFacts, effects: &mut Effects<Block, Waiter>) {
        self.counts.listed += 1;
        self.unsettle_reads_of(&facts.key);
        self.make_missing(facts, effects);
    }

    /// A block with damaged bytes is skipped. The startup check then finds it missing from the store, and has it
    /// repaired.
    pub(super) fn load_pending(
        &mut self,
        facts: &CopyFacts,
        block: Option<SizedBlock<Block>>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        if let Some(block) = block {
            self.make_pending(facts, block, effects);
        }
        self.unflushed.in_table.insert(facts.key.clone());
    }

    pub(super) fn begin_restore(&mut self, effects: &mut Effects<Block, Waiter>) {
        self.restore = RestorePhase::Listing;
        self.unsettle_all_reads();
        // The snapshot may list a block again that was deleted since the saved state, which still trusts its file. If a
        // power cut tore a fetched copy, the next start would repeat the restore on that state, and not notice.
        if self.has_unsaved_deletes() || self.removals.was_save_refused {
            self.has_unsaved_restore = true;
            self.saves.values_mut().for_each(|save| save.follows_restore = false);
        }
        self.begin_inquiry(effects);
    }

    pub(super) fn restore_key(
        &mut self,
        facts: &CopyFacts,
        origin: SnapshotOrigin,
        effects: &mut Effects<Block, Waiter>,
    ) {
        self.counts.listed += 1;
        if origin == SnapshotOrigin::Foreign {
            self.make_missing(facts, effects);
        }
    }

    pub(super) fn list_restored(&mut self, origin: SnapshotOrigin) {
        self.restore = RestorePhase::Storing;
        self.removals.request_scan();
        if origin == SnapshotOrigin::Own {
            self.restart_check(StartupPhase::Replaying { needs_check: true });
        }
    }

    pub(super) fn restore_unlisted_put(
        &mut self,
        key: Key,
        alias: Option<(CopyFacts, SizedBlock<Block>)>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        if self.ownership.is_joining() {
            return;
        }
        // If another CID with the same multihash is listed, rewrite its block: an earlier process may have begun this
        // put, and a power cut may have torn the file that both CIDs share.
        if let Some((alias, block)) = alias {
            self.make_pending(&alias, block, effects);
        }
        // The restored list doesn't have this put's block, so its file would be removed. Keep it if untracked files are
        // protected: the put may never have been committed, and the file may predate it.
        if self.ownership.record.protects_untracked() {
            return;
        }
        effects.push(LookUp::DeletedRow(key, DeletedRowChange::Add).into());
        self.removals.request_scan();
    }
}
