//! Stores blocks while a producer is still creating more. Small blocks are batched, and several put requests run
//! concurrently.

use std::mem;
use std::ops::AddAssign;
use std::sync::Arc;

use blockraft_blocks::{Block, PutOutcome};
use futures::future::try_join;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use crate::access::{BlockAccess, BlockAccessError};
use crate::memory_budget::{MemoryBudget, MemoryReservation};

/// Accepts the blocks that a producer makes, and passes them on in batches to be stored. Created by [`write()`].
#[derive(Clone, Debug)]
pub struct BlockSink {
    batch: Arc<Mutex<PendingBlocks>>,
    batches: mpsc::Sender<Vec<Block>>,
    unstored: Arc<PendingBlockReservation>,
}

/// The memory reservation for blocks that have entered the sink, but that the store hasn't confirmed yet.
#[derive(Debug)]
struct PendingBlockReservation {
    budget: MemoryBudget,
    charge: Mutex<MemoryReservation>,
    stored: Notify,
}

/// Counts of the blocks that a finished [`write()`] has stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The number of blocks that weren't in the store before.
    pub created: u64,
    /// The number of blocks that were already in the store, including duplicates within this write.
    pub present: u64,
    /// The total size in bytes of all blocks, new or already present.
    pub bytes: u64,
}

/// The progress of a transfer so far. It has no total, because only the caller knows that (a file's length on disk, for
/// example).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteProgress {
    /// The number of blocks written so far.
    pub blocks: u64,
    /// The total size in bytes of the blocks written so far.
    pub bytes: u64,
}

#[derive(Debug, Default)]
struct PendingBlocks {
    blocks: Vec<Block>,
    bytes: usize,
}

/// Runs `produce`, and puts all blocks from the sink. `watch` is called with the progress after each confirmed request.
///
/// The sink makes a fast producer wait, so memory holds at most 18 batches of 1 MiB, or of a single longer block. A
/// batch is sent as soon as a request is free, and grows while all requests are busy.
///
/// If `produce` fails, the blocks before the failure are still stored, so a retry is cheap.
///
/// # Errors
///
/// [`BlockAccessError`] as soon as a put fails; `produce` is cancelled then.
pub async fn write<A, F, P>(
    access: &A,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
    produce: P,
) -> Result<(F::Output, Written), BlockAccessError>
where
    A: BlockAccess + ?Sized,
    F: Future,
    P: FnOnce(BlockSink) -> F,
{
    let (sender, receiver) = mpsc::channel(1);
    let batch = Arc::new(Mutex::new(PendingBlocks::default()));
    let budget = access.memory_budget();
    let unstored =
        Arc::new(PendingBlockReservation { charge: Mutex::new(budget.charge(0)), budget, stored: Notify::new() });
    let sink = BlockSink { batch: Arc::clone(&batch), batches: sender.clone(), unstored: Arc::clone(&unstored) };
    let producing = produce(sink);
    let producing = async move {
        let produced = producing.await;
        let rest = take(&batch);
        if !rest.is_empty() {
            // Ignore a send error: the receiver is gone only if a put has failed, and that failure is returned instead.
            let _failed = sender.send(rest).await;
        }
        Ok(produced)
    };
    try_join(producing, put_all(access, watch, receiver, &unstored)).await
}

impl BlockSink {
    /// Queues a block to be stored. Waits while too many blocks are in flight.
    pub async fn put(&self, block: Block) {
        self.unstored.add(block.bytes().len());
        let is_due = {
            let mut batch = self.batch.lock();
            batch.bytes += block.bytes().len();
            batch.blocks.push(block);
            let is_full = batch.bytes >= BATCH_BYTES_MAX || batch.blocks.len() >= BATCH_BLOCKS_MAX;
            is_full || self.batches.capacity() > 0
        };
        if is_due {
            self.send_batch().await;
        }
    }

    pub(crate) fn memory_budget(&self) -> &MemoryBudget {
        &self.unstored.budget
    }

    /// Sends the queued blocks, and waits until at most `DRAINED_BYTES_MAX` bytes remain unconfirmed.
    pub(crate) async fn drain(&self) {
        loop {
            let stored = self.unstored.stored.notified();
            if self.unstored.bytes() <= DRAINED_BYTES_MAX {
                return;
            }
            self.send_batch().await;
            stored.await;
        }
    }

    async fn send_batch(&self) {
        // Reserve the channel slot before taking the batch, so that no blocks are lost if this future is dropped while
        // it waits.
        let Ok(permit) = self.batches.reserve().await else { return };
        let blocks = take(&self.batch);
        if !blocks.is_empty() {
            permit.send(blocks);
        }
    }
}

impl PendingBlockReservation {
    fn bytes(&self) -> usize {
        self.charge.lock().bytes()
    }

    fn add(&self, bytes: usize) {
        self.charge.lock().merge(self.budget.charge(bytes));
    }

    fn remove(&self, bytes: usize) {
        drop(self.charge.lock().split(bytes));
        self.stored.notify_waiters();
    }
}

impl Written {
    /// The total number of blocks, new or already present.
    #[must_use]
    pub const fn blocks(&self) -> u64 {
        self.created + self.present
    }

    pub(crate) const fn progress(&self) -> WriteProgress {
        WriteProgress { blocks: self.blocks(), bytes: self.bytes }
    }
}

impl AddAssign for Written {
    fn add_assign(&mut self, other: Self) {
        let Self { created, present, bytes } = other;
        self.created += created;
        self.present += present;
        self.bytes += bytes;
    }
}

fn take(batch: &Mutex<PendingBlocks>) -> Vec<Block> {
    mem::take(&mut *batch.lock()).blocks
}

async fn put_all<A: BlockAccess + ?Sized>(
    access: &A,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
    batches: mpsc::Receiver<Vec<Block>>,
    unstored: &PendingBlockReservation,
) -> Result<Written, BlockAccessError> {
    let batches = stream::unfold(batches, |mut batches| async move { Some((batches.recv().await?, batches)) });
    let puts = batches.map(|blocks| put(access, blocks)).buffer_unordered(REQUESTS_MAX);
    let mut puts = std::pin::pin!(puts);
    let mut written = Written::default();
    while let Some(put) = puts.next().await {
        let put = put?;
        unstored.remove(put.bytes as usize);
        written += put;
        watch(written.progress());
    }
    Ok(written)
}

/// Puts blocks with one request.
pub(crate) async fn put<A: BlockAccess + ?Sized>(access: &A, blocks: Vec<Block>) -> Result<Written, BlockAccessError> {
    let bytes = blocks.iter().map(|block| block.bytes().len() as u64).sum();
    let outcomes = access.put_blocks(blocks).await?;
    let created = outcomes.iter().filter(|outcome| **outcome == PutOutcome::Created).count() as u64;
    Ok(Written { created, present: outcomes.len() as u64 - created, bytes })
}

/// The maximum number of unconfirmed bytes after `drain`. It isn't zero, so that small files still share requests when
/// memory is short.
const DRAINED_BYTES_MAX: usize = 64 << 10;

/// The size in bytes at which a batch is full. Its last block may take it past this size.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The maximum number of blocks in one batch of puts.
const BATCH_BLOCKS_MAX: usize = 256;

/// The maximum number of put requests in flight.
const REQUESTS_MAX: usize = 16;
