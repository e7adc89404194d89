//! The trait for block access: get, put and has, for many blocks at once.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::store::Cause;
use blockraft_blocks::{Block, BlockStore, Lookup, Multihash, PutOutcome};
use thiserror::Error;

use crate::memory_budget::MemoryBudget;

/// Access to blocks, wherever the blocks are: in a cluster, in a node or in a store.
///
/// Several calls run at a time, from any task. A call may be cancelled; a cancelled put may still be carried out. An
/// implementation returns a result for every block, in the order given, and never returns unverified blocks.
#[async_trait]
pub trait BlockAccess: Send + Sync {
    /// Stores blocks durably. `blocks` may contain duplicates.
    ///
    /// # Errors
    ///
    /// [`BlockAccessError`] if any block was not put. The others may be stored.
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError>;

    /// Gets blocks; `None` for an absent block.
    ///
    /// # Errors
    ///
    /// [`BlockAccessError`] if any block can't be read.
    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError>;

    /// Whether blocks are present. The bytes aren't read.
    ///
    /// # Errors
    ///
    /// [`BlockAccessError`] if the presence of any block is unknown.
    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError>;

    /// Hints that the caller will soon get these blocks. A slow source may prefetch them, and cache them until the
    /// returned guard is dropped.
    fn read_ahead(&self, _names: &[Multihash]) -> Option<Box<dyn Send>> {
        None
    }

    /// The memory budget shared by all transfers that use this `BlockAccess`. A wrapper must return the budget of the
    /// value that it wraps.
    #[doc(hidden)]
    fn memory_budget(&self) -> MemoryBudget {
        MemoryBudget::default()
    }
}

/// An error in reading or storing blocks.
#[derive(Clone, Debug, Error)]
#[error("{attempt}")]
pub struct BlockAccessError {
    /// The attempted operation, such as `putting blocks`.
    pub attempt: &'static str,
    /// The implementation's own error, for callers that know the implementation.
    #[source]
    pub source: Cause,
}

impl BlockAccessError {
    /// Creates an error for the operation `attempt`, caused by `source`.
    pub fn new(attempt: &'static str, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self { attempt, source: Arc::new(source) }
    }
}

/// Access to a block store on this machine.
#[derive(Clone, Debug)]
pub struct StoreAccess(pub Arc<dyn BlockStore>);

/// Accepts blocks without storing them, for computing CIDs only.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiscardingBlockAccess;

/// A stored block whose bytes don't match its multihash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the copy of block {multihash} is damaged")]
pub struct DamagedBlock {
    /// The block.
    pub multihash: Multihash,
}

#[async_trait]
impl BlockAccess for StoreAccess {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.0.put_many(&blocks).await.map_err(|source| BlockAccessError::new("putting blocks", source))
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let failed = "getting blocks";
        let found = self.0.get_many(names).await.map_err(|source| BlockAccessError::new(failed, source))?;
        let block = |(multihash, lookup): (&Multihash, Lookup)| match lookup {
            Lookup::Present(block) => Ok(Some(block)),
            Lookup::Absent => Ok(None),
            Lookup::Damaged => Err(BlockAccessError::new(failed, DamagedBlock { multihash: *multihash })),
        };
        names.iter().zip(found).map(block).collect()
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        self.0.has_many(names).await.map_err(|source| BlockAccessError::new("looking for blocks", source))
    }
}

#[async_trait]
impl BlockAccess for DiscardingBlockAccess {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        Ok(vec![PutOutcome::Created; blocks.len()])
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        Ok(vec![None; names.len()])
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        Ok(vec![false; names.len()])
    }
}

#[async_trait]
impl<A: BlockAccess + ?Sized> BlockAccess for &A {
    fn memory_budget(&self) -> MemoryBudget {
        (**self).memory_budget()
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        (**self).read_ahead(names)
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        (**self).put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        (**self).get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        (**self).has_blocks(names).await
    }
}

#[async_trait]
impl<A: BlockAccess + ?Sized> BlockAccess for Arc<A> {
    fn memory_budget(&self) -> MemoryBudget {
        (**self).memory_budget()
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        (**self).read_ahead(names)
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        (**self).put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        (**self).get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        (**self).has_blocks(names).await
    }
}
