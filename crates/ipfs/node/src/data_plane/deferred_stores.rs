//! Blocks from log entries, held back for a moment so that the block store writes many with one sync.
//!
//! No caller waits for the stored copy: reads are served from memory, and a restart finds the bytes in the log, which
//! is kept until they are stored. So with a single client, a put costs each node little more than one sync instead of
//! two. The delay ends early if a put or an entry needs the stored copy, or if the node stops.

use core::time::Duration;

use blockraft_blocks::VouchedBlock;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::timeout;

/// Inlined blocks whose write to the block store is delayed, so that they can share a sync.
#[derive(Debug)]
pub(crate) struct DeferredBlockWrites {
    delay: Duration,
    waiting: Mutex<DeferredBlocks>,
    /// Notified when enough blocks are waiting to justify a sync.
    filled: Notify,
}

#[derive(Debug, Default)]
struct DeferredBlocks {
    blocks: Vec<VouchedBlock>,
    bytes: usize,
}

impl DeferredBlockWrites {
    /// Creates an empty buffer. Its delay stays well below `stall_time`, because the data plane counts the delay as
    /// part of the write, and would otherwise consider the store stalled.
    pub(crate) fn new(stall_time: Duration) -> Self {
        Self { delay: DELAY_MAX.min(stall_time / 6), waiting: Mutex::default(), filled: Notify::new() }
    }

    /// Adds blocks to the buffer. Returns true if they are the first to wait there: the caller must then
    /// [take](Self::take) and store all waiting blocks, at the latest when they are [due](Self::due).
    #[must_use]
    pub(crate) fn add(&self, blocks: Vec<VouchedBlock>) -> bool {
        let mut waiting = self.lock();
        let is_first = waiting.blocks.is_empty() && !blocks.is_empty();
        waiting.bytes += blocks.iter().map(|block| block.bytes().len()).sum::<usize>();
        waiting.blocks.extend(blocks);
        if waiting.is_full() {
            self.filled.notify_waiters();
        }
        is_first
    }

    /// Waits until enough blocks are waiting to justify a sync, but no longer than [`DELAY_MAX`].
    pub(crate) async fn due(&self) {
        let filled = self.filled.notified();
        if !self.lock().is_full() {
            let _full_or_late = timeout(self.delay, filled).await;
        }
    }

    /// Takes all waiting blocks.
    pub(crate) fn take(&self) -> Vec<VouchedBlock> {
        core::mem::take(&mut *self.lock()).blocks
    }

    fn lock(&self) -> MutexGuard<'_, DeferredBlocks> {
        // The lock needs no poisoning: a panic can't leave the list half updated.
        self.waiting.lock()
    }
}

impl DeferredBlocks {
    fn is_full(&self) -> bool {
        self.blocks.len() >= FULL_BLOCKS || self.bytes >= FULL_BYTES
    }
}

/// The maximum time that blocks are held back. It is shorter than the retry delay of a peer that tries to fetch such a
/// block.
const DELAY_MAX: Duration = Duration::from_millis(150);

/// The number of waiting blocks at which the write begins at once. There is a similar limit in bytes. A larger write
/// would hold up the log's syncs.
const FULL_BLOCKS: usize = 512;
const FULL_BYTES: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Block, HashCode, VouchedBlock};
    use tokio::time::Instant;

    use super::{DELAY_MAX, DeferredBlockWrites, Duration, FULL_BLOCKS, FULL_BYTES};

    fn blocks(content: &'static str) -> Vec<VouchedBlock> {
        vec![Block::hash(HashCode::Sha2_256, content).into()]
    }

    #[test]
    fn one_of_those_that_bring_blocks_stores_all() {
        let deferred = DeferredBlockWrites::new(Duration::from_secs(1));
        assert!(!deferred.add(Vec::new()));
        assert!(deferred.add(blocks("a")));
        assert!(!deferred.add(blocks("b")));
        assert_eq!(deferred.take().len(), 2);
        assert!(deferred.add(blocks("c")));
    }

    #[tokio::test(start_paused = true)]
    async fn blocks_are_due_after_the_delay_or_as_soon_as_they_fill_a_write() {
        let long = |length| vec![Block::hash(HashCode::Sha2_256, vec![0; length]).into()];
        let many = |count| vec![blocks("a"); count].concat();
        for (first, second, wait) in [
            (many(FULL_BLOCKS - 2), many(1), DELAY_MAX),
            (many(FULL_BLOCKS - 1), many(1), Duration::ZERO),
            (many(FULL_BLOCKS), many(0), Duration::ZERO),
            (long(FULL_BYTES - 2), long(1), DELAY_MAX),
            (long(FULL_BYTES - 1), long(1), Duration::ZERO),
        ] {
            let deferred = DeferredBlockWrites::new(Duration::from_secs(1));
            let begun = Instant::now();
            assert!(deferred.add(first));
            tokio::join!(biased; deferred.due(), async { assert!(!deferred.add(second)) });
            assert_eq!(begun.elapsed(), wait);

            // Once the waiting blocks are taken, the next block starts a new batch with a new delay.
            deferred.take();
            assert!(deferred.add(many(1)));
            deferred.due().await;
            assert_eq!(begun.elapsed(), wait + DELAY_MAX);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_stall_time_shortens_the_delay() {
        let begun = Instant::now();
        DeferredBlockWrites::new(Duration::from_millis(60)).due().await;
        assert_eq!(begun.elapsed(), Duration::from_millis(10));
    }
}
