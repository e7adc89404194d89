//! Pending blocks: acknowledged, but not in the store yet. Reads find them here, and the log or the saved state keeps
//! them durable.

use std::io;

use crate::backend::{BlockStoreBackend, PAGE_KEYS};
use crate::key::Key;
use crate::tracker::state::BlockTracker;

/// A batch of blocks to write to the store in one call.
pub(crate) struct StoreBatch<Block> {
    pub(crate) keys: Vec<Key>,
    pub(crate) blocks: Vec<Block>,
}

impl<B: BlockStoreBackend> BlockTracker<B> {
    /// Adds a verified block to the pending writes, under its listed key.
    pub(crate) fn add_pending(&mut self, key: &Key, block: B::Block) -> io::Result<()> {
        let bytes = B::bytes(&block).len() + ENTRY_BYTES;
        self.pending_writes.insert(key, B::with_key(block, key)?, bytes);
        self.clear_missing(key).map(drop)
    }

    pub(crate) fn pending_block(&self, key: &Key) -> Option<B::Block> {
        self.pending_writes.get(key).cloned()
    }

    /// Returns the sequence number of the next queued write. It serves as a mark that separates the blocks queued so
    /// far from later ones.
    pub(crate) const fn pending_mark(&self) -> u64 {
        self.pending_writes.next_number
    }

    /// Returns the blocks that were queued before `mark`, and are still waiting to be written to the store.
    pub(crate) fn pending_before(&self, mark: u64) -> Vec<B::Block> {
        self.pending_writes.before(mark).map(|(_, block)| block.clone()).collect()
    }

    /// Whether `apply` must itself perform outstanding writes or removals, because no background task runs or the store
    /// is volatile.
    pub(crate) fn writes_at_once(&self) -> bool {
        (!self.has_saved_lists || self.schedule.is_none()) && (self.pending_writes.count() > 0 || self.is_removal_due())
    }

    /// Whether so many blocks are waiting to be written that commands must wait for the store. Commands never wait for
    /// a full store, since they may be the deletes that free space.
    pub(crate) fn has_backlog(&self) -> bool {
        let is_long =
            self.pending_writes.bytes > BACKLOG_BYTES_MAX || self.pending_writes.blocks.len() > BACKLOG_BLOCKS_MAX;
        is_long && self.may_store() && !self.pending_writes.is_refused()
    }

    /// Fails if the blocks waiting to be written exceed their size limit. That happens only if the group keeps
    /// accepting puts while this member's store is full.
    pub(crate) fn check_pending_limit(&self) -> io::Result<()> {
        if self.pending_writes.bytes <= self.pending_writes.bytes_max {
            return Ok(());
        }
        let cause = self.store_error().map(|error| format!(": {error}")).unwrap_or_default();
        let text =
            format!("the block store is full, and {} bytes of blocks wait for space{cause}", self.pending_writes.bytes);
        Err(io::Error::new(io::ErrorKind::StorageFull, text))
    }

    /// Whether pending blocks may be written to the store. A volume may yet be mounted over an unrecognised store,
    /// which would hide the blocks. So they wait, unless a peer stores them too or they have reached half of their
    /// limit.
    pub(super) fn may_store(&self) -> bool {
        let is_also_elsewhere = self.ownership.is_unrecognised() && self.ownership.has_recognised_peer;
        self.ownership.is_recognised()
            || is_also_elsewhere
            || self.pending_writes.bytes > self.pending_writes.bytes_max / 2
    }

    /// Returns the next batch to write to the store: the oldest blocks queued before `mark`. `None` if there are none,
    /// or the store must not be written yet.
    pub(crate) fn next_batch(&self, mark: u64) -> Option<StoreBatch<B::Block>> {
        let mut batch = StoreBatch { keys: Vec::new(), blocks: Vec::new() };
        let mut bytes = 0;
        for (key, block) in self.pending_writes.before(mark).take(self.pending_writes.batch_blocks) {
            if bytes >= BATCH_BYTES {
                break;
            }
            bytes += B::bytes(block).len();
            batch.keys.push(key.clone());
            batch.blocks.push(block.clone());
        }
        (self.may_store() && !batch.keys.is_empty()).then_some(batch)
    }

    /// Records that the store has accepted a batch. Returns whether that ends a period in which the store refused
    /// blocks.
    pub(crate) fn stored(&mut self, batch: &StoreBatch<B::Block>) -> bool {
        let was_refused = self.pending_writes.is_refused();
        self.pending_writes.batch_blocks = PAGE_KEYS.min(2 * self.pending_writes.batch_blocks);
        batch.keys.iter().for_each(|key| self.pending_writes.remove(key));
        self.count_unflushed(&batch.blocks);
        self.progress += u64::from(was_refused);
        was_refused && !self.pending_writes.is_refused()
    }

    /// Records that the store had no space for a batch. Returns true if the store wasn't already known to be full.
    pub(crate) fn refused(&mut self, batch: &StoreBatch<B::Block>, error: &io::Error) -> bool {
        let Some(key) = batch.keys.iter().find(|key| self.pending_writes.get(key).is_some()) else { return false };
        let is_news = !self.pending_writes.is_refused();
        self.pending_writes.batch_blocks = 1;
        self.record_error(key, error, false);
        is_news
    }
}

/// The approximate memory overhead of a pending block, besides its bytes.
const ENTRY_BYTES: usize = 400;

const BACKLOG_BYTES_MAX: usize = 16 << 20;
const BACKLOG_BLOCKS_MAX: usize = 8_192;

/// No further block is added to a write batch once it has this many bytes.
const BATCH_BYTES: usize = 8 << 20;
