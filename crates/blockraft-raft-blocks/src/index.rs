//! The list of replicated blocks, its frozen views, and what this member knows about its own copies.
//!
//! A store has no transactions, so its own listing can't serve as the state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use blockraft_raft::{BlockHealth, BlockReport};
use bytes::Bytes;

use crate::key::Key;
use crate::queue::Queue;
use crate::rows::{BEYOND, Page, Rows, Set};

pub(crate) struct Index {
    pub(crate) rows: Rows,
    pub(crate) queue: Queue,
    /// What precedes the multihash in the keys that were listed since the start.
    prefixes: BTreeSet<Vec<u8>>,
    /// The frozen views by number, and whether each needs its blocks.
    views: BTreeMap<u64, bool>,
    next_view: u64,
    /// Whether the deleted blocks may include some that nothing needs any more.
    pub(crate) needs_sweep: bool,
    /// Puts for which the store had no space. The log keeps them, because no state is made durable meanwhile.
    unstored: BTreeMap<Key, Bytes>,
    pub(crate) unstored_bytes: usize,
    /// Whether the store had no space for the last fetched block.
    pub(crate) is_full: bool,
    /// The store's last error that didn't stop the member, with the block that it is about.
    last_error: Option<(Key, io::Error)>,
    /// The last fetched block that the store couldn't read back.
    pub(crate) unrepairable: Option<Key>,
    pub(crate) unflushed: Unflushed,
    pub(crate) install: Install,
    /// The numbers of restores and of removed keys so far, which tell whether a read of the store is still valid.
    pub(crate) restores: u64,
    pub(crate) removals: u64,
    pub(crate) check: Check,
    /// The number of the present inquiry into lost blocks.
    inquiry: u64,
    /// The adoptions since the last saved state. A replay could repeat an earlier delete, and then not restore the block.
    pub(crate) unsaved_adoptions: u64,
    pub(crate) progress: u64,
    /// Whether commands have changed the rows since the last commit.
    pub(crate) has_uncommitted: bool,
    pub(crate) layer_rows_max: usize,
}

/// The writes since the last flush began.
#[derive(Clone, Copy, Default)]
pub(crate) struct Unflushed {
    pub(crate) bytes: usize,
    pub(crate) blocks: usize,
    /// The blocks that no log entry protects. They count as missing until a flush has ended.
    pub(crate) repairs: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Install {
    Finished,
    /// The list is partly the old one.
    Listing,
    /// The blocks of the snapshot or of the old log are being stored.
    Storing,
}

/// How far the check after a start is.
#[derive(Clone, Copy)]
pub(crate) struct Check {
    /// Whether the store may lack blocks that nobody has looked for.
    pub(crate) is_due: bool,
    /// Whether all puts that the log had at the start are applied.
    pub(crate) has_caught_up: bool,
}

impl Index {
    pub(crate) fn new(rows: Rows) -> Self {
        Self {
            check: Check { is_due: 0 < rows.count(Set::Listed), has_caught_up: false },
            rows,
            queue: Queue::new(),
            prefixes: BTreeSet::new(),
            views: BTreeMap::new(),
            next_view: 0,
            needs_sweep: true,
            unstored: BTreeMap::new(),
            unstored_bytes: 0,
            is_full: false,
            last_error: None,
            unrepairable: None,
            unflushed: Unflushed::default(),
            install: Install::Finished,
            inquiry: 0,
            unsaved_adoptions: 0,
            restores: 0,
            removals: 0,
            progress: 0,
            has_uncommitted: false,
            layer_rows_max: LAYER_ROWS_MAX,
        }
    }

    /// Finds the prefixes of a stored list, with one lookup for each.
    pub(crate) fn load_prefixes(&mut self) -> io::Result<()> {
        let mut after = None;
        while let Some(key) = self.rows.page(Set::Listed, after.as_ref(), 1)?.keys.first() {
            let prefix = key.split().0;
            self.prefixes.insert(prefix.to_vec());
            after = Some(Key::new(&[prefix, &BEYOND].concat())).filter(|next| key < next).or_else(|| Some(key.clone()));
        }
        Ok(())
    }

    pub(crate) fn has(&self, key: &Key) -> io::Result<bool> {
        self.rows.contains(Set::Listed, key)
    }

    /// Adds a key that isn't listed, or removes one that is.
    pub(crate) fn toggle(&mut self, key: &Key, is_listed: bool) -> io::Result<()> {
        for view in self.views.keys().copied().map(Set::Toggled) {
            let was_toggled = self.rows.contains(view, key)?;
            self.rows.change(view, key.clone(), !was_toggled);
        }
        self.rows.change(Set::Listed, key.clone(), is_listed);
        let prefix = key.split().0;
        if !is_listed {
            self.removals += 1;
            self.clear_missing(key)?;
        } else if !self.prefixes.contains(prefix) {
            self.prefixes.insert(prefix.to_vec());
        }
        Ok(())
    }

    /// The other keys with the same multihash that may be in use.
    pub(crate) fn aliases<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = Key> {
        let (own, multihash) = key.split();
        self.prefixes
            .iter()
            .filter(move |prefix| *prefix != own)
            .map(|prefix| Key::new(&[prefix, &*multihash].concat()))
    }

    /// Whether the list or a snapshot has the block.
    pub(crate) fn needs(&self, key: &Key) -> io::Result<bool> {
        let mut is_needed = self.has(key)?;
        for (view, _) in self.views.iter().filter(|(_, holds_blocks)| **holds_blocks) {
            is_needed = is_needed || self.rows.contains(Set::Toggled(*view), key)?;
        }
        Ok(is_needed)
    }

