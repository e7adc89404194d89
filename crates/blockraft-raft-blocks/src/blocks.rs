//! The state machine: a set of multihashes, whose bytes are in the user's store.

use core::fmt;
use std::collections::BTreeSet;
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Block, BlockStore, Multihash, Page};
use blockraft_raft::{App, Snapshot, SnapshotReader};

use crate::command::Command;
use crate::payloads::Payloads;

/// The [`App`] that replicates a [`BlockStore`].
///
/// The replicated state is the set of blocks that commands have put and not deleted. Replies and reads depend on that
/// set alone, so the store may be durable or volatile, and may hold [other blocks](Self::untracked). Each start writes
/// back what the store lacks. Give each member its own store, and delete replicated blocks only by commands.
///
/// # Panics
///
/// `apply` panics if the store refuses a write, which stops the member with the store's error. It also panics instead of
/// deadlocking if the store has to wait while an `in_memory` member runs on a current-thread runtime.
#[doc(alias = "ReplicatedBlockStore")]
pub struct Blocks {
    /// A store has no transactions and is ahead of the log after a restart, so its own listing can't be the state.
    replicated: BTreeSet<Multihash>,
    payloads: Arc<Payloads>,
}

impl Blocks {
    /// Replicates `store`, whose calls will run in the context of the current tokio runtime, if there is one.
    #[must_use]
    pub fn new(store: impl BlockStore) -> Self {
        Self::shared(Arc::new(store))
    }

    /// As [`new`](Self::new), for a caller that keeps a handle, for example to close the store after the shutdown.
    #[must_use]
    pub fn shared(store: Arc<dyn BlockStore>) -> Self {
        Self { replicated: BTreeSet::new(), payloads: Arc::new(Payloads::new(store)) }
    }

    /// Reads and verifies a replicated block. It waits for the store, so call it in `RaftNode::read_blocking`.
    ///
    /// # Errors
    /// The store failed, or this member's copy is damaged or missing ([`io::ErrorKind::InvalidData`]).
    pub fn get(&self, multihash: Multihash) -> io::Result<Option<Block>> {
        self.has(multihash).then(|| self.payloads.get(multihash)).transpose()
    }

    /// Whether a block is replicated.
    #[must_use]
    pub fn has(&self, multihash: Multihash) -> bool {
        self.replicated.contains(&multihash)
    }

    /// The number of replicated blocks.
    #[must_use]
    pub fn count(&self) -> usize {
        self.replicated.len()
    }

    /// The replicated blocks in the order of their multihashes, beginning behind `after`.
    pub fn list(&self, after: Option<Multihash>) -> impl Iterator<Item = Multihash> {
        self.replicated.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)).copied()
    }

    /// A page of the blocks in this member's store that aren't replicated. Even an empty page may have a next one.
    ///
    /// These were stored without a command, or remain from deletes that the member missed or hasn't finished.
    ///
    /// # Errors
    /// The store failed.
    pub fn untracked(&self, after: Option<Multihash>) -> io::Result<Page> {
        let mut page = self.payloads.list(after)?;
        page.entries.retain(|listed| !self.has(listed.multihash));
        Ok(page)
    }

    /// Deletes blocks from this member's store, and skips those that are replicated.
    ///
    /// # Errors
    /// The store failed.
    pub fn delete_untracked(&self, multihashes: impl IntoIterator<Item = Multihash>) -> io::Result<()> {
        self.payloads.delete(multihashes.into_iter().filter(|multihash| !self.has(*multihash)).collect())
    }

    fn write(&mut self, command: Command) -> io::Result<bool> {
        // A snapshot may have been dropped unwritten.
        self.payloads.release()?;
        match command {
            Command::Put(block) => {
                let is_new = self.replicated.insert(*block.multihash());
                self.payloads.put(&[block]).map(|()| is_new)
            }
            Command::Delete(hash) if self.replicated.remove(&hash) => self.payloads.delete(vec![hash]).map(|()| true),
            Command::Delete(_) => Ok(false),
        }
    }
}

impl App for Blocks {
    type Command = Command;
    type Reply = bool;

    #[expect(clippy::panic, reason = "it stops the member; after an error as a reply, the members would differ")]
    fn apply(&mut self, command: Command) -> bool {
        self.write(command).unwrap_or_else(|error| panic!("{error}; fix the store, and start this member again"))
    }

    /// Writes a version and a count, all multihashes, and then a put for each block.
    fn snapshot(&self) -> Snapshot {
        let (held, payloads) = (self.payloads.hold(&self.replicated), Arc::clone(&self.payloads));
        Snapshot::of_bytes(move |out| {
            Snapshot::of_items([(VERSION, held.len() as u64)]).write_to(out)?;
            held.iter().try_for_each(|multihash| Snapshot::of_items([*multihash]).write_to(out))?;
            for multihash in held.iter() {
                Snapshot::of_items([Command::Put(payloads.get(*multihash)?)]).write_to(out)?;
            }
            drop(held);
            payloads.release()
        })
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let (VERSION, count) = snapshot.item::<(u8, u64)>()? else {
            return Err(io::Error::other("the snapshot has an unknown format: run a later version of the program"));
        };
        let new = (0..count).map(|_| snapshot.item()).collect::<io::Result<BTreeSet<Multihash>>>()?;
        // Deletes come first, so that the store never needs space for both states.
        self.payloads.delete(self.replicated.difference(&new).copied().collect())?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for multihash in &new {
            let block = match snapshot.item()? {
                Command::Put(block) if block.multihash() == multihash => block,
                Command::Put(_) | Command::Delete(_) => {
                    return Err(io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot lacks {multihash}")));
                }
            };
            bytes += block.bytes().len();
            batch.push(block);
            if BATCH_BYTES <= bytes || batch.len() == LIST_LIMIT_MAX || new.last() == Some(multihash) {
                self.payloads.put(&core::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        self.replicated = new;
        Ok(())
    }
}

impl fmt::Debug for Blocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Blocks").field("count", &self.count()).finish_non_exhaustive()
    }
}

const VERSION: u8 = 1;

/// A restore hands the store about this much at once, so that many blocks share a sync.
const BATCH_BYTES: usize = 8 << 20;
