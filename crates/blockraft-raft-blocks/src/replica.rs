//! One member's blocks: the index of the replicated keys, and the user's store with their bytes.
//!
//! A key enters the index after its block was put, and leaves it before its block is deleted. So a replicated block that
//! the store can't supply is damaged or lost.
//!
//! A put is verified before it enters the log, and again on each member. A batch of commands is reduced to its net effect, and
//! reaches the store as one delete and one put. Many stores skip the put of a key that they have, even if a power cut has torn
//! its bytes, so `CidBlocks` first verifies any existing copy, and deletes it if it is damaged.
//!
//! A failed write or flush is never retried, since a second sync may report success for lost data. The store is flushed after
//! every 8 MiB of puts, because one large flush would stall the syncs of the log.
//!
//! The user declares whether a store is durable, since either default would be wrong: one loses a volatile store's blocks, and
//! the other doubles a durable store's disk use.

use core::pin::pin;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, OnceLock, Weak, mpsc};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use futures::FutureExt;
use futures::executor::block_on;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tokio::task::{block_in_place, unconstrained};

use crate::backend::Backend;
use crate::index::{Index, Waiter};
use crate::key::Key;

pub(crate) struct Replica<B> {
    pub(crate) store: B,
    /// Whether the store outlasts the process, so that the member's own snapshots can omit the blocks.
    pub(crate) is_durable: bool,
    runtime: Option<Handle>,
    /// Never locked during a call of the store.
    pub(crate) index: Mutex<Index>,
    pub(crate) repair_wanted: Notify,
    /// Locked before the index, and throughout each write, so that no write overtakes another.
    pub(crate) writes: Mutex<Writes>,
    flushing: Mutex<()>,
    /// The first failed write or flush of a durable store. A later flush could report success for lost data.
    failure: OnceLock<String>,
}

#[derive(Default)]
pub(crate) struct Writes {
    /// The sorted keys of each full snapshot that is being written.
    pub(crate) snapshots: Vec<Weak<Vec<Key>>>,
    /// Deleted blocks that stay in the store for these snapshots.
    pub(crate) postponed: BTreeSet<Key>,
    unflushed_bytes: usize,
}

impl<B: Backend> Replica<B> {
    pub(crate) fn new(store: B, is_durable: bool) -> Arc<Self> {
        let (index, repair_wanted, writes, flushing, failure) = Default::default();
        let runtime = Handle::try_current().ok();
        Arc::new(Self { store, is_durable, runtime, index, repair_wanted, writes, flushing, failure })
    }

    pub(crate) fn has(&self, key: &Key) -> bool {
        self.index.lock().replicated.contains(key)
    }

    pub(crate) fn count(&self) -> usize {
        self.index.lock().replicated.len()
    }

    pub(crate) fn list(&self, mut after: Option<Key>) -> impl Iterator<Item = B::Id> {
        core::iter::from_fn(move || {
            let next = self.index.lock().after(after.as_ref()).next()?.clone();
            B::parse(after.insert(next)).ok()
        })
    }

    pub(crate) fn missing_blocks(&self) -> Option<usize> {
        let index = self.index.lock();
        (!index.is_unchecked).then(|| index.missing_count())
    }

    /// Applies the net effect of the commands, with one delete and one put. Returns whether each changed the index.
    pub(crate) fn apply(&self, commands: impl Iterator<Item = B::Command>) -> io::Result<Vec<bool>> {
        let (mut changes, mut replies) = (BTreeMap::<Key, Option<B::Block>>::new(), Vec::new());
        for (key, block) in commands.map(B::split) {
            let was_present = changes.get(&key).map_or_else(|| self.has(&key), Option::is_some);
            replies.push(was_present != block.is_some());
            if was_present || block.is_some() {
                changes.insert(key, block);
            }
        }
        let (mut deletes, mut puts) = (Vec::new(), Vec::new());
        for (key, block) in changes {
            match block {
                Some(block) => puts.push((key, block)),
                None => deletes.push(key),
            }
        }
        let mut writes = self.writes.lock();
        self.remove(&mut writes, deletes)?;
        self.put(&mut writes, puts).map(|()| replies)
    }

