//! The transitions into the states of a copy: one `make_…` function for each row of the crate documentation's table.

use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Effect, Effects, LookUp};
use crate::tracker::event::DeletedRowChange;
use crate::tracker::facts::{
    BlockAbsenceVerdict, CopyFacts, CopySet, Presence, SizedBlock, UnlistedKey, UnlistingCause,
};
use crate::tracker::state::removals::multihash_of;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// *Pending*: reads find the block in memory, and the log or the saved state keeps it durable.
    pub(super) fn make_pending(
        &mut self,
        facts: &CopyFacts,
        block: SizedBlock<Block>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        self.pending_writes.insert(&facts.key, block);
        self.clear_missing(facts, effects);
    }

    /// *Stored*: the store has taken these pending blocks, which have `bytes` in total.
    pub(super) fn make_stored(&mut self, keys: &[Key], bytes: usize) {
        for key in keys {
            self.pending_writes.remove(key);
            self.unsettle_reads_of(key);
        }
        self.count_unflushed(keys.len(), bytes);
    }

    /// *Missing*: the listed block is queued for repair. A pending block needs none.
    pub(super) fn make_missing(&mut self, facts: &CopyFacts, effects: &mut Effects<Block, Waiter>) {
        if !self.is_pending(&facts.key) && !facts.is_missing() {
            self.set_row(CopySet::Missing, &facts.key, Presence::Present, effects);
            self.queue.add(&facts.key);
        }
    }

    /// *Lost*: the block is missing, and every member has denied it. An unconfirmed `verdict` is only recorded.
    pub(super) fn make_lost(
        &mut self,
        facts: &CopyFacts,
        verdict: BlockAbsenceVerdict,
        effects: &mut Effects<Block, Waiter>,
    ) {
        self.progress +=
            u64::from(verdict == BlockAbsenceVerdict::Confirmed && facts.absence.is_some_and(|old| old != verdict));
        self.set_verdict(facts, verdict, effects);
    }

    /// *Repaired*: the store has a verified copy of a missing block. The next flush makes it *stored*.
    ///
    /// A joining member's block stays missing, so that a replayed delete spares a file that the member has brought along.
    pub(super) fn make_repaired(&mut self, facts: &CopyFacts, effects: &mut Effects<Block, Waiter>) {
        self.unsettle_reads_of(&facts.key);
        if facts.is_missing() && !self.ownership.is_joining() {
            self.clear_missing(facts, effects);
            self.unflushed.repairs += 1;
            self.progress += 1;
        }
    }

    /// *Deleted*: the key has left the list, and its file waits for its [removal](crate::tracker::removals).
    pub(super) fn make_deleted(&mut self, unlisted: UnlistedKey, effects: &mut Effects<Block, Waiter>) {
        let UnlistedKey { facts, cause, is_write_needed } = unlisted;
        self.counts.listed = self.counts.listed.saturating_sub(1);
        self.clear_missing(&facts, effects);
        // Cancel the block's queued write, unless another CID has the same multihash: the write may be about to repair
        // a file that the two CIDs share. A running write isn't cancelled either. A power cut may tear its file, so a
        // state that was taken before this delete must be saved with the block.
        if self.is_pending(&facts.key) && !is_write_needed && !self.is_being_written(&facts.key) {
            self.pending_writes.remove(&facts.key);
        }
        // Leave the file alone if this member is joining and never stored the block itself: such a file may predate the
        // member, and be meant for adoption.
        if facts.is_missing() && self.ownership.is_joining() {
            return;
        }
        // A restore ends with a scan of all deleted keys instead.
        if cause == UnlistingCause::Delete {
            let waits_for_save = self.has_saved_lists;
            let set = if waits_for_save { &mut self.removals.unsaved } else { &mut self.removals.saved };
            set.insert(multihash_of(&facts.key));
        }
        effects.push(LookUp::DeletedRow(facts.key, DeletedRowChange::Add).into());
    }

    pub(super) fn is_pending(&self, key: &Key) -> bool {
        self.pending_writes.get(key).is_some()
    }

    fn clear_missing(&mut self, facts: &CopyFacts, effects: &mut Effects<Block, Waiter>) {
        if facts.is_missing() {
            self.set_verdict(facts, BlockAbsenceVerdict::Unknown, effects);
            self.set_row(CopySet::Missing, &facts.key, Presence::Absent, effects);
        }
    }

    /// Replaces the group's verdict on a block, if it is missing.
    pub(super) fn set_verdict(
        &mut self,
        facts: &CopyFacts,
        verdict: BlockAbsenceVerdict,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let Some(earlier) = facts.absence.filter(|earlier| *earlier != verdict) else { return };
        for (verdict, presence) in [(earlier, Presence::Absent), (verdict, Presence::Present)] {
            match verdict {
                BlockAbsenceVerdict::Unknown => {}
                BlockAbsenceVerdict::Unconfirmed => self.set_row(CopySet::Unconfirmed, &facts.key, presence, effects),
                BlockAbsenceVerdict::Confirmed => self.set_row(CopySet::Lost, &facts.key, presence, effects),
            }
        }
    }

    /// Adds a key that `set` lacks, or removes one that it has.
    pub(super) fn set_row(
        &mut self,
        set: CopySet,
        key: &Key,
        presence: Presence,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let count = match set {
            CopySet::Missing => &mut self.counts.missing,
            CopySet::Lost => &mut self.counts.lost,
            CopySet::Unconfirmed => &mut self.counts.unconfirmed,
            CopySet::Deleted => &mut self.counts.deleted,
        };
        *count = match presence {
            Presence::Present => count.saturating_add(1),
            Presence::Absent => count.saturating_sub(1),
        };
        if let Some(error) = self.last_error.as_mut().filter(|error| set == CopySet::Missing && error.key == *key) {
            error.is_missing = presence == Presence::Present;
        }
        effects.push(Effect::SetRow(set, key.clone(), presence));
    }
}
