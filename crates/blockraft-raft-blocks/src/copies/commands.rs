//! What a command or a restored snapshot does to a key.

use std::io;

use crate::backend::{Backend, Effect};
use crate::copies::state::{Copies, Install, Stage};
use crate::key::Key;
use crate::list::Rules;
use crate::recent_deletes::RecentDeletes;
use crate::rows::Set;

impl<B: Backend> Copies<B> {
    /// Applies a command whose block is verified. Returns whether it changed the list.
    pub(crate) fn apply(&mut self, key: &Key, effect: Effect<B::Block>) -> io::Result<bool> {
        self.list.rows.begin_change();
        match effect {
            Effect::Put(block) => self.put(key, block),
            Effect::Delete => self.delete(key),
            Effect::Adopt { mark } => self.adopt(key, mark),
            Effect::IgnoreCodecs => Ok(!core::mem::replace(&mut self.list.rules_mut().ignores_codecs, true)),
        }
    }

    /// A put of a listed block is stored again, since that is how a caller repairs it.
    fn put(&mut self, key: &Key, block: B::Block) -> io::Result<bool> {
        let listed = self.list.find(key)?;
        let is_new = listed.is_none();
        if is_new {
            self.list.toggle(key, true)?;
        }
        if !self.ownership.is_joining() {
            self.hold(&listed.unwrap_or_else(|| key.clone()), block)?;
        } else if is_new {
            // This member has no vote yet. It stores nothing, so the deletes of the group's past find no file of its own.
            self.add_missing(key)?;
        }
        Ok(is_new)
    }

    fn delete(&mut self, key: &Key) -> io::Result<bool> {
        if self.list.rules().recent_deletes.is_some() {
            self.list.rules_mut().recent_deletes.iter_mut().for_each(|deletes| deletes.push(key));
        }
        let mut was_listed = false;
        while let Some(listed) = self.list.find(key)? {
            if self.unlist(&listed)? {
                self.removals.add(&listed, self.has_saved_lists);
            }
            was_listed = true;
        }
        Ok(was_listed)
    }

    /// An adoption of release 0.6 has no mark, and is never void.
    fn adopt(&mut self, key: &Key, mark: Option<u64>) -> io::Result<bool> {
        if let Some(mark) = mark {
            if self.list.rules().recent_deletes.is_none() {
                self.list.rules_mut().recent_deletes = Some(RecentDeletes::new());
            }
            let deletes = self.list.rules().recent_deletes.as_ref();
            if !deletes.is_some_and(|deletes| deletes.is_untouched_since(mark, key)) {
                return Ok(false);
            }
        }
        let is_new = self.list.find(key)?.is_none();
        if is_new {
            self.list.toggle(key, true)?;
            self.add_missing(key)?;
        }
        Ok(is_new)
    }

    /// Removes a listed key. Returns whether its file is now to be deleted.
    fn unlist(&mut self, key: &Key) -> io::Result<bool> {
        self.list.toggle(key, false)?;
        let was_missing = self.clear_missing(key)?;
        // A held block may be about to replace a file that other CIDs share.
        if self.held.get(key).is_some() && !self.list.needs_multihash(key)? {
            self.held.remove(key);
        }
        // A joining member may have brought such a file along, to adopt it.
        if was_missing && self.ownership.is_joining() {
            return Ok(false);
        }
        self.list.rows.set(Set::Deleted, key, true).map(|_| true)
    }

    /// Begins to replace the state by a snapshot, which is the saved state from now on.
    pub(crate) fn begin_restore(&mut self, rules: Rules) {
        self.install = Install::Listing;
        self.restores += 1;
        self.list.rows.begin_change();
        if *self.list.rules() != rules {
            *self.list.rules_mut() = rules;
        }
        self.begin_inquiry();
    }

    /// Lists a key that only the snapshot has. Only this member's own snapshot vouches for a copy in its store.
    pub(crate) fn restore_key(&mut self, key: &Key, is_own_snapshot: bool) -> io::Result<()> {
        self.list.toggle(key, true)?;
        if is_own_snapshot { Ok(()) } else { self.add_missing(key) }
    }

    /// Removes a listed key that the snapshot lacks.
    pub(crate) fn drop_key(&mut self, key: &Key) -> io::Result<()> {
        self.unlist(key).map(drop)
    }

    /// Records a file that was still to be deleted when this member's own snapshot was taken.
    pub(crate) fn restore_deleted(&mut self, key: &Key) -> io::Result<()> {
        self.list.note_prefix(key);
        self.list.rows.set(Set::Deleted, key, true).map(drop)
    }

    /// The list is now that of the snapshot.
    pub(crate) fn list_restored(&mut self, is_own_snapshot: bool) {
        self.install = Install::Storing;
        self.removals.request_scan();
        if is_own_snapshot {
            self.stage = Stage::Replaying { needs_check: true };
        }
    }

    /// Takes a put from a full snapshot, or from a log that a snapshot has replaced. The block must be verified.
    ///
    /// A put counts as durable once a majority has it in the log, so no member may give such a copy up for a list.
    pub(crate) fn restore_block(&mut self, key: &Key, block: B::Block) -> io::Result<()> {
        match self.list.find(key)? {
            Some(listed) => self.hold(&listed, block),
            None if self.ownership.is_joining() => Ok(()),
            None => {
                // An earlier process may have stored it, and a power cut may then have torn the file of another CID.
                if let Some(alias) = self.list.first_alias(Set::Listed, key)? {
                    self.hold(&alias, block)?;
                }
                self.restore_deleted(key).map(|()| self.removals.request_scan())
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn is_restoring(&self) -> bool {
        self.install != Install::Finished
    }

    pub(crate) const fn finish_restore(&mut self) {
        self.install = Install::Finished;
    }
}
