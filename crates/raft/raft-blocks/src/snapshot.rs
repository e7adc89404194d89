//! Writes snapshots. After the optional [`sections`], each has a format number and a count, followed by the sorted keys.
//!
//! | kind | `Blocks` | `CidBlocks` | continues with |
//! |---|---|---|---|
//! | full | 1 | 3 | a put for each key, or a delete in place of a lost block |
//! | local | 2 | 4 | a count, and the keys of deleted blocks that are still in the store |
//! | list, for another member or a backup without blocks | 5 | 7 | nothing |
//! | local, with missing blocks | 6 | 8 | the same as a local one, then a count and the keys of the missing blocks |
//!
//! All parts are items of [`Snapshot::of_items`].
//!
//! A local snapshot flushes the store first, and the log is compacted only up to that snapshot. After a power cut, replaying the
//! log therefore repeats every write that the store may have lost. A full snapshot reads one block at a time while commands
//! continue, and blocks that are deleted meanwhile stay in the store until it ends.

pub(crate) mod entries;
pub(crate) mod holds;
pub(crate) mod sections;

use core::sync::atomic::{AtomicU64, Ordering};
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_raft::{Snapshot, SnapshotPurpose};

use crate::backend::{BlockStoreBackend, PAGE_KEYS};
use crate::key::Key;
use crate::list::{ListRules, ViewContent};
use crate::owner::scans::{KeySource, PairSource};
use crate::owner::{FrozenView, ListChange};
use crate::read_ahead::ReadAhead;
use crate::replica::{BlockStoreReplica, paged};
use crate::rows::KeySet;
use crate::rows::records::scan;
use crate::snapshot::sections::SnapshotSections;
use crate::tracker::facts::CopySet;
use crate::tracker::state::pending_writes::QueuePosition;

/// The kinds of snapshot, each as its offset from [`BlockStoreBackend::SNAPSHOT_FORMAT`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SnapshotFormat {
    Full = 0,
    Local = 1,
    List = 4,
    LocalWithMissing = 5,
}

impl SnapshotFormat {
    pub(crate) fn of<B: BlockStoreBackend>(number: u8) -> Option<Self> {
        [Self::Full, Self::Local, Self::List, Self::LocalWithMissing].into_iter().find(|it| it.number::<B>() == number)
    }

    const fn number<B: BlockStoreBackend>(self) -> u8 {
        B::SNAPSHOT_FORMAT + self as u8
    }
}

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Takes a full snapshot, including block contents. If `lost` is given, blocks that no member has are omitted and
    /// counted in it. Otherwise such a block makes the snapshot fail.
    pub(crate) fn snapshot(self: &Arc<Self>, lost: Option<Arc<AtomicU64>>) -> Snapshot {
        let frozen = FrozenBlockList::new(self, ViewContent::KeysAndBlocks);
        let replica = Arc::clone(self);
        self.snapshot_until_closed(move |out| {
            let written = frozen.write_blocks(lost.as_deref(), out);
            drop(frozen);
            let has_task = replica.view().status().has_task;
            written.and(if has_task { Ok(()) } else { replica.remove_all() })
        })
        .of_block_list()
    }

    pub(crate) fn snapshot_for(self: &Arc<Self>, purpose: SnapshotPurpose) -> Option<Snapshot> {
        match purpose {
            SnapshotPurpose::Backup(lost) => Some(self.snapshot(Some(lost))),
            SnapshotPurpose::BackupWithoutBlocks if self.is_durable => Some(self.backup_without_blocks()),
            SnapshotPurpose::CatchUp if self.is_durable => {
                let frozen = FrozenBlockList::new(self, ViewContent::Keys);
                Some(Snapshot::of_bytes(move |out| frozen.write_keys(SnapshotFormat::List, Vec::new(), out)))
            }
            _ => None,
        }
    }

    /// A snapshot of the list that, together with a copy of the store, makes a complete backup. The only block contents
    /// in it are those that the store refused for lack of space.
    fn backup_without_blocks(self: &Arc<Self>) -> Snapshot {
        let frozen = FrozenBlockList::new(self, ViewContent::Keys);
        let status = self.view().status();
        let mark = status.queue_end;
        // Repaired blocks and those that wait for space don't count here, since the backup flushes or contains them.
        let has_all_blocks = status.report.health.missing.is_some() && status.counts.missing <= status.counts.lost;
        Snapshot::of_bytes(move |out| {
            if !has_all_blocks {
                return Err(io::Error::other(
                    "this member is still checking or fetching blocks, which a copy of its store may lack: repeat the backup \
                     later, or at another member",
                ));
            }
            frozen.write_keys(SnapshotFormat::List, frozen.replica.flush_pending(mark)?, out)
        })
    }

    /// Writes the blocks that were queued before `mark` to the store, and flushes it. Returns the blocks for which the
    /// store has no space, which the snapshot must contain by invariant 2.
    fn flush_pending(self: &Arc<Self>, mark: QueuePosition) -> io::Result<Vec<B::Block>> {
        self.offload(move |replica| {
            replica.store_pending(mark)?;
            let pending = replica.view().pending_before(mark);
            replica.flush().map(|()| pending)
        })
    }

    pub(crate) fn local_snapshot(self: &Arc<Self>) -> Option<Snapshot> {
        let is_in_memory = !self.owner.has_table;
        let frozen = (self.is_durable && is_in_memory).then(|| FrozenBlockList::new(self, ViewContent::Keys))?;
        let mark = self.view().status().queue_end;
        // The sets of deleted and missing keys aren't frozen, so a concurrent removal or repair may take keys out of
        // them. That is safe: the flush below makes that removal or repair durable before the snapshot is written.
        let deleted = self.keys(KeySet::Deleted, None).collect::<io::Result<Vec<Key>>>();
        let missing = self.keys(KeySet::Missing, None).collect::<io::Result<Vec<Key>>>();
        Some(Snapshot::of_bytes(move |out| {
            // Flush the store first: the log is compacted after this snapshot, so a write that the store loses could no
            // longer be replayed.
            let pending = frozen.replica.flush_pending(mark)?;
            let missing = missing?;
            let format = if missing.is_empty() { SnapshotFormat::Local } else { SnapshotFormat::LocalWithMissing };
            frozen.write_keys(format, pending, out)?;
            write_set(deleted?, out)?;
            if format == SnapshotFormat::LocalWithMissing { write_set(missing, out) } else { Ok(()) }
        }))
    }
}

