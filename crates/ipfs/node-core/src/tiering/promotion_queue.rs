//! Blocks that were read from their packs, and wait for a local copy.

use std::collections::VecDeque;

use blockraft_blocks::Block;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// A bounded, single-consumer queue of blocks that were read from the bucket and are to be cached locally. Reads never
/// wait for the disk: if the queue is full, the block is dropped, and offered again at a later read.
#[derive(Debug, Default)]
pub(crate) struct PromotionQueue {
    /// The queued blocks, and their total size in bytes.
    queue: Mutex<(VecDeque<Block>, usize)>,
    added: Notify,
}

impl PromotionQueue {
    pub(crate) fn add(&self, block: &Block) {
        let (blocks, bytes) = &mut *self.queue.lock();
        let has_space = blocks.len() < BLOCKS_MAX && *bytes < BYTES_MAX;
        if has_space && blocks.iter().all(|other| other.multihash() != block.multihash()) {
            *bytes += block.bytes().len();
            blocks.push_back(block.clone());
            self.added.notify_one();
        }
    }

    /// Waits until the queue isn't empty, and returns up to `count` of the oldest blocks. They stay in the queue until
    /// they are [removed](Self::remove).
    pub(crate) async fn first(&self, count: usize) -> Vec<Block> {
        while self.queue.lock().0.is_empty() {
            self.added.notified().await;
        }
        self.queue.lock().0.iter().take(count).cloned().collect()
    }

    pub(crate) fn remove(&self, count: usize) {
        let (blocks, bytes) = &mut *self.queue.lock();
        *bytes -= blocks.drain(..count.min(blocks.len())).map(|block| block.bytes().len()).sum::<usize>();
    }
}

const BLOCKS_MAX: usize = 2_048;

const BYTES_MAX: usize = 32 << 20;
