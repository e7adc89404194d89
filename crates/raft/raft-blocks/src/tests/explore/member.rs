//! Mirrors how a member starts, applies its log and installs a snapshot: [`crate::restore`], [`crate::labels`] and the
//! state machine of `blockraft-raft`.

use crate::ownership_record::OwnershipRecord;
use crate::tests::explore::invariants::Situation;
use crate::tests::explore::model::{Command, Install, InstallPhase, Model, Rows, Running};
use crate::tests::explore::owner::{blocks_of, sized_block};
use crate::tests::explore::store::{Block, BlockSet, Content};
use crate::tracker::BlockTracker;
use crate::tracker::effect::Action;
use crate::tracker::event::{CopyEvent, Event};
use crate::tracker::facts::{Durability, MemberFacts, SnapshotOrigin};

impl Model {
    pub(super) fn commit(&mut self, command: Command) {
        match command {
            Command::Put(block) if !self.record.is_joining => self.truth.owed.set(block, true),
            Command::Delete(block) => self.truth.owed.set(block, false),
            Command::Put(_) | Command::Adopt(_) => {}
        }
        self.log.push(command);
        self.apply_next();
    }

    pub(super) fn adopt_own_file(&mut self, block: Block) {
        self.file_mut(block).replace(Content::Intact);
        self.truth.owed.set(block, true);
        self.commit(Command::Adopt(block));
    }

    pub(super) fn apply_next(&mut self) {
        self.apply(self.log[self.applied]);
        self.applied += 1;
    }

    pub(super) fn cut_power(&mut self, contents: [Content; 2]) {
        for (file, content) in self.volumes[self.mounted].files.iter_mut().zip(contents) {
            file.replace(content);
        }
        self.note(contents.contains(&Content::Torn), Situation::FileTorn);
    }

    pub(super) const fn remount(&mut self) {
        if self.mounted != self.truth.home {
            self.abandon(self.mounted);
        }
        self.mounted = 1 - self.mounted;
    }

    /// The member can't clean up a volume that it no longer uses.
    const fn abandon(&mut self, volume: usize) {
        let [first, second] = &mut self.volumes[volume].files;
        first.may_stay = true;
        second.may_stay = true;
    }

    pub(super) fn restart(&mut self) {
        self.volumes.iter_mut().flat_map(|volume| &mut volume.files).for_each(|file| file.end_flush(false));
        // The startup check finds an absent file, but doesn't read the others.
        let absent = BlockSet::matching(|block| self.file(block).content == Content::Absent);
        self.truth.damaged.remove(absent);
        self.truth.unnoticed = self.truth.damaged;
        self.truth.released = BlockSet::NONE;
        self.note(!self.saved.pending.is_empty(), Situation::PendingBlockLoaded);
        self.note(self.install.is_some(), Situation::InstallRepeated);
        self.start();
    }

    pub(super) fn start(&mut self) {
        let saved = self.saved;
        self.running = Running::default();
        self.applied = 0;
        if self.bounds().has_table {
            self.rows =
                Rows { listed: saved.listed, missing: saved.missing, deleted: saved.deleted, ..Rows::default() };
            self.tracker = BlockTracker::new(Durability::Durable, self.rows.counts());
            for block in saved.pending {
                self.handle(Event::Copy(self.facts(block), CopyEvent::Loaded(Some(sized_block(block)))));
            }
            self.attach();
        } else {
            self.rows = Rows::default();
            self.tracker = BlockTracker::new(Durability::Durable, self.rows.counts());
            self.attach();
            self.restore_local_snapshot();
        }
        self.handle(Event::TaskStarted);
        self.handle(Event::PeersSeen { has_recognised_peer: self.bounds().has_recognised_peer });
        if let Some(install) = self.install {
            self.begin_list(install.list);
        }
    }

    fn attach(&mut self) {
        let label = self.volumes[self.mounted].label.map(|claim| claim.to_string());
        let record = self.record.clone();
        self.handle(Event::Attached(MemberFacts { saves_blocks: false, max_log_bytes: 0, record, label }));
        if !self.tracker.status().report.is_recognised {
            self.change_record(OwnershipRecord::note_unrecognised_store);
        }
    }