fn write_set(keys: Vec<Key>, out: &mut dyn Write) -> io::Result<()> {
    Snapshot::of_items([keys.len() as u64]).write_to(out)?;
    Snapshot::of_items(keys).write_to(out)
}

/// The list as it was when a snapshot was taken.
struct FrozenBlockList<B: BlockStoreBackend> {
    replica: Arc<BlockStoreReplica<B>>,
    view: u64,
    count: u64,
    rules: ListRules,
}

impl<B: BlockStoreBackend> FrozenBlockList<B> {
    fn new(replica: &Arc<BlockStoreReplica<B>>, content: ViewContent) -> Self {
        let FrozenView { number, count, rules } = replica.owner.freeze(content);
        Self { replica: Arc::clone(replica), view: number, count, rules }
    }

    fn pages(&self) -> impl Iterator<Item = io::Result<Vec<Key>>> {
        let mut keys = paged(None, |after| self.replica.owner.keys(KeySource::Frozen(self.view), after));
        let page = move || keys.by_ref().take(PAGE_KEYS).collect::<io::Result<Vec<Key>>>();
        core::iter::repeat_with(page).take_while(|page| !page.as_ref().is_ok_and(Vec::is_empty))
    }

    fn write_keys(&self, format: SnapshotFormat, pending: Vec<B::Block>, out: &mut dyn Write) -> io::Result<()> {
        SnapshotSections::<B> {
            rules: self.rules.clone(),
            pending_writes: pending.into_iter().map(B::put_command).collect(),
        }
        .write(out)?;
        let page = |first: &[u8], limit| self.replica.owner.pairs(PairSource::FrozenEntries(self.view), first, limit);
        entries::write(scan(Vec::new(), page), out)?;
        let page = |first: &[u8], limit| self.replica.owner.pairs(PairSource::FrozenHolds(self.view), first, limit);
        holds::write(scan(Vec::new(), page), out)?;
        Snapshot::of_items([(format.number::<B>(), self.count)]).write_to(out)?;
        let mut written = 0;
        for keys in self.pages() {
            let keys = keys?;
            written += keys.len() as u64;
            Snapshot::of_items(keys).write_to(out)?;
        }
        // A failed table read can cut a scan short without an error. The key count below reveals that for the blocks,
        // but the application's entries have no count, so check the table for a failure.
        self.replica.owner.list_failure.check()?;
        self.check_count(written)
    }

    fn check_count(&self, written: u64) -> io::Result<()> {
        let text = || format!("the block list is damaged, with {written} of {} keys: replace this member", self.count);
        if written == self.count { Ok(()) } else { Err(io::Error::new(io::ErrorKind::InvalidData, text())) }
    }

    fn write_blocks(&self, lost: Option<&AtomicU64>, out: &mut dyn Write) -> io::Result<()> {
        self.write_keys(SnapshotFormat::Full, Vec::new(), out)?;
        let replica = &self.replica;
        let mut pages = self.pages();
        let mut written = 0;
        while let Some(keys) = pages.next().transpose()? {
            let mut unread = keys.iter();
            let mut reads = ReadAhead::new(replica, &keys, usize::MAX);
            while let Some(key) = unread.next() {
                // A failed read is repeated, since the repair of an earlier block may have repaired this one too.
                let early = reads.next().and_then(Result::ok).flatten();
                let read = early.map_or_else(|| replica.read_for_snapshot(key, unread.as_slice()), Ok);
                let command = match (read, lost) {
                    (Ok(block), _) => B::put_command(block),
                    (Err(_), Some(lost)) if replica.view().is_in(CopySet::Lost, key)? => {
                        lost.fetch_add(1, Ordering::Relaxed);
                        B::delete_command(B::parse(key)?)
                    }
                    (Err(error), _) => {
                        // This block is unreadable, and a member without worker threads can't wait for its repair, so
                        // the snapshot fails. First read all remaining blocks, which queues every damaged one for
                        // repair before the next attempt.
                        if replica.thread_timeout().is_none() && replica.view().status().has_task {
                            let later = unread.cloned().chain(pages.map_while(Result::ok).flatten());
                            later.for_each(|key| drop(replica.read_blocking(&key)));
                        }
                        return Err(error);
                    }
                };
                Snapshot::of_items([command]).write_to(out)?;
                written += 1;
            }
        }
        self.check_count(written)
    }
}

impl<B: BlockStoreBackend> Drop for FrozenBlockList<B> {
    fn drop(&mut self) {
        let _releasing_never_fails = self.replica.owner.change_list(ListChange::ReleaseView(self.view));
        self.replica.wake.notify_one();
    }
}
