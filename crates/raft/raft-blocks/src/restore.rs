//! Replaces the state by a snapshot, in limited memory.
//!
//! A restore that a crash cuts short is repeated from the same file, so every step must tolerate having been done
//! already.

use std::io;
use std::sync::Arc;

use blockraft_raft::SnapshotReader;

use crate::backend::{BlockEffect, BlockStoreBackend, PAGE_KEYS};
use crate::key::Key;
use crate::owner::scans::PairSource;
use crate::owner::{ListChange, SealMoment};
use crate::replica::BlockStoreReplica;
use crate::rows::KeySet;
use crate::rows::map::RowRange;
use crate::rows::records::{KeyValue, scan};
use crate::snapshot::sections::SnapshotSections;
use crate::snapshot::{SnapshotFormat, entries, holds};
use crate::tracker::event::Event;
use crate::tracker::facts::{CopySet, SnapshotOrigin};
use crate::tracker::state::ownership::StoreOwnershipVerdict;
use crate::tracker::state::pending_writes::QueuePosition;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    pub(crate) fn restore(self: &Arc<Self>, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let (sections, mut start) = SnapshotSections::<B>::read(&mut snapshot)?;
        if start == entries::START {
            self.replace_pairs(
                RowRange::Entries,
                |key, value| ListChange::SetEntry(key, value),
                entries::read(&mut snapshot),
            )?;
            start = snapshot.item()?;
        } else {
            self.replace_pairs(RowRange::Entries, |key, value| ListChange::SetEntry(key, value), core::iter::empty())?;
        }
        if start == holds::START {
            self.replace_pairs(
                RowRange::Holds,
                |key, record| ListChange::RestoreHolds(key, record),
                holds::read(&mut snapshot),
            )?;
            start = snapshot.item()?;
        } else {
            self.replace_pairs(
                RowRange::Holds,
                |key, record| ListChange::RestoreHolds(key, record),
                core::iter::empty(),
            )?;
        }
        let (format, count) = start;
        let Some(format) = SnapshotFormat::of::<B>(format) else {
            return Err(io::Error::other(
                "the snapshot has an unknown format: run a later version of the program, and don't switch between \
                 `Blocks` and `CidBlocks`",
            ));
        };
        if format != SnapshotFormat::Full && !self.is_durable {
            return Err(io::Error::other(
                "this member's blocks are only in its durable store: start it with `durable`, or replace the member",
            ));
        }
        let is_own = matches!(format, SnapshotFormat::Local | SnapshotFormat::LocalWithMissing);
        let origin = if is_own { SnapshotOrigin::Own } else { SnapshotOrigin::Foreign };
        if format == SnapshotFormat::Full && self.view().status().ownership == StoreOwnershipVerdict::Undecided {
            self.offload(Self::identify)?;
        }
        self.owner.change_list(ListChange::BeginRestore(sections.rules))?;
        self.replace_list(read_keys::<B>(&mut snapshot, count), origin)?;
        if is_own {
            self.restore_sets(&mut snapshot, format)?;
        }
        self.owner.handle(Event::ListRestored(origin))?;
        self.restore_puts(sections.pending_writes)?;
        if format == SnapshotFormat::Full {
            // Remove the deleted blocks before writing the snapshot's blocks, so that the store never needs space for
            // both the old and the new state.
            self.offload(Self::remove_all)?;
            self.restore_blocks(&mut snapshot)?;
        }
        if format != SnapshotFormat::List {
            self.owner.handle(Event::RestoreFinished)?;
        }
        self.keep_up(0)
    }

    /// Replaces the contents of `map` with the sorted key-value pairs `new`, changing only those that differ.
    fn replace_pairs(
        self: &Arc<Self>,
        map: RowRange,
        change: impl Fn(&[u8], Option<Vec<u8>>) -> ListChange<'_, B::Block>,
        new: impl Iterator<Item = io::Result<KeyValue>>,
    ) -> io::Result<()> {
        let set = |key: &[u8], value| {
            self.owner.change_list(change(key, value))?;
            self.limit_rows()
        };
        let page = |first: &[u8], limit| self.owner.pairs(PairSource::Current(map), first, limit);
        // Merge the snapshot's sorted pairs with a scan of the map's old pairs. Changing the map meanwhile is safe: the
        // scan stays ahead of the changes, so it never sees a newly inserted key.
        let mut old = scan(Vec::new(), page).fuse().peekable();
        for entry in new {
            let (key, value) = entry?;
            while let Some(removed) = old.next_if(|old| old.as_ref().map_or(true, |(old, _)| *old < key)) {
                set(&removed?.0, None)?;
            }
            let earlier = old.next_if(|old| old.as_ref().is_ok_and(|(old, _)| *old == key)).transpose()?;
            if earlier.is_none_or(|(_, earlier)| earlier != value) {
                set(&key, Some(value))?;
            }
        }
        old.try_for_each(|removed| set(&removed?.0, None))
    }

    /// Replaces the block list with the sorted keys `new`, changing only those that differ.
    fn replace_list(
        self: &Arc<Self>,
        new: impl Iterator<Item = io::Result<Key>>,
        origin: SnapshotOrigin,
    ) -> io::Result<()> {
        let drop_key = |key: io::Result<Key>| {
            self.owner.change_list(ListChange::DropKey(&key?))?;
            self.limit_rows()
        };
        // Merge the snapshot's sorted keys with a scan of the list's old keys. Changing the list meanwhile is safe: the
        // scan stays ahead of the changes, so it never sees a newly inserted key.
        let mut old = self.keys(KeySet::Listed, None).fuse().peekable();
        for key in new {
            let key = key?;
            while let Some(deleted) = old.next_if(|old| old.as_ref().map_or(true, |old| *old < key)) {
                drop_key(deleted)?;
            }
            if old.next_if(|old| old.as_ref().is_ok_and(|old| *old == key)).is_none() {
                self.owner.change_list(ListChange::RestoreKey(&key, origin))?;
                self.limit_rows()?;
            }
        }
        old.try_for_each(drop_key)
    }

    fn restore_sets(&self, snapshot: &mut SnapshotReader<'_>, format: SnapshotFormat) -> io::Result<()> {
        let count = snapshot.item()?;
        read_keys::<B>(snapshot, count)
            .try_for_each(|key| self.owner.handle(Event::DeletedRestored(key?)).map(drop))?;
        let count = if format == SnapshotFormat::LocalWithMissing { snapshot.item()? } else { 0 };
        read_keys::<B>(snapshot, count).try_for_each(|key| self.owner.handle(Event::MissingRestored(key?)).map(drop))
    }

    fn restore_blocks(self: &Arc<Self>, snapshot: &mut SnapshotReader<'_>) -> io::Result<()> {
        let mut puts = Vec::new();
        let mut bytes = 0;
        for key in self.keys(KeySet::Listed, None) {
            let key = key?;
            let command = snapshot.item::<B::Command>()?;
            let (found, effect) = B::split(command.clone());
            if found != key {
                let text = format!("the snapshot lacks block {}", B::parse(&key)?);
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            let BlockEffect::Put(block) = effect else { continue };
            let is_missing = self.view().is_in(CopySet::Missing, &key)?;
            if is_missing || self.read_blocking(&key).is_err() {
                bytes += B::bytes(&block).len();
                puts.push(command);
            }
            if bytes >= BATCH_BYTES || puts.len() == PAGE_KEYS {
                self.restore_puts(core::mem::take(&mut puts))?;
                self.keep_up(0)?;
                self.limit_rows()?;
                bytes = 0;
            }
        }
        self.restore_puts(puts)
    }

    fn restore_puts(&self, commands: Vec<B::Command>) -> io::Result<()> {
        B::verify_all(&commands)?;
        for (key, effect) in commands.into_iter().map(B::split) {
            if let BlockEffect::Put(block) = effect {
                self.owner.change_list(ListChange::RestoreBlock(&key, block))?;
            }
        }
        Ok(())
    }

    /// Handles a put from a log that a snapshot has replaced. If the restored list has the block, stores it, since the
    /// log may have this member's only copy. Otherwise schedules the removal of any file that the put has left in the
    /// store.
    pub(crate) fn salvage(self: &Arc<Self>, command: &B::Command) -> io::Result<()> {
        self.restore_puts(vec![command.clone()])?;
        if self.view().status().backlog.is_some() {
            self.keep_up(0)?;
        }
        self.limit_rows()
    }

    pub(crate) fn finish_salvage(self: &Arc<Self>) -> io::Result<()> {
        self.offload(|replica| {
            replica.remove_all()?;
            replica.store_pending(QueuePosition::LAST)?;
            replica.flush()
        })?;
        self.owner.handle(Event::RestoreFinished)?;
        self.wake.notify_one();
        self.check_pending_limit(&self.view().status())
    }

    fn limit_rows(self: &Arc<Self>) -> io::Result<()> {
        self.flush_if_due(SealMoment::Restore)
    }
}

/// Reads `count` block keys from a snapshot, and checks that they are valid and in ascending order.
fn read_keys<B: BlockStoreBackend>(
    snapshot: &mut SnapshotReader<'_>,
    count: u64,
) -> impl Iterator<Item = io::Result<Key>> {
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

/// The total size of the blocks that a restore collects before it verifies and stores them as one batch.
const BATCH_BYTES: usize = 8 << 20;
