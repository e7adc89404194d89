//! A store with injected faults, which are chosen by a random seed.
//!
//! For tests of code that uses a store, and of the conformance checks themselves.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use crate::block::Block;
use crate::limits::check_storable;
use crate::multihash::Multihash;
use crate::store::{
    BlockStore, DeleteOutcome, LIST_LIMIT_MAX, ListedBlock, Lookup, Page, PutOutcome, ReadError, WriteError,
};

/// Wraps a store and lets some of its calls fail.
///
/// The same seed and the same calls in the same order give the same faults.
#[derive(Debug)]
pub struct FaultyStore {
    inner: Arc<dyn BlockStore>,
    faults: FaultConfig,
    state: Mutex<FaultState>,
}

/// The kinds of faults, and how often they happen.
///
/// All off by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultConfig {
    /// The seed of the random numbers.
    pub seed: u64,
    /// Of 1,000 writes, how many fail and poison the store. Half of the failed writes take effect nevertheless.
    pub failed_writes: u16,
    /// Of 1,000 puts, how many find the disk full.
    pub full_puts: u16,
    /// Of 1,000 blocks read, how many are found damaged; another read may succeed.
    pub damaged_reads: u16,
    /// Whether acknowledged writes are durable.
    pub syncs: SyncBehavior,
}

/// Whether writes reach the wrapped store before they are acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncBehavior {
    /// Writes reach the wrapped store first.
    #[default]
    Honest,
    /// Writes wait in memory until a flush, and are lost if the store is dropped, as on a disk that ignores syncs. This
    /// is the negative control for durability checks.
    Swallowed,
}

#[derive(Debug)]
struct FaultState {
    rng: SplitMix64,
    poisoned_by: Option<&'static str>,
    unsynced: BTreeMap<Multihash, Option<Block>>,
}

impl FaultyStore {
    /// Wraps `inner`.
    ///
    /// Wrapping the same store again later is like reopening it.
    #[must_use]
    pub fn new(inner: Arc<dyn BlockStore>, faults: FaultConfig) -> Self {
        let state =
            FaultState { rng: SplitMix64::seed_from_u64(faults.seed), poisoned_by: None, unsynced: BTreeMap::new() };
        Self { inner, faults, state: Mutex::new(state) }
    }

    /// Decides the outcome of the next write. After the first failure, all writes are refused.
    fn next_write(&self, attempt: &'static str) -> Result<WriteOutcome, WriteError> {
        let mut state = self.state.lock();
        if let Some(attempt) = state.poisoned_by {
            return Err(WriteError::Poisoned { attempt: attempt.to_owned() });
        }
        if !state.happens(self.faults.failed_writes) {
            return Ok(WriteOutcome::Succeeds);
        }
        state.poisoned_by = Some(attempt);
        Ok(if state.happens(500) { WriteOutcome::DoneButFails } else { WriteOutcome::Fails })
    }

    async fn write_through(&self) -> Result<(), WriteError> {
        let unsynced = std::mem::take(&mut self.state.lock().unsynced);
        for (multihash, block) in unsynced {
            match block {
                Some(block) => drop(self.inner.put(block).await?),
                None => drop(self.inner.delete(multihash).await?),
            }
        }
        Ok(())
    }

    fn unsynced(&self, multihash: &Multihash) -> Option<Option<Block>> {
        self.state.lock().unsynced.get(multihash).cloned()
    }
}

enum WriteOutcome {
    Succeeds,
    Fails,
    DoneButFails,
}

impl WriteOutcome {
    fn conclude<T>(self, attempt: &'static str, done: T) -> Result<T, WriteError> {
        match self {
            Self::Succeeds => Ok(done),
            Self::Fails | Self::DoneButFails => Err(failed(attempt)),
        }
    }
}

