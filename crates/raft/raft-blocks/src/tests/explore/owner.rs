//! Mirrors [`crate::owner`]: responds to the tracker's look-ups, and changes the rows.

use std::collections::VecDeque;

use crate::key::Key;
use crate::tests::explore::invariants::Rule;
use crate::tests::explore::model::{Command, Model};
use crate::tests::explore::store::{Block, BlockSet};
use crate::tracker::effect::{Action, Effect, LookUp, RemovalReason};
use crate::tracker::event::{CopyEvent, Event};
use crate::tracker::facts::{
    BlockAbsenceVerdict, CopyFacts, CopySet, FileFacts, FileUser, Presence, SizedBlock, SnapshotOrigin, UnlistedKey,
    UnlistingCause,
};

impl Model {
    pub(super) fn handle(&mut self, event: Event<Block, ()>) -> Option<Action<Block, ()>> {
        let mut action = None;
        let mut look_ups = VecDeque::new();
        let mut next = Some(event);
        while let Some(event) = next {
            let mut effects = Vec::new();
            self.tracker.handle(event, &mut effects);
            for effect in effects {
                match effect {
                    Effect::SetRow(set, key, presence) => self.set_row(set, block_of(&key), presence),
                    Effect::ForgetLosses => self.rows.lost = BlockSet::NONE,
                    Effect::ServeReads(..) | Effect::WakeReads(_) => {}
                    Effect::LookUp(look_up) => look_ups.push_back(look_up),
                    Effect::Act(next) => {
                        let is_first = action.replace(next).is_none();
                        self.require(is_first, Rule::TrackerKeepsItsContract);
                    }
                }
            }
            self.require(self.tracker.counts() == self.rows.counts(), Rule::TrackerKeepsItsContract);
            next = look_ups.pop_front().map(|look_up| self.look_up(look_up));
        }
        action
    }

    fn set_row(&mut self, set: CopySet, block: Block, presence: Presence) {
        let rows = match set {
            CopySet::Missing => &mut self.rows.missing,
            CopySet::Lost => &mut self.rows.lost,
            CopySet::Unconfirmed => &mut self.rows.unconfirmed,
            CopySet::Deleted => &mut self.rows.deleted,
        };
        let is_change = rows.has(block) != (presence == Presence::Present);
        rows.set(block, presence == Presence::Present);
        self.require(is_change, Rule::TrackerKeepsItsContract);
    }

    fn look_up(&self, look_up: LookUp<Block>) -> Event<Block, ()> {
        match look_up {
            LookUp::Copy(key, event) => Event::Copy(self.facts(block_of(&key)), event),
            LookUp::FetchedBlocks(blocks) => {
                Event::FetchedBlocksFound(blocks.into_iter().map(|(_, it)| (self.facts(it.block), it)).collect())
            }
            LookUp::DeletedRow(key, change) => {
                let row = if self.rows.deleted.has(block_of(&key)) { Presence::Present } else { Presence::Absent };
                Event::DeletedRowFound { key, change, row }
            }
            LookUp::DeletedFiles(multihashes) => {
                let is_named = |block| multihashes.contains(&Key::new(self.key(block).split().1));
                let deleted = self.rows.deleted.and(BlockSet::matching(is_named));
                Event::FilesFound(RemovalReason::Deleted, self.file_facts(deleted))
            }
            LookUp::UntrackedFiles(keys) => {
                Event::FilesFound(RemovalReason::Untracked, self.file_facts(blocks_of(&keys)))
            }
            // Each set fits into one page.
            LookUp::DeletedPage { .. } => {
                Event::DeletedPageFound { files: self.file_facts(self.rows.deleted), next: None }
            }
            LookUp::MissingPage { .. } => Event::MissingPageFound { keys: self.keys(self.rows.missing), next: None },
            LookUp::ListedPage { .. } => Event::ListedPageFound { keys: self.keys(self.rows.listed), next: None },
        }
    }

