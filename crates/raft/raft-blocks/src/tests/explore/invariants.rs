//! The rules of the crate documentation. They are checked against the files, the log and the saved state, and use the
//! tracker only for what it claims.

use crate::tests::explore::model::{Command, Model, Read};
use crate::tests::explore::store::{Block, BlockSet, Content};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// No file is deleted while the list, a saved state, a running snapshot or an adoption in the log needs it.
    NeededFileStays,
    /// No untracked file is deleted without consent.
    UntrackedFileStays,
    /// Invariant 2: a member that has had a durable copy of a listed block keeps one.
    NoCopyIsGivenUp,
    /// A complete member has joined, can read each listed block that isn't lost, and has a durable copy of it.
    CompleteMemberHasAllBlocks,
    /// Invariant 5: a member denies a block only if it lists the block and has no copy.
    DenialIsTrue,
    /// Invariant 5: a block is lost only if every member has denied it in the current inquiry.
    LossIsDeniedByAll,
    /// Once faults stop, the member becomes complete, stores every block, and deletes the files of deleted blocks.
    WorkGetsDone,
    /// The tracker's counts are those of the rows, each `SetRow` is a change, and an event has at most one action.
    TrackerKeepsItsContract,
}

/// Something that an exploration must reach to be of any use.
#[derive(Clone, Copy, Debug)]
pub(super) enum Situation {
    FileTorn,
    WriteFailed,
    FlushFailed,
    PendingBlockLoaded,
    CheckFoundAbsentFile,
    FileDeleted,
    /// A file that the saved state lists is deleted, since a save has found no space.
    FileDeletedWithoutSave,
    UntrackedFileDeleted,
    RemovalRefused,
    ListedDuringRemoval,
    FileKeptForAlias,
    FileKeptForSnapshot,
    FileKeptWhileJoining,
    ReadRepeated,
    FetchPostponed,
    DeletedDuringFetch,
    BlockDenied,
    DenialUnconfirmed,
    DenialOutdated,
    BlockLost,
    PutSalvaged,
    InstallRepeated,
    MountPointClaimed,
    ReturnedVolumeClaimed,
}

impl Model {
    /// Brings the truth up to date after a step, and checks the rules that hold in every state.
    pub(super) fn check_state(&mut self) {
        let is_complete = self.tracker.status().report.health.is_complete();
        for block in self.bounds().blocks {
            self.observe(block);
            let home = self.truth.home;
            // The member may rely on a peer's store while its own isn't recognised.
            let is_elsewhere = self.bounds().has_recognised_peer && self.has_durable_copy(1 - home, block);
            let is_kept = !self.truth.owed.has(block) || self.has_durable_copy(home, block) || is_elsewhere;
            self.require(is_kept, Rule::NoCopyIsGivenUp);

            let is_claimed = is_complete && self.rows.listed.without(self.rows.lost).has(block);
            if is_claimed && !self.truth.unnoticed.has(block) {
                let is_readable =
                    self.file(block).content == Content::Intact || self.aliases(block).any(|it| self.is_pending(it));
                self.require(
                    is_readable && self.has_durable_copy(self.mounted, block),
                    Rule::CompleteMemberHasAllBlocks,
                );
            }
        }
        self.require(!is_complete || !self.record.is_joining, Rule::CompleteMemberHasAllBlocks);
        self.running.read = self.running.read.map(|read| self.observe_read(read));
        if let Some(mut repair) = self.running.repair {
            repair.read = repair.read.map(|read| self.observe_read(read));
            self.running.repair = Some(repair);
        }
    }

