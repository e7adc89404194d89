//! The blocks of a draft: new blocks in memory, on top of the stored ones.

use std::collections::HashMap;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use parking_lot::Mutex;

use crate::access::{BlockAccess, BlockAccessError};
use crate::dag::dag_pb::PbNode;
use crate::dag::profile::BlockWithCid;
use crate::memory_budget::MemoryBudget;

/// Layers a draft's new in-memory blocks over the store. Reads see both, and `put_blocks` writes straight through to
/// the store.
pub(super) struct BlockOverlay<'a> {
    stored: &'a dyn BlockAccess,
    new: Mutex<HashMap<Multihash, Block>>,
    /// A cache of the first blocks read from the store, and their total size. It helps because a change resolves its
    /// path several times.
    read: Mutex<(HashMap<Multihash, Block>, usize)>,
}

impl<'a> BlockOverlay<'a> {
    pub(super) fn on(stored: &'a dyn BlockAccess) -> Self {
        Self { stored, new: Mutex::default(), read: Mutex::default() }
    }

    pub(super) fn add(&self, blocks: impl IntoIterator<Item = BlockWithCid>) {
        self.new.lock().extend(blocks.into_iter().map(|named| (*named.block.multihash(), named.block)));
    }

    pub(super) fn new_bytes(&self) -> usize {
        self.new.lock().values().map(|block| block.bytes().len()).sum()
    }

    /// Removes and returns the new blocks that are reachable from `root`. The other new blocks belong to intermediate
    /// versions, and aren't needed.
    pub(super) fn take_below(&self, root: &Cid) -> Vec<BlockWithCid> {
        let mut new = self.new.lock();
        let mut ahead = vec![root.clone()];
        let mut found = Vec::new();
        while let Some(cid) = ahead.pop() {
            if let Some(block) = cid.multihash().and_then(|name| new.remove(name)) {
                let node = PbNode::decode_shared(block.bytes()).unwrap_or_default();
                ahead.extend(node.links.into_iter().map(|link| link.cid));
                found.push(BlockWithCid { cid, block });
            }
        }
        found
    }

    fn at_hand(&self, name: &Multihash) -> Option<Block> {
        let new = self.new.lock().get(name).cloned();
        new.or_else(|| self.read.lock().0.get(name).cloned())
    }

    fn remember(&self, block: &Block) {
        let (blocks, bytes) = &mut *self.read.lock();
        if *bytes < READ_BYTES_MAX && blocks.len() < READ_BLOCKS_MAX {
            *bytes += block.bytes().len();
            blocks.insert(*block.multihash(), block.clone());
        }
    }
}

#[async_trait]
impl BlockAccess for BlockOverlay<'_> {
    fn memory_budget(&self) -> MemoryBudget {
        self.stored.memory_budget()
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.stored.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let mut found: Vec<Option<Block>> = names.iter().map(|name| self.at_hand(name)).collect();
        let wanted = names.iter().zip(&mut found).filter(|(_, block)| block.is_none());
        let (wanted, slots): (Vec<Multihash>, Vec<_>) = wanted.map(|(name, slot)| (*name, slot)).unzip();
        if !wanted.is_empty() {
            for (slot, block) in slots.into_iter().zip(self.stored.get_blocks(&wanted).await?) {
                *slot = block.inspect(|block| self.remember(block));
            }
        }
        Ok(found)
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        let stored = self.stored.has_blocks(names).await?;
        let new = self.new.lock();
        Ok(names.iter().zip(stored).map(|(name, is_stored)| is_stored || new.contains_key(name)).collect())
    }
}

const READ_BYTES_MAX: usize = 1 << 20;
const READ_BLOCKS_MAX: usize = 256;