#[async_trait]
impl BlockStore for FaultyStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        let outcome = self.next_write(PUT)?;
        if self.state.lock().happens(self.faults.full_puts) {
            return Err(WriteError::Full { free_bytes: 0, reserve_bytes: 0 });
        }
        if matches!(outcome, WriteOutcome::Fails) {
            return Err(failed(PUT));
        }
        let outcomes = match self.faults.syncs {
            SyncBehavior::Honest => self.inner.put_many(blocks).await?,
            SyncBehavior::Swallowed => {
                let mut outcomes = Vec::with_capacity(blocks.len());
                for block in blocks {
                    check_storable(block)?;
                    let present = self.has(*block.multihash()).await.map_err(as_write_error)?;
                    if !present {
                        self.state.lock().unsynced.insert(*block.multihash(), Some(block.clone()));
                    }
                    outcomes.push(if present { PutOutcome::AlreadyPresent } else { PutOutcome::Created });
                }
                outcomes
            }
        };
        outcome.conclude(PUT, outcomes)
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        let mut lookups = self.inner.get_many(multihashes).await?;
        for (multihash, lookup) in multihashes.iter().zip(&mut lookups) {
            match self.unsynced(multihash) {
                Some(Some(block)) => *lookup = Lookup::Present(block),
                Some(None) => *lookup = Lookup::Absent,
                None => {}
            }
            if matches!(lookup, Lookup::Present(_)) && self.state.lock().happens(self.faults.damaged_reads) {
                *lookup = Lookup::Damaged;
            }
        }
        Ok(lookups)
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        let mut lengths = self.inner.stat_many(multihashes).await?;
        for (multihash, length) in multihashes.iter().zip(&mut lengths) {
            if let Some(unsynced) = self.unsynced(multihash) {
                *length = unsynced.map(|block| block.bytes().len() as u32);
            }
        }
        Ok(lengths)
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        let outcome = self.next_write(DELETE)?;
        if matches!(outcome, WriteOutcome::Fails) {
            return Err(failed(DELETE));
        }
        let outcomes = match self.faults.syncs {
            SyncBehavior::Honest => self.inner.delete_many(multihashes).await?,
            SyncBehavior::Swallowed => {
                let mut outcomes = Vec::with_capacity(multihashes.len());
                for multihash in multihashes {
                    let present = self.has(*multihash).await.map_err(as_write_error)?;
                    self.state.lock().unsynced.insert(*multihash, None);
                    outcomes.push(if present { DeleteOutcome::Deleted } else { DeleteOutcome::Absent });
                }
                outcomes
            }
        };
        outcome.conclude(DELETE, outcomes)
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        if self.state.lock().unsynced.is_empty() {
            return self.inner.list(after, limit).await;
        }
        let mut listing = BTreeMap::new();
        let mut next = after;
        loop {
            let page = self.inner.list(next, LIST_LIMIT_MAX).await?;
            listing.extend(page.entries.into_iter().map(|listed| (listed.multihash, listed.length)));
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        for (multihash, block) in &self.state.lock().unsynced {
            match block {
                Some(block) if after.is_none_or(|after| *multihash > after) => {
                    listing.insert(*multihash, block.bytes().len() as u32);
                }
                Some(_) => {}
                None => drop(listing.remove(multihash)),
            }
        }
        Ok(Page::cut(listing.into_iter().map(|(multihash, length)| ListedBlock { multihash, length }), limit))
    }

    async fn count(&self) -> Result<u64, ReadError> {
        let mut count = 0;
        let mut next = None;
        loop {
            let page = self.list(next, LIST_LIMIT_MAX).await?;
            count += page.entries.len() as u64;
            next = page.next;
            if next.is_none() {
                return Ok(count);
            }
        }
    }

    async fn flush(&self) -> Result<(), WriteError> {
        let outcome = self.next_write(FLUSH)?;
        self.write_through().await?;
        self.inner.flush().await?;
        outcome.conclude(FLUSH, ())
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.write_through().await?;
        self.inner.close().await
    }
}

impl FaultState {
    /// Whether a fault with the given probability happens now.
    fn happens(&mut self, per_mille: u16) -> bool {
        self.rng.next_u64() % 1_000 < u64::from(per_mille)
    }
}

fn failed(attempt: &'static str) -> WriteError {
    WriteError::Failed { attempt: attempt.to_owned(), source: Arc::new(io::Error::other("injected fault")) }
}

fn as_write_error(error: ReadError) -> WriteError {
    match error {
        ReadError::Failed { attempt, source } => WriteError::Failed { attempt, source },
        ReadError::Closed => WriteError::Closed,
    }
}

const PUT: &str = "put blocks";
const DELETE: &str = "delete blocks";
const FLUSH: &str = "flush";