    fn observe(&mut self, block: Block) {
        let file = self.file(block);
        let is_listed = self.rows.listed.has(block);
        if file.is_durable() {
            self.truth.damaged.set(block, false);
            self.truth.unnoticed.set(block, false);
        }
        if !self.record.is_joining && (is_listed || self.saved.listed.has(block)) {
            self.file_mut(block).is_protected = false;
        }
        if is_listed && !self.record.is_joining {
            let is_counted = !self.rows.missing.has(block) && self.running.write.is_none() && self.has_applied_all();
            if is_counted && file.is_durable() && self.mounted == self.truth.home {
                self.truth.owed.set(block, true);
            }
        }
        if !is_listed && file.content == Content::Intact {
            let is_deleted = self.rows.deleted.has(block);
            let is_in_snapshot = self.running.full_snapshot.is_some_and(|list| list.has(block));
            self.note(is_deleted && self.rows.listed.overlaps(self.aliases(block)), Situation::FileKeptForAlias);
            self.note(is_in_snapshot && !self.saved.listed.has(block), Situation::FileKeptForSnapshot);
            self.note(
                self.record.is_joining && self.log.contains(&Command::Delete(block)),
                Situation::FileKeptWhileJoining,
            );
        }
    }

    fn observe_read(&self, read: Read) -> Read {
        let block = read.block;
        let has_file = |volume| self.file_on(volume, block).content == Content::Intact;
        let has_copy = has_file(self.mounted)
            || has_file(self.truth.home)
            || self.is_pending(block)
            || self.log[self.applied..].contains(&Command::Put(block));
        let may_deny = self.rows.listed.has(block) && !has_copy && !self.record.is_joining;
        Read { may_deny: read.may_deny || may_deny, ..read }
    }

    /// Whether the block's bytes would outlast a power cut.
    fn has_durable_copy(&self, volume: usize, block: Block) -> bool {
        self.file_on(volume, block).is_durable()
            || self.saved.pending.overlaps(self.aliases(block))
            || self.aliases(block).any(|alias| self.log.contains(&Command::Put(alias)))
    }

    /// Checks the tracker's decision to delete the file of `block`.
    pub(super) fn check_removal(&mut self, block: Block) {
        let aliases = self.aliases(block);
        let mut needed = self.rows.listed;
        needed.add(self.running.full_snapshot.unwrap_or_default());
        needed.add(self.running.save.map_or(BlockSet::NONE, |save| save.state.listed));
        if let Some(install) = self.install {
            needed.add(install.list);
        } else {
            needed.add(self.saved.listed.without(self.truth.released));
            needed.add(BlockSet::matching(|it| self.log[self.applied..].contains(&Command::Adopt(it))));
            self.note(self.saved.listed.has(block), Situation::FileDeletedWithoutSave);
        }
        let file = self.file(block);
        self.require(!needed.overlaps(aliases), Rule::NeededFileStays);
        self.require(!file.is_protected, Rule::UntrackedFileStays);
        self.note(file.content != Content::Absent, Situation::FileDeleted);
        self.note(self.bounds().brought.has(block), Situation::UntrackedFileDeleted);
    }

    /// Whether the user has allowed the member to delete untracked files.
    pub(super) const fn has_consent(&self) -> bool {
        self.record.may_delete_untracked && !self.record.is_adopting
    }

    /// The copy is gone through no fault of the member, which can't know that before it reads the file.
    pub(super) const fn excuse_damage(&mut self, block: Block) {
        let aliases = self.aliases(block);
        self.truth.owed.remove(aliases);
        self.truth.damaged.add(aliases);
        self.truth.unnoticed.add(aliases);
    }

    /// A catch-up deletes the files of puts that its list lacks only with consent.
    pub(super) const fn note_salvage(&mut self, block: Block) {
        if self.has_consent() && !self.record.is_joining {
            self.file_mut(block).is_protected = false;
        } else if !self.rows.listed.has(block) {
            let index = self.file_index(block);
            self.volumes[0].files[index].may_stay = true;
            self.volumes[1].files[index].may_stay = true;
        }
    }

    /// Checks a state in which the member has nothing left to do.
    pub(super) fn check_idle(&mut self) {
        let status = self.tracker.status();
        let is_complete = status.report.health.is_complete() && status.missing_blocks == Some(0);
        self.require(is_complete && status.report.is_recognised && self.has_applied_all(), Rule::WorkGetsDone);
        for block in self.bounds().blocks {
            let file = self.file(block);
            let is_garbage = file.content != Content::Absent && !self.rows.listed.overlaps(self.aliases(block));
            self.require(!is_garbage || file.may_stay, Rule::WorkGetsDone);
        }
    }
}