    fn restore_local_snapshot(&mut self) {
        let saved = self.saved;
        self.handle(Event::RestoreBegan);
        saved.listed.for_each(|block| self.restore_key(block, saved.listed, SnapshotOrigin::Own));
        saved.deleted.for_each(|block| drop(self.handle(Event::DeletedRestored(self.key(block)))));
        saved.missing.for_each(|block| drop(self.handle(Event::MissingRestored(self.key(block)))));
        self.handle(Event::ListRestored(SnapshotOrigin::Own));
        saved.pending.for_each(|block| self.restore_block(block));
        self.handle(Event::RestoreFinished);
    }

    pub(super) fn change_record(&mut self, change: impl FnOnce(&mut OwnershipRecord)) {
        change(&mut self.record);
        self.handle(Event::RecordSaved(self.record.clone()));
    }

    pub(super) fn claim(&mut self) {
        let claims = self.record.claims + 1;
        self.volumes[self.mounted].label = Some(claims);
        self.change_record(|record| {
            record.label = Some(claims.to_string());
            record.claims = claims;
            record.has_run_unrecognised = false;
        });
        self.handle(Event::StoreClaimed);
        let is_new = self.mounted != self.truth.home;
        self.note(is_new, Situation::MountPointClaimed);
        self.note(!is_new, Situation::ReturnedVolumeClaimed);
        self.truth.home = self.mounted;
        self.abandon(1 - self.mounted);
    }

    pub(super) fn begin_check(&mut self) {
        let Some(Action::Check(ticket, keys)) = self.handle(Event::CheckRequested) else { return };
        let absent = BlockSet::matching(|block| !self.is_pending(block) && self.file(block).content == Content::Absent);
        self.running.check = Some((ticket, blocks_of(&keys).and(absent)));
    }

    pub(super) fn end_check(&mut self) {
        let (ticket, absent) = self.running.check.take().unwrap();
        self.note(!absent.is_empty(), Situation::CheckFoundAbsentFile);
        self.handle(Event::NotRead(self.keys(absent), None));
        self.handle(Event::CheckEnded(ticket));
    }

    pub(super) fn begin_install(&mut self, list: BlockSet, put: Option<Block>) {
        self.log.extend(put.map(Command::Put));
        if let Some(block) = put.filter(|_| !self.record.is_joining) {
            self.truth.owed.set(block, true);
        }
        self.truth.owed = self.truth.owed.and(list);
        self.begin_list(list);
    }

    fn begin_list(&mut self, list: BlockSet) {
        self.install = Some(Install { list, phase: InstallPhase::Listing });
        self.begin_inquiry(Event::RestoreBegan);
        self.restore_key(0, list, SnapshotOrigin::Foreign);
    }

    pub(super) fn finish_list(&mut self) {
        let list = self.enter(InstallPhase::Salvaging);
        self.restore_key(1, list, SnapshotOrigin::Foreign);
        self.handle(Event::ListRestored(SnapshotOrigin::Foreign));
    }

    pub(super) fn salvage_log(&mut self) {
        let list = self.enter(InstallPhase::Storing);
        for index in self.applied..self.log.len() {
            if let Command::Put(block) = self.log[index] {
                self.note(list.has(block), Situation::PutSalvaged);
                self.note_salvage(block);
                self.restore_block(block);
            }
        }
        self.applied = self.log.len();
    }

    /// Leaves out the flush of `finish_salvage`, since the save that follows flushes too.
    pub(super) fn finish_salvage(&mut self) {
        self.enter(InstallPhase::Saving);
        self.handle(Event::RestoreFinished);
        self.take_state(None);
    }

    /// Moves the install to `phase`, and returns its list.
    fn enter(&mut self, phase: InstallPhase) -> BlockSet {
        let install = self.install.as_mut().unwrap();
        install.phase = phase;
        install.list
    }
}
