//! Mirrors the reads and repairs of [`crate::reads`], [`crate::repair`] and [`crate::fetch_protocol`], with one peer.

use core::time::Duration;
use std::io::ErrorKind;

use crate::tests::explore::invariants::{Rule, Situation};
use crate::tests::explore::model::{Model, Read, Repair, Response};
use crate::tests::explore::owner::{blocks_of, sized_block};
use crate::tests::explore::steps::Outcome;
use crate::tests::explore::store::{Block, BlockSet, Content};
use crate::tests::explore::work::fault;
use crate::tracker::effect::Action;
use crate::tracker::event::{CopySource, Event, ReadPurpose, ReadResult, WriteRequest};
use crate::tracker::facts::BlockAbsenceVerdict;

impl Model {
    fn begin_read(&mut self, block: Block, purpose: ReadPurpose, outcome: Outcome) -> Option<Read> {
        let Some(Action::Read(ticket)) = self.handle(Event::ReadRequested(self.key(block), purpose)) else {
            return None;
        };
        let result = if self.is_pending(block) {
            ReadResult::Intact
        } else if outcome == Outcome::Failed {
            ReadResult::Failed
        } else if self.file(block).content == Content::Intact {
            ReadResult::Intact
        } else {
            ReadResult::Absent
        };
        Some(Read { ticket, block, result, may_deny: false })
    }

    fn end_read(&mut self, read: Read) -> Option<Action<Block, ()>> {
        let Read { ticket, block, result, may_deny } = read;
        if result != ReadResult::Intact {
            self.report_unread(block, result);
        }
        let action = self.handle(Event::ReadEnded { ticket, key: self.key(block), result });
        let is_denied = action == Some(Action::Deny(BlockAbsenceVerdict::Confirmed));
        self.require(!is_denied || may_deny, Rule::DenialIsTrue);
        self.note(is_denied, Situation::BlockDenied);
        self.note(action == Some(Action::Deny(BlockAbsenceVerdict::Unconfirmed)), Situation::DenialUnconfirmed);
        self.note(action == Some(Action::ReadAgain), Situation::ReadRepeated);
        action
    }

    fn report_unread(&mut self, block: Block, result: ReadResult) {
        // A running read may have verified the copy before it was damaged.
        if self.running.repair.is_none_or(|repair| repair.read.is_none()) {
            self.truth.unnoticed.set(block, false);
        }
        let fault = (result == ReadResult::Failed).then(|| fault(ErrorKind::Other));
        self.handle(Event::NotRead(vec![self.key(block)], fault));
    }

    pub(super) fn begin_read_for_peer(&mut self, block: Block, outcome: Outcome) {
        self.running.read = self.begin_read(block, ReadPurpose::Serve, outcome);
    }

    pub(super) fn end_read_for_peer(&mut self) {
        let read = self.running.read.take().unwrap();
        self.end_read(read);
    }

    pub(super) fn wait_for_repair(&mut self, block: Block, outcome: Outcome) {
        self.report_unread(block, if outcome == Outcome::Failed { ReadResult::Failed } else { ReadResult::Absent });
        self.handle(Event::ReadWaits { key: self.key(block), source: CopySource::Repair, waiter: () });
    }

    pub(super) fn begin_repair(&mut self) {
        let Some(Action::Repair(ticket, keys)) = self.handle(Event::RepairRequested { peers: 1 }) else { return };
        let blocks = blocks_of(&keys).and(self.rows.missing);
        let absent = blocks.and(BlockSet::matching(|block| self.file(block).content == Content::Absent));
        self.running.repair = Some(Repair {
            ticket,
            to_read: blocks.without(absent),
            absent,
            wanted: absent,
            unreadable: BlockSet::NONE,
            read: None,
            own_verdicts: [BlockAbsenceVerdict::Unknown; 2],
            response: None,
            is_outdated: false,
        });
    }

    const fn repair(&mut self) -> &mut Repair {
        self.running.repair.as_mut().unwrap()
    }

    pub(super) fn begin_repair_read(&mut self, outcome: Outcome) {
        let block = self.repair().to_read.next().unwrap();
        if self.rows.missing.has(block) {
            self.repair().read = self.begin_read(block, ReadPurpose::Verify, outcome);
        }
    }

    pub(super) fn end_repair_read(&mut self) {
        let read = self.repair().read.take().unwrap();
        let action = self.end_read(read);
        let repair = self.repair();
        repair.wanted.set(read.block, read.result != ReadResult::Intact);
        repair.unreadable.set(read.block, read.result == ReadResult::Failed);
        if let Some(Action::Deny(verdict)) = action {
            repair.own_verdicts[read.block] = verdict;
        } else if action == Some(Action::ReadAgain) {
            repair.to_read.set(read.block, true);
        }
    }

    pub(super) fn take_response(&mut self, response: Response) {
        self.handle(Event::FetchBegan);
        let repair = self.repair();
        repair.response = Some(response);
        repair.to_read = core::mem::take(&mut repair.absent);
        let wanted = repair.wanted;
        if response == Response::Blocks {
            self.note(!wanted.without(self.rows.listed).is_empty(), Situation::DeletedDuringFetch);
            self.begin_write(WriteRequest::Fetched(
                wanted.map(|block| (self.key(block), sized_block(block))).collect(),
            ));
        }
    }

    /// The flush that follows a fetch is left to the job that is due once the batch has ended.
    pub(super) fn end_repair(&mut self) {
        let repair = self.running.repair.take().unwrap();
        let is_denied = repair.response == Some(Response::Denial);
        let of_peer = if is_denied { BlockAbsenceVerdict::Confirmed } else { BlockAbsenceVerdict::Unknown };
        let verdicts = repair.wanted.map(|block| (self.key(block), vec![of_peer, repair.own_verdicts[block]]));
        let lost_before = self.rows.lost;
        self.handle(Event::MembersAsked(repair.ticket, verdicts.collect()));
        for block in self.rows.lost.without(lost_before) {
            let is_denied_by_all = is_denied && repair.own_verdicts[block] == BlockAbsenceVerdict::Confirmed;
            self.require(is_denied_by_all && !repair.is_outdated, Rule::LossIsDeniedByAll);
            self.note(true, Situation::BlockLost);
        }
        self.note(is_denied && repair.is_outdated, Situation::DenialOutdated);
        self.handle(Event::RepairEnded(repair.ticket));
    }

    /// Lets the pause before a retry pass, and then resets the schedule, so that times are no part of the state.
    pub(super) fn retry_repairs(&mut self) {
        for now in [Duration::ZERO, Duration::from_secs(60)] {
            while let Some(Action::StartJob(_)) = self.handle(Event::JobRequested { now }) {}
        }
        self.handle(Event::TaskStarted);
    }

    /// Passes on an event after which earlier denials don't count.
    pub(super) fn begin_inquiry(&mut self, event: Event<Block, ()>) {
        self.running.repair.iter_mut().for_each(|repair| repair.is_outdated = true);
        self.handle(event);
        self.require(self.rows.lost.is_empty(), Rule::LossIsDeniedByAll);
    }
}
