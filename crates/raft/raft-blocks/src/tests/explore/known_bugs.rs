//! The bugs that the exploration has found, and that aren't fixed yet.
//!
//! Each has one exception from the rules, as narrow as possible, so that the search can go on to find others. A test
//! shows each bug by removing its exception. Whoever fixes a bug deletes both.

use crate::tests::explore::model::{Command, Model, WriteKind};
use crate::tests::explore::store::{Block, BlockSet, Content};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KnownBug {
    /// A read finds no file. Before it ends, the block is listed and stored, or the store is claimed. The member then
    /// denies a block of which it has a copy.
    OutdatedReadDenies,
    /// A pending block is deleted after a state that lists it was taken, so that state is saved without a copy. A power
    /// cut tears the file. A received list that has the block again replaces the log with the delete, and the member
    /// trusts the torn file.
    ListRevivesTornFile,
    /// A peer's copy, or a pending block that was deleted meanwhile, is written over a file that has become intact
    /// since. If the store really writes it again, nothing protects the copy from a power cut until the next flush.
    UnloggedWriteReplacesCopy,
}

impl Model {
    fn tolerates(&self, bug: KnownBug) -> bool {
        self.bounds().shown_bug != Some(bug)
    }

    /// Called when `blocks` are listed, or their store is claimed.
    pub(super) fn excuse_outdated_reads(&mut self, blocks: BlockSet) {
        if self.tolerates(KnownBug::OutdatedReadDenies) {
            let of_repair = self.running.repair.as_mut().and_then(|repair| repair.read.as_mut());
            for read in self.running.read.iter_mut().chain(of_repair) {
                read.may_deny |= blocks.has(read.block);
            }
        }
    }

    /// Called before `list` replaces the member's list.
    pub(super) fn excuse_revived_files(&mut self, list: BlockSet) {
        for block in list.and(self.rows.listed) {
            let is_deleted = self.log[self.applied..].contains(&Command::Delete(block));
            if is_deleted && self.file(block).content == Content::Torn && self.tolerates(KnownBug::ListRevivesTornFile)
            {
                self.excuse_damage(block);
            }
        }
    }

    /// Called before `block` is written to the store.
    pub(super) fn excuse_unlogged_write(&mut self, block: Block, kind: WriteKind) {
        let is_unlogged = kind == WriteKind::Fetched || !self.is_pending(block);
        let is_rewritten = self.bounds().rewrites_files && self.file(block).content == Content::Intact;
        if is_unlogged && is_rewritten && self.tolerates(KnownBug::UnloggedWriteReplacesCopy) {
            self.excuse_damage(block);
        }
    }
}
