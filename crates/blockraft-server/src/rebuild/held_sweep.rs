//! Keeps the sweep for orphans from a block store whose catalog is being rebuilt.
//!
//! Until the rebuild ends, every block lacks its row and looks like an orphan. Without a listing, a full store drops no
//! block for a snapshot either.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use blockraft_blocks::{
    Block, BlockStore, DeleteOutcome, HashCode, Lookup, Multihash, Page, PutOutcome, ReadError, VouchedStore,
    WriteError,
};

/// A block store whose listing gives empty pages until the release, and then starts from the first block.
#[derive(Debug)]
pub(crate) struct HeldSweep {
    store: Arc<dyn BlockStore>,
    is_held: AtomicBool,
    /// The cursor after an empty page: a random name, which no block has.
    beginning: Multihash,
}

impl HeldSweep {
    pub(crate) fn new(store: Arc<dyn BlockStore>) -> Self {
        let beginning = *Block::hash(HashCode::Sha2_256, rand::random::<[u8; 32]>().to_vec()).multihash();
        Self { store, is_held: AtomicBool::new(true), beginning }
    }

    pub(crate) fn release(&self) {
        self.is_held.store(false, Ordering::Release);
    }
}

#[async_trait]
impl BlockStore for HeldSweep {
    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        if self.is_held.load(Ordering::Acquire) {
            return Ok(Page { entries: Vec::new(), next: Some(self.beginning) });
        }
        self.store.list(after.filter(|after| *after != self.beginning), limit).await
    }

    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        self.store.put_many(blocks).await
    }

    async fn put_reserved(&self, block: Block) -> Result<PutOutcome, WriteError> {
        self.store.put_reserved(block).await
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        self.store.get_many(multihashes).await
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.store.stat_many(multihashes).await
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        self.store.delete_many(multihashes).await
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.store.count().await
    }

    async fn free_bytes(&self) -> Option<u64> {
        self.store.free_bytes().await
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.store.flush().await
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.store.close().await
    }

    fn vouched(&self) -> Option<&dyn VouchedStore> {
        self.store.vouched()
    }
}
