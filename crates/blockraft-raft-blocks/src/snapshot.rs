//! The two kinds of snapshot. Both begin with a format number and a count, followed by the sorted keys.
//!
//! A full snapshot continues with a put for each key. A local snapshot continues with a count and the keys of deleted
//! blocks that are still in the store. All parts are items of [`Snapshot::of_items`].
//!
//! The formats are 1 (full) and 2 (local) for `Blocks`, and 3 and 4 for `CidBlocks`.
//!
//! A local snapshot flushes the store first, and the log is compacted only up to that snapshot. After a power cut, replaying the
//! log therefore repeats every write that the store may have lost. A full snapshot reads one block at a time while commands
//! continue, and blocks that are deleted meanwhile stay in the store until it ends.
//!
//! Other members receive full snapshots. Sending only the index and repairing the rest would save the temporary copy. But a new
//! member would then vote before it has the blocks, and replacing members one by one could lose data.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_raft::{Snapshot, SnapshotReader};

use crate::backend::Backend;
use crate::key::Key;
use crate::replica::{Replica, Writes};

impl<B: Backend> Replica<B> {
    /// Reads one block at a time while it is written. Deleted blocks stay in the store until then.
    pub(crate) fn snapshot(self: &Arc<Self>) -> Snapshot {
        let (keys, replica) = (Arc::new(self.keys()), Arc::clone(self));
        self.writes.lock().snapshots.push(Arc::downgrade(&keys));
        Snapshot::of_bytes(move |out| {
            let written = replica.write_blocks(&keys, out);
            drop(keys);
            written.and(replica.remove(&mut replica.writes.lock(), Vec::new()))
        })
    }

    pub(crate) fn local_snapshot(self: &Arc<Self>) -> Option<Snapshot> {
        let replica = self.is_durable.then(|| Arc::clone(self))?;
        let (keys, postponed) = (self.keys(), self.writes.lock().postponed.clone());
        Some(Snapshot::of_bytes(move |out| {
            // The log is compacted after this snapshot, and can then no longer replace a lost write.
            replica.flush()?;
            Snapshot::of_items([(B::SNAPSHOT_FORMAT + 1, keys.len() as u64)]).write_to(out)?;
            Snapshot::of_items(keys).write_to(out)?;
            Snapshot::of_items([postponed.len() as u64]).write_to(out)?;
            Snapshot::of_items(postponed).write_to(out)
        }))
    }

    fn keys(&self) -> Vec<Key> {
        self.index.lock().replicated.iter().cloned().collect()
    }

    fn write_blocks(&self, keys: &[Key], out: &mut dyn Write) -> io::Result<()> {
        Snapshot::of_items([(B::SNAPSHOT_FORMAT, keys.len() as u64)]).write_to(out)?;
        keys.iter().try_for_each(|key| Snapshot::of_items([key.clone()]).write_to(out))?;
        let mut unread = keys.iter();
        while let Some(key) = unread.next() {
            // After a failure, all other damaged blocks are queued for repair too, so that the next attempt succeeds.
            let find_damage = |_: &io::Error| unread.clone().for_each(|key| drop(self.wait(self.read(key))));
            let block = self.read_for_snapshot(key, unread.as_slice()).inspect_err(find_damage)?;
            Snapshot::of_items([B::put_command(block)]).write_to(out)?;
        }
        Ok(())
    }

    pub(crate) fn restore(&self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let (format, count) = snapshot.item::<(u8, u64)>()?;
        let is_local = format == B::SNAPSHOT_FORMAT + 1;
        if format != B::SNAPSHOT_FORMAT && !is_local {
            return Err(io::Error::other(
                "the snapshot has an unknown format: run a later version of the program, and don't switch between \
                 `Blocks` and `CidBlocks`",
            ));
        }
        if is_local && !self.is_durable {
            return Err(io::Error::other(
                "this member's blocks are only in its durable store: start it with `durable`, or replace the member",
            ));
        }
        let valid = |key: io::Result<Key>| key.and_then(|key| B::parse(&key).map(|_| key));
        let keys = (0..count).map(|_| valid(snapshot.item())).collect::<io::Result<BTreeSet<Key>>>()?;
        let mut writes = self.writes.lock();
        // Deletes come first, so that the store never needs space for both states.
        let deleted = self.index.lock().replicated.difference(&keys).cloned().collect();
        self.remove(&mut writes, deleted)?;
        if !is_local {
            return self.restore_blocks(&mut writes, keys, snapshot);
        }
        let leftovers = (0..snapshot.item::<u64>()?).map(|_| valid(snapshot.item())).collect::<io::Result<_>>()?;
        self.remove(&mut writes, leftovers)?;
        let mut index = self.index.lock();
        (index.replicated, index.is_unchecked) = (keys, true);
        Ok(())
    }

    fn restore_blocks(
        &self,
        writes: &mut Writes,
        keys: BTreeSet<Key>,
        mut snapshot: SnapshotReader<'_>,
    ) -> io::Result<()> {
        let (mut keys, mut batch, mut bytes) = (keys.into_iter(), Vec::new(), 0);
        while let Some(key) = keys.next() {
            let (found, block) = B::split(snapshot.item()?);
            let Some(block) = block.filter(|_| found == key) else {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("the snapshot lacks {}", B::parse(&key)?),
                ));
            };
            if !self.has(&key) || self.wait(self.read(&key)).is_err() {
                bytes += B::bytes(&block).len();
                batch.push((key, block));
            }
            if BATCH_BYTES <= bytes || batch.len() == LIST_LIMIT_MAX || keys.len() == 0 {
                self.put(writes, core::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        Ok(())
    }
}

/// A restore hands the store about this much at once, so that many blocks share a sync.
const BATCH_BYTES: usize = 8 << 20;
