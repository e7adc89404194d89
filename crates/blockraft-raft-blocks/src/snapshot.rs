//! Writes snapshots. Each begins with a format number and a count, followed by the sorted keys.
//!
//! | kind | `Blocks` | `CidBlocks` | continues with |
//! |---|---|---|---|
//! | full | 1 | 3 | a put for each key, or a delete in place of a lost block |
//! | local | 2 | 4 | a count, and the keys of deleted blocks that are still in the store |
//! | list, for another member | 5 | 7 | nothing |
//! | local, with missing blocks | 6 | 8 | the same as a local one, then a count and the keys of the missing blocks |
//!
//! All parts are items of [`Snapshot::of_items`].
//!
//! A local snapshot flushes the store first, and the log is compacted only up to that snapshot. After a power cut, replaying the
//! log therefore repeats every write that the store may have lost. A full snapshot reads one block at a time while commands
//! continue, and blocks that are deleted meanwhile stay in the store until it ends.

use core::sync::atomic::{AtomicU64, Ordering};
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_raft::{BlockSnapshot, Snapshot};

use crate::backend::Backend;
use crate::key::Key;
use crate::replica::{PAGE_KEYS, Replica, paged};
use crate::rows::Set;

/// The distance from [`Backend::SNAPSHOT_FORMAT`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Full = 0,
    Local = 1,
    List = 4,
    LocalWithMissing = 5,
}

impl Format {
    pub(crate) fn of<B: Backend>(number: u8) -> Option<Self> {
        [Self::Full, Self::Local, Self::List, Self::LocalWithMissing].into_iter().find(|it| it.number::<B>() == number)
    }

    const fn number<B: Backend>(self) -> u8 {
        B::SNAPSHOT_FORMAT + self as u8
    }
}

impl<B: Backend> Replica<B> {
    /// With `lost`, the snapshot omits and counts the blocks that no member has. Otherwise they fail it.
    pub(crate) fn snapshot(self: &Arc<Self>, lost: Option<Arc<AtomicU64>>) -> Snapshot {
        let (frozen, replica) = (Frozen::new(self, true), Arc::clone(self));
        Snapshot::of_bytes(move |out| {
            let written = frozen.write_blocks(lost.as_deref(), out);
            drop(frozen);
            written.and(replica.sweep(&replica.writes.lock()))
        })
    }

    pub(crate) fn block_snapshot(self: &Arc<Self>, kind: BlockSnapshot) -> Option<Snapshot> {
        match kind {
            BlockSnapshot::Backup(lost) => Some(self.snapshot(Some(lost))),
            BlockSnapshot::List => {
                let frozen = self.is_durable.then(|| Frozen::new(self, false))?;
                Some(Snapshot::of_bytes(move |out| frozen.write_keys(Format::List, out)))
            }
        }
    }

    pub(crate) fn local_snapshot(self: &Arc<Self>) -> Option<Snapshot> {
        let is_in_memory = !self.index.read().rows.has_table();
        let frozen = (self.is_durable && is_in_memory).then(|| Frozen::new(self, false))?;
        // A sweep or a repair may run beside this call. What it takes out of these sets is flushed below.
        let [deleted, missing] =
            [Set::Deleted, Set::Missing].map(|set| self.keys(set, None).collect::<io::Result<Vec<Key>>>());
        Some(Snapshot::of_bytes(move |out| {
            let (deleted, missing) = (deleted?, missing?);
            // The log is compacted after this snapshot, and can then no longer replace a lost write.
            frozen.replica.flush_all()?;
            frozen.write_keys(if missing.is_empty() { Format::Local } else { Format::LocalWithMissing }, out)?;
            [Some(deleted), Some(missing).filter(|keys| !keys.is_empty())].into_iter().flatten().try_for_each(|keys| {
                Snapshot::of_items([keys.len() as u64]).write_to(out)?;
                Snapshot::of_items(keys).write_to(out)
            })
        }))
    }
}

/// The list as it was when a snapshot was taken.
struct Frozen<B: Backend> {
    replica: Arc<Replica<B>>,
    view: u64,
    count: u64,
}

impl<B: Backend> Frozen<B> {
    fn new(replica: &Arc<Replica<B>>, holds_blocks: bool) -> Self {
        let mut index = replica.index.write();
        Self { replica: Arc::clone(replica), view: index.freeze(holds_blocks), count: index.rows.count(Set::Listed) }
    }

    fn pages(&self) -> impl Iterator<Item = io::Result<Vec<Key>>> {
        let mut keys = paged(None, |after| self.replica.index.read().frozen_page(self.view, after, PAGE_KEYS));
        let page = move || keys.by_ref().take(PAGE_KEYS).collect::<io::Result<Vec<Key>>>();
        core::iter::repeat_with(page).take_while(|page| !page.as_ref().is_ok_and(Vec::is_empty))
    }

    fn write_keys(&self, format: Format, out: &mut dyn Write) -> io::Result<()> {
        Snapshot::of_items([(format.number::<B>(), self.count)]).write_to(out)?;
        let mut written = 0;
        for keys in self.pages() {
            let keys = keys?;
            written += keys.len() as u64;
            Snapshot::of_items(keys).write_to(out)?;
        }
        let text = || format!("the block list is damaged, with {written} of {} keys: replace this member", self.count);
        if written == self.count { Ok(()) } else { Err(io::Error::new(io::ErrorKind::InvalidData, text())) }
    }

    fn write_blocks(&self, lost: Option<&AtomicU64>, out: &mut dyn Write) -> io::Result<()> {
        self.write_keys(Format::Full, out)?;
        let (replica, mut pages) = (&self.replica, self.pages());
        while let Some(keys) = pages.next().transpose()? {
            let mut unread = keys.iter();
            while let Some(key) = unread.next() {
                let command = match (replica.read_for_snapshot(key, unread.as_slice()), lost) {
                    (Ok(block), _) => B::put_command(block),
                    (Err(_), Some(lost)) if replica.index.read().is_lost(key)? => {
                        lost.fetch_add(1, Ordering::Relaxed);
                        B::delete_command(B::parse(key)?)
                    }
                    (Err(error), _) => {
                        // Without threads nothing waits for a repair, so all damage is queued for the next attempt.
                        if replica.index.read().queue.has_threads == Some(false) {
                            let later = unread.cloned().chain(pages.map_while(Result::ok).flatten());
                            later.for_each(|key| drop(replica.wait(replica.lookup(&key))));
                        }
                        return Err(error);
                    }
                };
                Snapshot::of_items([command]).write_to(out)?;
            }
        }
        Ok(())
    }
}

impl<B: Backend> Drop for Frozen<B> {
    fn drop(&mut self) {
        self.replica.index.write().release(self.view);
    }
}
