//! Reads the facts about keys from the rows, for the tracker.

use std::io;

use crate::backend::{BlockStoreBackend, PAGE_KEYS};
use crate::key::Key;
use crate::owner::{OwnedState, TrackerEvent};
use crate::rows::{KeyPage, KeySet};
use crate::tracker::effect::{LookUp, RemovalReason};
use crate::tracker::event::Event;
use crate::tracker::facts::{BlockAbsenceVerdict, CopyFacts, CopySet, FileFacts, FileUser, Presence};
use crate::tracker::queue::REPAIR_KEYS_MAX;

impl<B: BlockStoreBackend> OwnedState<B> {
    /// Returns the event that responds to `look_up`.
    pub(super) fn look_up(&self, look_up: LookUp<B::Block>) -> io::Result<TrackerEvent<B>> {
        let rows = &self.list.rows;
        Ok(match look_up {
            LookUp::Copy(key, event) => Event::Copy(self.copy_facts(key)?, event),
            LookUp::FetchedBlocks(blocks) => {
                let found = blocks.into_iter().map(|(key, block)| Ok((self.copy_facts(key)?, block)));
                Event::FetchedBlocksFound(found.collect::<io::Result<_>>()?)
            }
            LookUp::DeletedRow(key, change) => {
                let row = if rows.contains(KeySet::Deleted, &key)? { Presence::Present } else { Presence::Absent };
                Event::DeletedRowFound { key, change, row }
            }
            LookUp::DeletedFiles(multihashes) => {
                let mut keys = Vec::new();
                for alias in multihashes.iter().flat_map(|multihash| self.list.aliases(multihash)) {
                    if rows.contains(KeySet::Deleted, &alias)? {
                        keys.push(alias);
                    }
                }
                Event::FilesFound(RemovalReason::Deleted, self.file_facts(keys)?)
            }
            LookUp::UntrackedFiles(keys) => Event::FilesFound(RemovalReason::Untracked, self.file_facts(keys)?),
            LookUp::DeletedPage { after } => {
                let KeyPage { keys, next } = rows.page(KeySet::Deleted, after.as_ref(), PAGE_KEYS)?;
                Event::DeletedPageFound { files: self.file_facts(keys)?, next }
            }
            LookUp::MissingPage { after } => {
                let KeyPage { keys, next } = rows.page(KeySet::Missing, after.as_ref(), REPAIR_KEYS_MAX)?;
                Event::MissingPageFound { keys, next }
            }
            LookUp::ListedPage { after } => {
                let KeyPage { keys, next } = rows.page(KeySet::Listed, after.as_ref(), PAGE_KEYS)?;
                Event::ListedPageFound { keys, next }
            }
        })
    }

    fn copy_facts(&self, key: Key) -> io::Result<CopyFacts> {
        let absence = self.absence(&key)?;
        // Only listed blocks are missing, which saves a read.
        Ok(CopyFacts { is_listed: absence.is_some() || self.list.has(&key)?, absence, key })
    }

    /// See [`CopyFacts::absence`].
    pub(super) fn absence(&self, key: &Key) -> io::Result<Option<BlockAbsenceVerdict>> {
        let is_in = |set| self.list.rows.contains(self.key_set(set), key);
        Ok(if !is_in(CopySet::Missing)? {
            None
        } else if is_in(CopySet::Lost)? {
            Some(BlockAbsenceVerdict::Confirmed)
        } else if is_in(CopySet::Unconfirmed)? {
            Some(BlockAbsenceVerdict::Unconfirmed)
        } else {
            Some(BlockAbsenceVerdict::Unknown)
        })
    }

    fn file_facts(&self, keys: Vec<Key>) -> io::Result<Vec<FileFacts>> {
        keys.into_iter().map(|key| Ok(FileFacts { user: self.file_user(&key)?, key })).collect()
    }

    fn file_user(&self, key: &Key) -> io::Result<Option<FileUser>> {
        Ok(if !self.list.needs_multihash(key)? {
            None
        } else if self.list.has(key)? {
            Some(FileUser::ListedKey)
        } else if self.list.first_alias(KeySet::Listed, key)?.is_some() {
            Some(FileUser::ListedAlias)
        } else {
            Some(FileUser::Snapshot)
        })
    }
}
