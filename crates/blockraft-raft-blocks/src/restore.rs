//! Replaces the state by a snapshot, in limited memory.
//!
//! A restore that a crash cuts short is repeated from the same file, so every step may find itself done.

use std::io;

use blockraft_raft::SnapshotReader;

use crate::backend::{Backend, Effect};
use crate::index::Install;
use crate::key::Key;
use crate::replica::{PAGE_KEYS, Replica};
use crate::rows::Set;
use crate::snapshot::Format;

impl<B: Backend> Replica<B> {
    pub(crate) fn restore(&self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let (format, count) = snapshot.item::<(u8, u64)>()?;
        let Some(format) = Format::of::<B>(format) else {
            return Err(io::Error::other(
                "the snapshot has an unknown format: run a later version of the program, and don't switch between \
                 `Blocks` and `CidBlocks`",
            ));
        };
        if format != Format::Full && !self.is_durable {
            return Err(io::Error::other(
                "this member's blocks are only in its durable store: start it with `durable`, or replace the member",
            ));
        }
        let (writing, mut index) = (self.writes.lock(), self.index.write());
        (index.install, index.has_uncommitted, index.needs_sweep) = (Install::Listing, true, true);
        index.restores += 1;
        index.begin_inquiry();
        drop((index, writing));
        // Only this member's own snapshot vouches for blocks in its store. Any other copy may be torn.
        let is_own = matches!(format, Format::Local | Format::LocalWithMissing);
        self.replace_list(read_keys::<B>(&mut snapshot, count), is_own)?;
        if is_own {
            self.restore_sets(&mut snapshot, format)?;
        }
        self.index.write().install = Install::Storing;
        // Deletes come first, so that the store never needs space for both states.
        self.sweep(&self.writes.lock())?;
        if format == Format::Full {
            self.restore_blocks(&mut snapshot)?;
        }
        if format != Format::List {
            self.finish_install();
        }
        Ok(())
    }

    /// Changes only the keys that differ.
    fn replace_list(&self, new: impl Iterator<Item = io::Result<Key>>, is_own: bool) -> io::Result<()> {
        let change = |key: &Key, is_listed: bool| {
            let mut index = self.index.write();
            index.toggle(key, is_listed)?;
            if !is_listed {
                index.rows.set(Set::Deleted, key, true)?;
            } else if !is_own {
                index.add_missing(key)?;
            }
            drop(index);
            self.limit_rows()
        };
        // This reads ahead of the changes, so it never meets a new key.
        let mut old = self.keys(Set::Listed, None).fuse().peekable();
        for key in new {
            let key = key?;
            while let Some(deleted) = old.next_if(|old| old.as_ref().map_or(true, |old| *old < key)) {
                change(&deleted?, false)?;
            }
            if old.next_if(|old| old.as_ref().is_ok_and(|old| *old == key)).is_none() {
                change(&key, true)?;
            }
        }
        old.try_for_each(|deleted| change(&deleted?, false))
    }

    fn restore_sets(&self, snapshot: &mut SnapshotReader<'_>, format: Format) -> io::Result<()> {
        self.index.write().check.is_due = true;
        let count = snapshot.item()?;
        read_keys::<B>(snapshot, count)
            .try_for_each(|key| self.index.write().rows.set(Set::Deleted, &key?, true).map(drop))?;
        let count = if format == Format::LocalWithMissing { snapshot.item()? } else { 0 };
        for key in read_keys::<B>(snapshot, count) {
            let (key, mut index) = (key?, self.index.write());
            if index.has(&key)? {
                index.add_missing(&key)?;
            }
        }
        Ok(())
    }

    fn restore_blocks(&self, snapshot: &mut SnapshotReader<'_>) -> io::Result<()> {
        let mut batch = Batch::<B>::new();
        for key in self.keys(Set::Listed, None) {
            let (key, command) = (key?, snapshot.item::<B::Command>()?);
            let (found, effect) = B::split(command.clone());
            if found != key {
                let text = format!("the snapshot lacks {}", B::parse(&key)?);
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            let is_missing = self.index.read().is_missing(&key)?;
            if let Effect::Put(block) = effect
                && (is_missing || self.wait(self.read(&key)).is_err())
                && batch.push(command, key, block)
            {
                self.store_batch(&mut batch)?;
                if self.is_durable && !self.index.read().unstored().is_empty() {
                    self.flush_all()?;
                }
            }
        }
        self.store_batch(&mut batch)
    }

    /// Keeps the copies that only the discarded log has, and deletes what its puts have left in the store.
    ///
    /// A put counts as durable once a majority has it in the log, so no member may give such a copy up for a list.
    pub(crate) fn salvage(&self, commands: impl Iterator<Item = B::Command>) -> io::Result<()> {
        let (mut batch, mut unlisted) = (Batch::<B>::new(), Vec::new());
        for command in commands {
            let (key, Effect::Put(block)) = B::split(command.clone()) else { continue };
            let is_listed = self.index.read().has(&key)?;
            if !is_listed {
                unlisted.push(key);
            } else if batch.push(command, key, block) {
                self.store_batch(&mut batch)?;
            }
            if unlisted.len() == PAGE_KEYS {
                self.discard(&self.writes.lock(), &core::mem::take(&mut unlisted))?;
            }
        }
        self.discard(&self.writes.lock(), &unlisted)?;
        self.store_batch(&mut batch)?;
        self.flush_all()?;
        self.finish_install();
        Ok(())
    }

    fn store_batch(&self, batch: &mut Batch<B>) -> io::Result<()> {
        let Batch { commands, keys, blocks, .. } = core::mem::replace(batch, Batch::new());
        B::verify_all(&commands)?;
        self.put_logged(&self.writes.lock(), &keys, &blocks)?;
        self.limit_rows()?;
        self.flush_if_due()
    }

    /// The table may get rows before the commit, because a start would restore the same snapshot again.
    fn limit_rows(&self) -> io::Result<()> {
        let mut index = self.index.write();
        if !index.rows.has_table() || index.rows.recent_rows() < index.layer_rows_max {
            return Ok(());
        }
        index.rows.seal()?;
        drop(index);
        self.flush_if_due()
    }

    fn finish_install(&self) {
        self.index.write().install = Install::Finished;
        self.repair_wanted.notify_one();
    }
}

/// Reads valid keys in ascending order.
fn read_keys<B: Backend>(snapshot: &mut SnapshotReader<'_>, count: u64) -> impl Iterator<Item = io::Result<Key>> {
    let mut last = None;
    (0..count).map(move |_| {
        let key: Key = snapshot.item()?;
        B::parse(&key)?;
        let is_ascending = last.replace(key.clone()).is_none_or(|last| last < key);
        is_ascending
            .then_some(key)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the snapshot's keys aren't sorted"))
    })
}

/// Blocks that share a write of the store.
struct Batch<B: Backend> {
    commands: Vec<B::Command>,
    keys: Vec<Key>,
    blocks: Vec<B::Block>,
    bytes: usize,
}

impl<B: Backend> Batch<B> {
    const fn new() -> Self {
        Self { commands: Vec::new(), keys: Vec::new(), blocks: Vec::new(), bytes: 0 }
    }

    /// Returns whether the batch is full.
    fn push(&mut self, command: B::Command, key: Key, block: B::Block) -> bool {
        self.commands.push(command);
        self.bytes += B::bytes(&block).len();
        self.keys.push(key);
        self.blocks.push(block);
        BATCH_BYTES <= self.bytes || self.keys.len() == PAGE_KEYS
    }
}

const BATCH_BYTES: usize = 8 << 20;