    pub(super) fn facts(&self, block: Block) -> CopyFacts {
        let verdict = if self.rows.lost.has(block) {
            BlockAbsenceVerdict::Confirmed
        } else if self.rows.unconfirmed.has(block) {
            BlockAbsenceVerdict::Unconfirmed
        } else {
            BlockAbsenceVerdict::Unknown
        };
        let absence = self.rows.missing.has(block).then_some(verdict);
        CopyFacts { key: self.key(block), is_listed: self.rows.listed.has(block), absence }
    }

    fn file_facts(&self, blocks: BlockSet) -> Vec<FileFacts> {
        blocks.map(|block| FileFacts { key: self.key(block), user: self.file_user(block) }).collect()
    }

    fn file_user(&self, block: Block) -> Option<FileUser> {
        if self.rows.listed.has(block) {
            Some(FileUser::ListedKey)
        } else if self.rows.listed.overlaps(self.aliases(block)) {
            Some(FileUser::ListedAlias)
        } else {
            self.running.full_snapshot.filter(|list| list.overlaps(self.aliases(block))).map(|_| FileUser::Snapshot)
        }
    }

    pub(super) fn apply(&mut self, command: Command) {
        match command {
            Command::Put(block) => self.list(block, CopyEvent::Put(sized_block(block))),
            Command::Adopt(block) if !self.rows.listed.has(block) => self.list(block, CopyEvent::Adopted),
            Command::Delete(block) if self.rows.listed.has(block) => self.unlist(block, UnlistingCause::Delete),
            Command::Adopt(_) | Command::Delete(_) => {}
        }
    }

    fn list(&mut self, block: Block, event: CopyEvent<Block>) {
        let facts = self.facts(block);
        self.rows.listed.set(block, true);
        self.handle(Event::Copy(facts, event));
    }

    fn unlist(&mut self, block: Block, cause: UnlistingCause) {
        self.rows.listed.set(block, false);
        let is_write_needed = self.is_pending(block) && self.file_user(block).is_some();
        self.handle(Event::Unlisted(UnlistedKey { facts: self.facts(block), cause, is_write_needed }));
    }

    /// Makes the list agree with a snapshot's `list` about one block.
    pub(super) fn restore_key(&mut self, block: Block, list: BlockSet, origin: SnapshotOrigin) {
        match (self.rows.listed.has(block), list.has(block)) {
            (true, false) => self.unlist(block, UnlistingCause::Restore),
            (false, true) => self.list(block, CopyEvent::KeyRestored(origin)),
            (true, true) | (false, false) => {}
        }
    }

    pub(super) fn restore_block(&mut self, block: Block) {
        let event = if self.rows.listed.has(block) {
            Event::Copy(self.facts(block), CopyEvent::PutRestored(sized_block(block)))
        } else {
            let alias = self.rows.listed.and(self.aliases(block)).next();
            Event::UnlistedPutRestored {
                key: self.key(block),
                alias: alias.map(|it| (self.facts(it), sized_block(it))),
            }
        };
        self.handle(event);
    }

    /// A CID with a digest of one byte. The two blocks differ in their codec, and unless they share a file, also in
    /// their digest.
    pub(super) fn key(&self, block: Block) -> Key {
        let digest = if self.bounds().shares_file { 0 } else { block as u8 };
        Key::new(&[1, block as u8, 0x12, 1, digest])
    }

    pub(super) fn keys(&self, blocks: BlockSet) -> Vec<Key> {
        blocks.map(|block| self.key(block)).collect()
    }
}

pub(super) fn block_of(key: &Key) -> Block {
    key.as_bytes()[1].into()
}

pub(super) fn blocks_of(keys: &[Key]) -> BlockSet {
    BlockSet::matching(|block| keys.iter().any(|key| block_of(key) == block))
}

pub(super) const fn sized_block(block: Block) -> SizedBlock<Block> {
    SizedBlock { block, bytes: 1 }
}