    /// Stores blocks, and adds them to the index.
    pub(crate) fn put(&self, writes: &mut Writes, blocks: Vec<(Key, B::Block)>) -> io::Result<()> {
        let (keys, blocks): (Vec<Key>, Vec<B::Block>) = blocks.into_iter().unzip();
        if !blocks.is_empty() {
            self.write(self.store.put_many(&blocks))?;
        }
        let bytes = blocks.iter().map(|block| B::bytes(block).len()).sum();
        writes.unflushed_bytes = writes.unflushed_bytes.saturating_add(bytes);
        if self.is_durable && UNFLUSHED_BYTES_MAX <= writes.unflushed_bytes {
            writes.unflushed_bytes = 0;
            self.write(self.store.flush())?;
        }
        let mut index = self.index.lock();
        for key in keys {
            writes.postponed.remove(&key);
            index.clear_missing(&key);
            index.replicated.insert(key);
        }
        Ok(())
    }

    /// Removes blocks from the index, and deletes them once no snapshot needs them. Also finishes earlier removals.
    pub(crate) fn remove(
        &self,
        Writes { snapshots, postponed, .. }: &mut Writes,
        mut keys: Vec<Key>,
    ) -> io::Result<()> {
        keys.iter().for_each(|key| self.index.lock().remove(key));
        let live: Vec<_> = snapshots.iter().filter_map(Weak::upgrade).collect();
        if live.len() < snapshots.len() {
            *snapshots = live.iter().map(Arc::downgrade).collect();
            keys.extend(core::mem::take(postponed));
        }
        postponed.extend(keys.extract_if(.., |key| live.iter().any(|held| held.binary_search(key).is_ok())));
        keys.chunks(LIST_LIMIT_MAX).try_for_each(|part| self.write(self.store.delete_many(&parse_all::<B>(part)?)))
    }

    pub(crate) fn delete_untracked(&self, keys: impl Iterator<Item = Key>) -> io::Result<()> {
        let mut keys = Vec::from_iter(keys);
        let mut writes = self.writes.lock();
        keys.retain(|key| !self.has(key));
        self.remove(&mut writes, keys)
    }

    /// Makes all earlier writes durable.
    pub(crate) fn flush(&self) -> io::Result<()> {
        let _one_at_a_time = self.flushing.lock();
        self.write(self.store.flush())?;
        // A concurrent write may have received the error of the sync.
        drop(self.writes.lock());
        self.check_failure()
    }

    fn write(&self, call: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        self.check_failure()?;
        self.wait(call).inspect_err(|error| _ = self.is_durable.then(|| self.failure.set(error.to_string())))
    }

