//! Blocks in memory: for tests, and for nodes that may lose their blocks.

use core::panic::RefUnwindSafe;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::block::Block;
use crate::limits::check_storable;
use crate::multihash::Multihash;
use crate::store::{BlockStore, DeleteOutcome, ListedBlock, Lookup, Page, PutOutcome, ReadError, WriteError};

/// A store that keeps blocks in memory, up to a size limit in bytes.
///
/// "Durable" only means "until the store is dropped". Each read is verified, as in any store.
#[derive(Debug)]
pub struct MemoryStore {
    contents: Mutex<MemoryContents>,
    bytes_max: u64,
}

// Every update leaves the store's contents consistent, so the store may be used after a caught panic.
impl RefUnwindSafe for MemoryStore {}

#[derive(Debug, Default)]
struct MemoryContents {
    blocks: BTreeMap<Multihash, Bytes>,
    bytes: u64,
    closed: bool,
}

impl MemoryStore {
    /// An empty store without a size limit.
    #[must_use]
    pub fn new() -> Self {
        Self::with_bytes_max(u64::MAX)
    }

    /// An empty store that returns [`WriteError::Full`] rather than keep more than `bytes_max`.
    #[must_use]
    pub fn with_bytes_max(bytes_max: u64) -> Self {
        Self { contents: Mutex::default(), bytes_max }
    }

    /// Flips a bit of a block's copy, as a bad disk would, and returns whether the store has the block.
    ///
    /// Afterwards reads return [`Lookup::Damaged`], and a put repairs the block.
    pub fn damage(&self, multihash: &Multihash) -> bool {
        let mut guard = self.contents.lock();
        let contents = &mut *guard;
        let Some(bytes) = contents.blocks.get_mut(multihash) else { return false };
        let mut damaged = bytes.to_vec();
        match damaged.first_mut() {
            Some(first) => *first ^= 1,
            None => {
                damaged.push(0);
                contents.bytes += 1;
            }
        }
        *bytes = damaged.into();
        true
    }

    /// Opens a closed store again, with all its blocks, for tests of persistence without files.
    pub fn reopen(&self) {
        self.contents.lock().closed = false;
    }

    fn open_for_write(&self) -> Result<MutexGuard<'_, MemoryContents>, WriteError> {
        Some(self.contents.lock()).filter(|contents| !contents.closed).ok_or(WriteError::Closed)
    }

    fn open_for_read(&self) -> Result<MutexGuard<'_, MemoryContents>, ReadError> {
        Some(self.contents.lock()).filter(|contents| !contents.closed).ok_or(ReadError::Closed)
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

#[async_trait]
impl BlockStore for MemoryStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        let mut guard = self.open_for_write()?;
        let contents = &mut *guard;
        blocks.iter().map(|block| contents.put(block, self.bytes_max)).collect()
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        let found: Vec<Option<Bytes>> = {
            let contents = self.open_for_read()?;
            multihashes.iter().map(|multihash| contents.blocks.get(multihash).cloned()).collect()
        };
        let lookup = |(multihash, bytes): (&Multihash, Option<Bytes>)| match bytes {
            None => Lookup::Absent,
            Some(bytes) => Block::verify(*multihash, bytes).map_or(Lookup::Damaged, Lookup::Present),
        };
        Ok(multihashes.iter().zip(found).map(lookup).collect())
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        let contents = self.open_for_read()?;
        Ok(multihashes.iter().map(|multihash| contents.blocks.get(multihash).map(|bytes| bytes.len() as u32)).collect())
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        let mut contents = self.open_for_write()?;
        Ok(multihashes.iter().map(|multihash| contents.delete(multihash)).collect())
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        let contents = self.open_for_read()?;
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let listed = |(multihash, bytes): (&Multihash, &Bytes)| ListedBlock {
            multihash: *multihash,
            length: bytes.len() as u32,
        };
        Ok(Page::cut(contents.blocks.range((from, Bound::Unbounded)).map(listed), limit))
    }

    async fn count(&self) -> Result<u64, ReadError> {
        Ok(self.open_for_read()?.blocks.len() as u64)
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.open_for_write().map(drop)
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.contents.lock().closed = true;
        Ok(())
    }
}

impl MemoryContents {
    fn put(&mut self, block: &Block, bytes_max: u64) -> Result<PutOutcome, WriteError> {
        check_storable(block)?;
        let length = block.bytes().len() as u64;
        match self.blocks.entry(*block.multihash()) {
            // The new block is verified, so a stored copy with equal bytes is intact. Any other copy is damaged, and is
            // replaced below.
            Entry::Occupied(kept) if kept.get() == block.bytes() => Ok(PutOutcome::AlreadyPresent),
            Entry::Occupied(mut damaged) => {
                self.bytes = self.bytes - damaged.get().len() as u64 + length;
                damaged.insert(block.bytes().clone());
                Ok(PutOutcome::Created)
            }
            Entry::Vacant(_) if length > bytes_max.saturating_sub(self.bytes) => {
                Err(WriteError::Full { free_bytes: bytes_max.saturating_sub(self.bytes), reserve_bytes: 0 })
            }
            Entry::Vacant(vacant) => {
                vacant.insert(block.bytes().clone());
                self.bytes += length;
                Ok(PutOutcome::Created)
            }
        }
    }

    fn delete(&mut self, multihash: &Multihash) -> DeleteOutcome {
        match self.blocks.remove(multihash) {
            Some(bytes) => {
                self.bytes -= bytes.len() as u64;
                DeleteOutcome::Deleted
            }
            None => DeleteOutcome::Absent,
        }
    }
}
