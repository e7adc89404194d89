//! The queue of committed blocks that are waiting to be written to the store, in the order of their puts.

use std::collections::BTreeMap;

use crate::backend::PAGE_KEYS;
use crate::key::Key;

pub(crate) struct PendingWrites<Block> {
    pub(crate) blocks: BTreeMap<Key, PendingWrite<Block>>,
    /// The keys by sequence number, that is, in the order of their puts.
    pub(crate) order: BTreeMap<u64, Key>,
    pub(crate) next_number: u64,
    pub(crate) bytes: usize,
    pub(crate) bytes_max: usize,
    /// The maximum number of blocks in the next write to the store. It drops to 1 when the store is full, and doubles
    /// with each successful write.
    pub(crate) batch_blocks: usize,
}

pub(crate) struct PendingWrite<Block> {
    pub(crate) number: u64,
    pub(crate) bytes: usize,
    pub(crate) block: Block,
}

impl<Block> PendingWrites<Block> {
    pub(crate) const fn new() -> Self {
        Self {
            blocks: BTreeMap::new(),
            order: BTreeMap::new(),
            next_number: 0,
            bytes: 0,
            bytes_max: PENDING_BYTES_MAX,
            batch_blocks: PAGE_KEYS,
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.blocks.len() as u64
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&Block> {
        self.blocks.get(key).map(|entry| &entry.block)
    }

    /// Whether the store recently refused a write for lack of space, and the batch size hasn't recovered since.
    pub(crate) const fn is_refused(&self) -> bool {
        self.batch_blocks < PAGE_KEYS
    }

    /// The blocks that were pending before `pending_mark` returned `mark`, oldest first.
    pub(crate) fn before(&self, mark: u64) -> impl Iterator<Item = (&Key, &Block)> {
        self.order.range(..mark).filter_map(|(_, key)| Some((key, self.get(key)?)))
    }

    pub(crate) fn insert(&mut self, key: &Key, block: Block, bytes: usize) {
        if self.blocks.contains_key(key) {
            return;
        }
        self.blocks.insert(key.clone(), PendingWrite { number: self.next_number, bytes, block });
        self.order.insert(self.next_number, key.clone());
        self.next_number += 1;
        self.bytes += bytes;
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.blocks.remove(key) {
            self.order.remove(&entry.number);
            self.bytes -= entry.bytes;
        }
        if self.blocks.is_empty() {
            self.batch_blocks = PAGE_KEYS;
        }
    }
}

/// The default limit on the total size of the blocks waiting to be written to the store; a large log size setting
/// raises it. It must exceed what the log can accept before the members learn that a store is full.
pub(crate) const PENDING_BYTES_MAX: usize = 1 << 30;