    fn check_failure(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |failure| Err(io::Error::other(failure.clone())))
    }

    /// Queues the blocks for repair that the store lacks. Reads none.
    pub(crate) fn find_missing(&self, keys: &[Key]) {
        let stored = parse_all::<B>(keys).and_then(|ids| self.wait(self.store.has_many(&ids)));
        // If the store can't tell, the repair reads each block.
        let stored = stored.unwrap_or_else(|_| vec![false; keys.len()]);
        let mut index = self.index.lock();
        for (key, _) in keys.iter().zip(stored).filter(|(_, is_stored)| !is_stored) {
            index.mark_missing(key);
            self.repair_wanted.notify_one();
        }
    }

    /// Reads and verifies this member's copy. A replicated block without an intact copy is queued for repair.
    pub(crate) async fn read(&self, key: &Key) -> io::Result<B::Block> {
        let read = self.store.get(B::parse(key)?).await.and_then(|block| block.ok_or_else(|| damaged::<B>(key)));
        if read.is_err() && self.index.lock().mark_missing(key) {
            self.repair_wanted.notify_one();
        }
        read
    }

    /// Reads a block if it is replicated now, and waits for its repair if necessary.
    pub(crate) fn fetch(self: &Arc<Self>, key: Key) -> impl Future<Output = io::Result<Option<B::Block>>> + use<B> {
        let replica = self.has(&key).then(|| Arc::clone(self));
        async move {
            let Some(replica) = replica else { return Ok(None) };
            // A delete and a put may race with any attempt, so a failed read alone proves no damage.
            for _ in 0..READS_MAX {
                let error = match replica.read(&key).await {
                    Ok(block) => return Ok(Some(block)),
                    Err(_) if !replica.has(&key) => return Ok(None),
                    Err(error) => error,
                };
                let (waiter, ended) = oneshot::channel::<()>();
                replica.request_repair(&key, Box::new(waiter));
                let _dropped = ended.await;
                if replica.index.lock().is_missing(&key) {
                    return Err(error);
                }
            }
            Err(damaged::<B>(&key))
        }
    }

    /// Reads a block for a snapshot, and blocks until it is repaired if necessary and possible. Missing blocks among the
    /// `later` ones share that repair.
    pub(crate) fn read_for_snapshot(&self, key: &Key, later: &[Key]) -> io::Result<B::Block> {
        self.wait(self.read(key)).or_else(|error| {
            if !self.index.lock().has_threads {
                return Err(error);
            }
            self.find_missing(later.chunks(REPAIR_KEYS_MAX - 1).next().unwrap_or_default());
            let (waiter, ended) = mpsc::channel::<()>();
            self.request_repair(key, Box::new(waiter));
            let _dropped_or_late = ended.recv_timeout(REPAIR_TIMEOUT);
            self.wait(self.read(key))
        })
    }

    fn request_repair(&self, key: &Key, waiter: Waiter) {
        if let Some(waiters) = &mut self.index.lock().waiters {
            waiters.push((key.clone(), waiter));
            self.repair_wanted.notify_one();
        }
    }

    /// Blocks until a call of the store has finished.
    pub(crate) fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        let _context = self.runtime.as_ref().map(Handle::enter);
        // The caller can't yield, so tokio's cooperative budget would never be refilled.
        let mut call = pin!(unconstrained(call));
        call.as_mut().now_or_never().unwrap_or_else(|| block_in_place(|| block_on(call)))
    }
}

/// For [`App::apply`](blockraft_raft::App::apply), which can't return an error.
#[expect(clippy::panic, reason = "after an error as a reply, the members would differ")]
pub(crate) fn apply_one<B: Backend>(replica: &Replica<B>, command: B::Command) -> bool {
    replica.apply([command].into_iter()).unwrap_or_else(|error| panic!("{}", needs_restart(error))) == [true]
}

pub(crate) fn needs_restart(error: io::Error) -> io::Error {
    io::Error::other(format!("{error}; fix the store, and start this member again"))
}

fn parse_all<B: Backend>(keys: &[Key]) -> io::Result<Vec<B::Id>> {
    keys.iter().map(B::parse).collect()
}

fn damaged<B: Backend>(key: &Key) -> io::Error {
    let advice = "read it at another member; only if none has it, put it again or delete it";
    let text = B::parse(key).map(|id| format!("block {id} is damaged or missing here: {advice}"));
    text.map_or_else(|error| error, |text| io::Error::new(io::ErrorKind::InvalidData, text))
}

/// The keys in one repair request.
pub(crate) const REPAIR_KEYS_MAX: usize = 256;

/// A single large flush before a snapshot would hold up the syncs of the log, and so cause elections.
const UNFLUSHED_BYTES_MAX: usize = 8 << 20;

const READS_MAX: usize = 4;

/// Ends the wait of a snapshot that a program writes on the very thread that runs the repairer.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
