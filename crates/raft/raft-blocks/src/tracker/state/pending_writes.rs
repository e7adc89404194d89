//! The queue of committed blocks that are waiting to be written to the store, in the order of their puts.

use std::collections::BTreeMap;

use crate::backend::PAGE_KEYS;
use crate::key::Key;
use crate::tracker::facts::SizedBlock;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingWrites<Block> {
    pub(crate) blocks: BTreeMap<Key, PendingWrite<Block>>,
    /// The keys in the order of their puts.
    pub(crate) order: BTreeMap<QueuePosition, Key>,
    /// The position that the next block will get.
    pub(crate) end: QueuePosition,
    pub(crate) bytes: usize,
    pub(crate) bytes_max: usize,
    /// The maximum number of blocks in the next write to the store. It drops to 1 when the store is full, and doubles
    /// with each successful write.
    pub(crate) batch_blocks: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingWrite<Block> {
    position: QueuePosition,
    block: SizedBlock<Block>,
}

/// A place in the queue of pending blocks, which separates earlier puts from later ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct QueuePosition(u64);

impl QueuePosition {
    pub(crate) const FIRST: Self = Self(0);
    /// The position after all blocks, even those of later puts.
    pub(crate) const LAST: Self = Self(u64::MAX);
}

impl<Block> PendingWrites<Block> {
    pub(crate) const fn new() -> Self {
        Self {
            blocks: BTreeMap::new(),
            order: BTreeMap::new(),
            end: QueuePosition::FIRST,
            bytes: 0,
            bytes_max: PENDING_BYTES_MAX,
            batch_blocks: PAGE_KEYS,
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.blocks.len() as u64
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&Block> {
        self.blocks.get(key).map(|entry| &entry.block.block)
    }

    /// Whether the store recently refused a write for lack of space, and the batch size hasn't recovered since.
    pub(crate) const fn is_refused(&self) -> bool {
        self.batch_blocks < PAGE_KEYS
    }

    /// The blocks that were queued before `position`, oldest first.
    pub(crate) fn before(&self, position: QueuePosition) -> impl Iterator<Item = (&Key, &SizedBlock<Block>)> {
        self.order.range(..position).filter_map(|(_, key)| Some((key, &self.blocks.get(key)?.block)))
    }

    pub(crate) fn insert(&mut self, key: &Key, block: SizedBlock<Block>) {
        if self.blocks.contains_key(key) {
            return;
        }
        self.bytes += block.bytes + ENTRY_BYTES;
        self.blocks.insert(key.clone(), PendingWrite { position: self.end, block });
        self.order.insert(self.end, key.clone());
        self.end.0 += 1;
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.blocks.remove(key) {
            self.order.remove(&entry.position);
            self.bytes -= entry.block.bytes + ENTRY_BYTES;
        }
        if self.blocks.is_empty() {
            self.batch_blocks = PAGE_KEYS;
        }
    }
}

/// The default limit on the total size of the blocks waiting to be written to the store; a large log size setting
/// raises it. It must exceed what the log can accept before the members learn that a store is full.
pub(crate) const PENDING_BYTES_MAX: usize = 1 << 30;

/// The approximate memory overhead of a pending block, besides its bytes.
const ENTRY_BYTES: usize = 400;
