//! A segment store that counts its calls, and whose writes a test can block.

use async_trait::async_trait;
use blockraft_blocks::{
    Block, BlockStore, DeleteOutcome, Lookup, Multihash, Page, PutOutcome, ReadError, VouchedBlock, VouchedStore,
    WriteError,
};
use blockraft_blocks_segment::SegmentStore;
use parking_lot::Mutex;
use tokio::sync::RwLock;

#[derive(Debug)]
pub(crate) struct Watched {
    pub(crate) segments: SegmentStore,
    /// Puts wait while a test has the write lock.
    pub(crate) gate: RwLock<()>,
    calls: Mutex<Calls>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Calls {
    /// Puts and reads that take a hash of each block.
    pub(crate) hashing: usize,
    /// Queries of the index alone.
    pub(crate) lookups: usize,
    pub(crate) writes: usize,
    pub(crate) reads: usize,
}

impl Watched {
    pub(crate) fn new(segments: SegmentStore) -> Self {
        Self { segments, gate: RwLock::new(()), calls: Mutex::default() }
    }

    pub(crate) fn take_calls(&self) -> Calls {
        std::mem::take(&mut self.calls.lock())
    }
}

#[async_trait]
impl BlockStore for Watched {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        self.calls.lock().hashing += 1;
        self.put_vouched(&Vec::from_iter(blocks.iter().cloned().map(VouchedBlock::from))).await
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        self.calls.lock().hashing += 1;
        self.segments.get_many(multihashes).await
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.calls.lock().lookups += 1;
        self.segments.stat_many(multihashes).await
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        self.segments.delete_many(multihashes).await
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        self.segments.list(after, limit).await
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.segments.count().await
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.segments.flush().await
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.segments.close().await
    }

    fn vouched(&self) -> Option<&dyn VouchedStore> {
        Some(self)
    }
}

#[async_trait]
impl VouchedStore for Watched {
    async fn put_vouched(&self, blocks: &[VouchedBlock]) -> Result<Vec<PutOutcome>, WriteError> {
        drop(self.gate.read().await);
        self.calls.lock().writes += 1;
        self.segments.put_vouched(blocks).await
    }

    async fn put_vouched_reserved(&self, block: VouchedBlock) -> Result<PutOutcome, WriteError> {
        self.segments.put_vouched_reserved(block).await
    }

    async fn get_vouched(&self, multihash: Multihash) -> Result<Option<VouchedBlock>, ReadError> {
        self.calls.lock().reads += 1;
        self.segments.get_vouched(multihash).await
    }
}
