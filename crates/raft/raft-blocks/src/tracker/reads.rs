//! Decides what a read of the store proves.

use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effects, LookUp};
use crate::tracker::event::{CopyEvent, ReadPurpose, ReadResult};
use crate::tracker::facts::{BlockAbsenceVerdict, CopyFacts, StoreFault};
use crate::tracker::state::{OpenRead, RestorePhase, StoreError};
use crate::tracker::ticket::Ticket;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// Any read that gets no intact copy makes a stored block missing.
    pub(super) fn not_read(
        &mut self,
        facts: &CopyFacts,
        fault: Option<StoreFault>,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let is_news = facts.is_listed && !facts.is_missing() && !self.is_pending(&facts.key);
        if is_news {
            self.queue.has_found_damage = true;
            self.make_missing(facts, effects);
        }
        match fault {
            Some(fault) if is_news || facts.is_missing() => {
                self.record_error(StoreError {
                    key: facts.key.clone(),
                    fault,
                    is_missing: true,
                    is_unrepairable: false,
                });
            }
            Some(_) => {}
            None => drop(self.last_error.take_if(|earlier| earlier.key == facts.key)),
        }
    }

    /// Starts a read that may repair or deny a block.
    pub(super) fn begin_read(&mut self, key: Key, purpose: ReadPurpose) -> Action<Block, Waiter> {
        let read = OpenRead {
            key,
            purpose,
            is_unsettled: !self.is_settled() || self.ownership.is_joining(),
            overlaps_removal: self.is_removing(),
        };
        Action::Read(self.reads.issue(read))
    }

    /// Notes that the file of `key` may have appeared, so that no running read of it denies the block.
    pub(super) fn unsettle_reads_of(&mut self, key: &Key) {
        let of_file = self.reads.values_mut().filter(|read| read.key.split().1 == key.split().1);
        of_file.for_each(|read| read.is_unsettled = true);
    }

    pub(super) fn unsettle_all_reads(&mut self) {
        self.reads.values_mut().for_each(|read| read.is_unsettled = true);
    }

    pub(super) fn end_read(
        &mut self,
        ticket: Ticket,
        key: Key,
        result: ReadResult,
        effects: &mut Effects<Block, Waiter>,
    ) {
        let Some(read) = self.reads.redeem(ticket) else { return };
        match result {
            ReadResult::Intact if read.purpose == ReadPurpose::Serve => {}
            ReadResult::Intact if read.overlaps_removal => effects.push(Action::ReadAgain.into()),
            ReadResult::Intact => effects.push(LookUp::Copy(key, CopyEvent::Verified).into()),
            // The log of a joining member may contain puts that it hasn't written to the store.
            ReadResult::Absent if !read.is_unsettled && self.is_settled() && !self.ownership.is_joining() => {
                effects.push(LookUp::Copy(key, CopyEvent::FoundAbsent).into());
            }
            ReadResult::Absent | ReadResult::Failed => {}
        }
    }

    /// Whether a read that finds nothing can prove that the member lacks the block. It can't while the member is
    /// catching up, restoring a snapshot or identifying its store.
    fn is_settled(&self) -> bool {
        self.has_caught_up() && self.restore == RestorePhase::Finished && !self.ownership.is_undecided()
    }

    /// This member's verdict on a block of which it has found no copy.
    pub(super) fn deny(&self, facts: &CopyFacts) -> Action<Block, Waiter> {
        Action::Deny(if !facts.is_missing() {
            BlockAbsenceVerdict::Unknown
        } else if self.ownership.is_recognised() {
            BlockAbsenceVerdict::Confirmed
        } else {
            BlockAbsenceVerdict::Unconfirmed
        })
    }
}
