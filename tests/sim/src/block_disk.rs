//! A simulated block store with the contract of the real stores.
//!
//! A block is durable when its put ends, every read is verified, and no acknowledged block is lost, except by rot.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::store::ListedBlock;
use blockraft_blocks::{Block, BlockStore, DeleteOutcome, Lookup, Multihash, Page, PutOutcome, ReadError, WriteError};
use blockraft_node_core::payloads::effect::WriteSpaceAllowance;
use bytes::Bytes;
use parking_lot::Mutex;

/// The durable copies of blocks. Clones are handles of the same disk.
///
/// As a [`BlockStore`] the disk responds immediately; the simulator decides when a write counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct BlockDisk {
    shelf: Arc<Mutex<Shelf>>,
}

#[derive(Clone, Debug, Default)]
struct Shelf {
    copies: BTreeMap<Multihash, Copy>,
    bytes: u64,
    bytes_max: Option<u64>,
}

#[derive(Clone, Debug)]
struct Copy {
    bytes: Bytes,
    condition: Condition,
}

/// The condition of a copy.
#[derive(Clone, core::marker::Copy, Debug, PartialEq, Eq)]
enum Condition {
    Whole,
    /// The bytes changed, and no read has noticed yet.
    Rotten,
    /// A read found other bytes than the name promises.
    KnownRotten,
}

/// The store has no free space.
#[derive(Clone, core::marker::Copy, Debug, PartialEq, Eq)]
pub(crate) struct NoSpace;

impl BlockDisk {
    /// Limits the capacity, or removes the limit.
    pub(crate) fn set_bytes_max(&self, bytes_max: Option<u64>) {
        self.shelf.lock().bytes_max = bytes_max;
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.shelf.lock().bytes
    }

    /// Another disk with the same copies.
    pub(crate) fn copy(&self) -> Self {
        Self { shelf: Arc::new(Mutex::new(Shelf { bytes_max: None, ..self.shelf.lock().clone() })) }
    }

    pub(crate) fn write(&self, block: &Block, space: WriteSpaceAllowance) -> Result<(), NoSpace> {
        let shelf = &mut *self.shelf.lock();
        let length = block.bytes().len() as u64;
        if let Some(copy) = shelf.copies.get_mut(block.multihash()) {
            if copy.condition == Condition::KnownRotten {
                *copy = Copy { bytes: block.bytes().clone(), condition: Condition::Whole };
            }
            return Ok(());
        }
        let capacity = match space {
            WriteSpaceAllowance::Common => shelf.bytes_max,
            WriteSpaceAllowance::Reserve => shelf.bytes_max.map(|bytes| bytes + RESERVE_BYTES),
        };
        if capacity.is_some_and(|capacity| shelf.bytes + length > capacity) {
            return Err(NoSpace);
        }
        shelf.bytes += length;
        shelf.copies.insert(*block.multihash(), Copy { bytes: block.bytes().clone(), condition: Condition::Whole });
        Ok(())
    }

    pub(crate) fn remove(&self, name: &Multihash) -> bool {
        let shelf = &mut *self.shelf.lock();
        let removed = shelf.copies.remove(name);
        shelf.bytes -= removed.as_ref().map_or(0, |copy| copy.bytes.len() as u64);
        removed.is_some()
    }

    /// Whether the disk has a copy, in any condition.
    pub(crate) fn has(&self, name: &Multihash) -> bool {
        self.shelf.lock().copies.contains_key(name)
    }

    /// Whether the disk has a whole copy.
    pub(crate) fn has_whole(&self, name: &Multihash) -> bool {
        self.shelf.lock().copies.get(name).is_some_and(|copy| copy.condition == Condition::Whole)
    }

    /// The length of a copy, unless the copy is known to be rotten.
    pub(crate) fn length(&self, name: &Multihash) -> Option<u32> {
        let shelf = self.shelf.lock();
        let copy = shelf.copies.get(name).filter(|copy| copy.condition != Condition::KnownRotten)?;
        Some(copy.bytes.len() as u32)
    }

    pub(crate) fn read(&self, name: &Multihash) -> Lookup {
        let shelf = &mut *self.shelf.lock();
        let Some(copy) = shelf.copies.get_mut(name) else { return Lookup::Absent };
        if let Ok(block) = Block::verify(*name, copy.bytes.clone()) {
            return Lookup::Present(block);
        }
        copy.condition = Condition::KnownRotten;
        Lookup::Damaged
    }

    /// Flips a bit of the copy.
    pub(crate) fn rot(&self, name: &Multihash) {
        let shelf = &mut *self.shelf.lock();
        if let Some(copy) = shelf.copies.get_mut(name).filter(|copy| copy.condition == Condition::Whole) {
            let mut bytes = copy.bytes.to_vec();
            if let Some(first) = bytes.first_mut() {
                *first ^= 1;
                *copy = Copy { bytes: bytes.into(), condition: Condition::Rotten };
            }
        }
    }

    /// All names, in order.
    pub(crate) fn names(&self) -> Vec<Multihash> {
        self.shelf.lock().copies.keys().copied().collect()
    }

    pub(crate) fn page(&self, after: Option<Multihash>, limit: usize) -> Page {
        let shelf = self.shelf.lock();
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let listed =
            |(name, copy): (&Multihash, &Copy)| ListedBlock { multihash: *name, length: copy.bytes.len() as u32 };
        Page::cut(shelf.copies.range((from, Bound::Unbounded)).map(listed), limit)
    }
}

#[async_trait]
impl BlockStore for BlockDisk {
    async fn put_many(&self, _: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        // Only the simulator decides when a write is durable.
        Err(WriteError::Closed)
    }

    async fn get_many(&self, names: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        Ok(names.iter().map(|name| self.read(name)).collect())
    }

    async fn stat_many(&self, names: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        Ok(names.iter().map(|name| self.length(name)).collect())
    }

    async fn delete_many(&self, _: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        Err(WriteError::Closed)
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        Ok(self.page(after, limit))
    }

    async fn count(&self) -> Result<u64, ReadError> {
        Ok(self.shelf.lock().copies.len() as u64)
    }

    async fn flush(&self) -> Result<(), WriteError> {
        Ok(())
    }

    async fn close(&self) -> Result<(), WriteError> {
        Ok(())
    }
}

/// The reserve of a full store, for blocks that an entry names already.
const RESERVE_BYTES: u64 = 200;
