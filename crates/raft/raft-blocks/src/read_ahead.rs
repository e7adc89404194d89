//! Reads a list of blocks in order, several at a time, to hide the latency of the store.

use std::collections::VecDeque;
use std::io;

use futures::future::join_all;

use crate::backend::BlockStoreBackend;
use crate::key::Key;
use crate::replica::BlockStoreReplica;

/// The result of [`BlockStoreReplica::lookup`]; `None` if the store didn't respond in time.
pub(crate) type TimedLookup<B> = Option<io::Result<Option<<B as BlockStoreBackend>::Block>>>;

/// The reads of a list of keys. Their sizes are unknown in advance, so the number of concurrent reads starts at one,
/// and doubles for as long as blocks of the largest size so far would fit the byte budget.
pub(crate) struct ReadAhead<'a, B: BlockStoreBackend> {
    replica: &'a BlockStoreReplica<B>,
    unread: &'a [Key],
    results: VecDeque<TimedLookup<B>>,
    concurrency: usize,
    largest_block_bytes: usize,
    /// How many more bytes the caller is expected to take.
    budget_bytes: usize,
}

impl<'a, B: BlockStoreBackend> ReadAhead<'a, B> {
    pub(crate) const fn new(replica: &'a BlockStoreReplica<B>, keys: &'a [Key], budget_bytes: usize) -> Self {
        Self { replica, unread: keys, results: VecDeque::new(), concurrency: 1, largest_block_bytes: 1, budget_bytes }
    }

    /// Returns the result for the next key. Blocks the thread.
    pub(crate) fn next(&mut self) -> TimedLookup<B> {
        if self.results.is_empty() {
            self.read_more();
        }
        self.results.pop_front()?
    }

    fn read_more(&mut self) {
        let bytes = self.budget_bytes.min(READ_BYTES_MAX);
        let fitting = bytes.div_ceil(self.largest_block_bytes).clamp(1, self.concurrency);
        let (keys, later) = self.unread.split_at(fitting.min(self.unread.len()));
        self.unread = later;
        self.concurrency = (2 * self.concurrency).min(READS_MAX);
        self.results.resize_with(keys.len(), || None);
        let replica = self.replica;
        let reads = keys.iter().zip(&mut self.results).map(|(key, result)| async move {
            *result = Some(replica.lookup(key).await);
        });
        // The results of the reads that hang stay `None`.
        replica.wait_for_read(join_all(reads));
        for block in self.results.iter().flatten().flatten().flatten() {
            let bytes = B::bytes(block).len();
            self.largest_block_bytes = self.largest_block_bytes.max(bytes);
            self.budget_bytes = self.budget_bytes.saturating_sub(bytes);
        }
    }
}

const READS_MAX: usize = 32;
const READ_BYTES_MAX: usize = 8 << 20;