    /// Freezes the list at no cost, and returns the number of the view.
    pub(crate) fn freeze(&mut self, holds_blocks: bool) -> u64 {
        self.next_view += 1;
        self.views.insert(self.next_view, holds_blocks);
        self.next_view
    }

    pub(crate) fn release(&mut self, view: u64) {
        self.needs_sweep |= self.views.remove(&view) == Some(true);
        self.rows.drop_set(Set::Toggled(view));
    }

    pub(crate) fn frozen_page(&self, view: u64, after: Option<&Key>, limit: usize) -> io::Result<Page> {
        let (listed, toggled) =
            (self.rows.page(Set::Listed, after, limit)?, self.rows.page(Set::Toggled(view), after, limit)?);
        let next = listed.next.into_iter().chain(toggled.next).min();
        let keys = &BTreeSet::from_iter(listed.keys) ^ &BTreeSet::from_iter(toggled.keys);
        Ok(Page {
            keys: keys.into_iter().take_while(|key| next.as_ref().is_none_or(|next| key <= next)).collect(),
            next,
        })
    }

    pub(crate) fn is_missing(&self, key: &Key) -> io::Result<bool> {
        self.rows.contains(Set::Missing, key)
    }

    /// Queues a listed block for repair.
    pub(crate) fn add_missing(&mut self, key: &Key) -> io::Result<()> {
        if !self.unstored.contains_key(key) && self.rows.set(Set::Missing, key, true)? {
            self.queue.add(key);
        }
        Ok(())
    }

    /// Returns whether the block was missing.
    pub(crate) fn clear_missing(&mut self, key: &Key) -> io::Result<bool> {
        self.rows.set(self.lost(), key, false)?;
        self.rows.set(Set::Missing, key, false)
    }

    /// Records that the store has an intact copy, which the next flush makes durable.
    pub(crate) fn set_repaired(&mut self, key: &Key) -> io::Result<()> {
        if self.clear_missing(key)? {
            self.unflushed.repairs += 1;
            self.progress += 1;
        }
        Ok(())
    }

    pub(crate) const fn lost(&self) -> Set {
        Set::Lost(self.inquiry)
    }

    /// Forgets which blocks are lost, and asks for the missing ones again unless that is under way.
    pub(crate) fn begin_inquiry(&mut self) {
        self.queue.needs_pass |=
            0 < self.rows.count(Set::Missing) && self.queue.is_idle() || 0 < self.rows.count(self.lost());
        self.rows.drop_set(self.lost());
        self.inquiry += 1;
    }

    pub(crate) fn is_lost(&self, key: &Key) -> io::Result<bool> {
        self.rows.contains(self.lost(), key)
    }

    pub(crate) const fn unstored(&self) -> &BTreeMap<Key, Bytes> {
        &self.unstored
    }

    pub(crate) fn set_unstored(&mut self, key: &Key, block: Option<Bytes>) {
        self.unstored_bytes += block.as_ref().map_or(0, Bytes::len);
        let earlier = match block {
            Some(block) => self.unstored.insert(key.clone(), block),
            None => self.unstored.remove(key),
        };
        self.unstored_bytes -= earlier.map_or(0, |bytes| bytes.len());
    }

    pub(crate) fn record_error(&mut self, key: &Key, error: &io::Error) {
        self.last_error = Some((key.clone(), io::Error::new(error.kind(), error.to_string())));
    }

    /// Forgets the errors about a block, after a read of it has ended without one.
    pub(crate) fn forget_errors(&mut self, key: &Key) {
        self.last_error.take_if(|(failed, _)| failed == key);
        self.unrepairable.take_if(|failed| failed == key);
    }

    /// The store's last error, unless its block has been stored or deleted since.
    pub(crate) fn last_error(&self) -> Option<(&Key, &io::Error)> {
        let (key, error) = self.last_error.as_ref()?;
        let is_current = self.unstored.contains_key(key) || self.is_missing(key).unwrap_or(false);
        is_current.then_some((key, error))
    }

    /// Whether a block that the store lacks is in no other place of this member, such as its log.
    pub(crate) fn is_settled(&self) -> bool {
        self.check.has_caught_up && self.install == Install::Finished
    }

    /// Seals the recent rows, unless the log must keep a put. Returns whether it did.
    pub(crate) fn seal(&mut self) -> io::Result<bool> {
        let may_seal = self.unstored.is_empty();
        if may_seal {
            self.rows.seal()?;
        }
        Ok(may_seal)
    }

    pub(crate) fn report(&self) -> BlockReport {
        let (missing, lost) = (self.rows.count(Set::Missing), self.rows.count(self.lost()));
        let is_known = !self.check.is_due && self.install != Install::Listing && self.rows.failure.get().is_none();
        let mut health = BlockHealth::default();
        let unsaved = (self.unflushed.repairs + self.unstored.len() as u64)
            .max(u64::from(0 < self.unsaved_adoptions && missing == lost));
        health.missing = is_known.then_some(missing + unsaved);
        (health.lost, health.is_full) = (lost, !self.unstored.is_empty() || self.is_full && lost < missing);
        BlockReport { health, progress: self.progress }
    }
}

/// About 9 MiB. In a larger layer, more rows share the write of a table's page.
const LAYER_ROWS_MAX: usize = 1 << 17;
