//! Inlined blocks of applied entries that aren't durable in the block store yet.
//!
//! Until a block is durable, reads are served from this buffer. Its size is limited: above the limit the apply thread
//! waits for the store before it applies further entries. The apply thread never waits for a full store, which may need
//! the deletes in entries yet to be applied; in this case the append gate (`DataPlaneAppendGate`) lets no more inlined
//! blocks into the log. At start-up no block is stored yet, and only the size of the log limits the bytes.

use std::collections::BTreeSet;

use blockraft_blocks::{Block, Multihash, VouchedBlock};
use blockraft_types::LogIndex;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::Entry;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::Notify;

/// The inlined blocks that aren't in the block store yet, shared by the apply thread, the readers and the tasks that
/// store them.
#[derive(Debug)]
pub struct PendingInlineBlocks {
    state: Mutex<PendingInlineState>,
    space_freed: Condvar,
    wanted: Notify,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct PendingInlineState {
    /// The pending blocks. An `IndexMap` keeps the blocks of one entry adjacent in memory, which reduces CPU cache
    /// misses.
    blocks: IndexMap<Multihash, PendingBlock, RandomState>,
    bytes: usize,
    /// Whether the store recently had no free space.
    store_full: bool,
    /// Set when the node stops: no more blocks will be stored, so no thread may wait.
    closed: bool,
}

/// A block with the entries that contain it: the same block may be put, deleted and put again.
#[derive(Debug)]
struct PendingBlock {
    block: VouchedBlock,
    /// One of the entries that contain the block. It is kept outside `further` so that the usual case of a single entry
    /// needs no allocation.
    entry: LogIndex,
    further: BTreeSet<LogIndex>,
    is_wanted: bool,
}

impl PendingInlineBlocks {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { state: Mutex::default(), space_freed: Condvar::new(), wanted: Notify::new(), bytes_max }
    }

    /// Blocks the thread while the pending blocks exceed `bytes_max`, unless the store is full. Call this only before
    /// applying entries, after all previously added blocks were reported to the data plane: an unreported block is
    /// never stored, so the wait would never end.
    pub(crate) fn wait_for_space(&self) {
        self.space_freed.wait_while(&mut self.lock(), |state| !state.has_space(self.bytes_max));
    }

    /// Whether the next entries can be applied without waiting for the store.
    ///
    /// A caller that must not block checks this before it applies entries.
    #[must_use]
    pub fn has_space(&self) -> bool {
        self.lock().has_space(self.bytes_max)
    }

    /// Adds a block that is inlined in the entry at `index`.
    pub(crate) fn add(&self, index: LogIndex, block: &VouchedBlock) {
        let mut state = self.lock();
        let is_new = match state.blocks.entry(*block.multihash()) {
            Entry::Vacant(vacant) => {
                vacant.insert(PendingBlock {
                    block: block.clone(),
                    entry: index,
                    further: BTreeSet::new(),
                    is_wanted: false,
                });
                true
            }
            Entry::Occupied(mut known) => known.get().entry != index && known.get_mut().further.insert(index),
        };
        if is_new {
            state.bytes += block.bytes().len();
        }
    }

    /// The block, if pending and intact. Hashes the block, unless this node has done so before.
    #[must_use]
    pub fn get(&self, multihash: &Multihash) -> Option<Block> {
        self.get_vouched(multihash)?.verify().ok()
    }

    /// Returns a pending block without verifying its hash, for a caller that hashes the bytes anyway.
    #[must_use]
    pub fn get_vouched(&self, multihash: &Multihash) -> Option<VouchedBlock> {
        self.lock().blocks.get(multihash).map(|pending| pending.block.clone())
    }

    /// All pending blocks, in no order.
    #[must_use]
    pub fn blocks(&self) -> Vec<VouchedBlock> {
        self.lock().blocks.values().map(|pending| pending.block.clone()).collect()
    }

    /// Whether the block is pending.
    #[must_use]
    pub fn holds(&self, multihash: &Multihash) -> bool {
        self.lock().blocks.contains_key(multihash)
    }

    /// Reports that the block inlined in the entry at `index` is durable in the store.
    pub fn stored(&self, index: LogIndex, multihash: &Multihash) {
        let mut state = self.lock();
        let Some(pending) = state.blocks.get_mut(multihash) else { return };
        let freed = pending.block.bytes().len();
        if pending.entry != index {
            if !pending.further.remove(&index) {
                return;
            }
        } else if let Some(next) = pending.further.pop_first() {
            pending.entry = next;
        } else {
            state.blocks.swap_remove(multihash);
        }
        state.bytes -= freed;
        drop(state);
        self.space_freed.notify_all();
    }

    /// Reports that an entry or a put waits for this block to be durable. Does nothing unless the block is pending.
    pub(crate) fn want(&self, multihash: &Multihash) {
        if let Some(pending) = self.lock().blocks.get_mut(multihash) {
            pending.is_wanted = true;
            self.wanted.notify_one();
        }
    }

    /// Whether the block's write to the store may be delayed: the block is pending, and nothing waits for the write.
    #[must_use]
    pub fn may_wait(&self, multihash: &Multihash) -> bool {
        self.lock().blocks.get(multihash).is_some_and(|pending| !pending.is_wanted)
    }

    /// Resolves if something has begun to wait for a pending block since the last call. Only the one task that delays
    /// writes may call this.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Sets whether the store is full.
    pub(crate) fn set_store_full(&self, full: bool) {
        self.lock().store_full = full;
        self.space_freed.notify_all();
    }

    /// Wakes all threads that wait for buffer space, and makes later waits return at once.
    pub fn close(&self) {
        self.lock().closed = true;
        self.space_freed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, PendingInlineState> {
        // This mutex needs no poisoning: the map and the byte total are updated together, in statements that can't
        // panic.
        self.state.lock()
    }
}

impl PendingInlineState {
    const fn has_space(&self, bytes_max: usize) -> bool {
        self.bytes <= bytes_max || self.store_full || self.closed
    }
}

#[cfg(test)]
mod tests {
    use blockraft_blocks::HashCode;

    use super::{Block, LogIndex, PendingInlineBlocks, VouchedBlock};

    #[test]
    fn a_vouched_block_with_another_hash_is_no_block() {
        let right = Block::hash(HashCode::Sha2_256, "right");
        for (bytes, expected) in [("right", Some(right.clone())), ("wrong", None)] {
            let pending = PendingInlineBlocks::new(0);
            pending.add(LogIndex(1), &VouchedBlock::under_other_checksum(*right.multihash(), bytes.into()));
            assert_eq!(pending.get(right.multihash()), expected);
        }
    }

    #[test]
    fn a_block_is_pending_until_it_is_stored_for_each_of_its_entries() {
        let block = VouchedBlock::from(Block::hash(HashCode::Sha2_256, "twice"));
        for order in [[1, 2, 3], [3, 2, 1], [2, 1, 3]] {
            let pending = PendingInlineBlocks::new(0);
            [1, 2, 1, 3, 2].into_iter().for_each(|index| pending.add(LogIndex(index), &block));
            pending.stored(LogIndex(4), block.multihash());
            for index in order {
                assert!(pending.holds(block.multihash()) && !pending.has_space());
                pending.stored(LogIndex(index), block.multihash());
                pending.stored(LogIndex(index), block.multihash());
            }
            assert!(!pending.holds(block.multihash()) && pending.has_space());
        }
    }
}
