use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use blockraft_blocks::{Block, MemoryStore, Multihash, PutOutcome};

use crate::access::{BlockAccess, BlockAccessError, StoreAccess};
use crate::add::{AddedFile, add};
use crate::dag::profile::UnixFsProfile;
use crate::memory_budget::MemoryBudget;

/// A store in memory that counts requests, and can refuse puts.
#[derive(Clone, Debug)]
pub(crate) struct Counted {
    pub(crate) access: StoreAccess,
    pub(crate) puts: Arc<AtomicUsize>,
    pub(crate) gets: Arc<AtomicUsize>,
    /// How many put requests succeed.
    pub(crate) puts_max: usize,
    pub(crate) budget: MemoryBudget,
}

impl Counted {
    pub(crate) fn new() -> Self {
        let access = StoreAccess(Arc::new(MemoryStore::new()));
        Self {
            access,
            puts: Arc::default(),
            gets: Arc::default(),
            puts_max: usize::MAX,
            budget: MemoryBudget::default(),
        }
    }

    pub(crate) async fn add(&self, bytes: &[u8], profile: UnixFsProfile) -> AddedFile {
        add(self, bytes, profile, &|_| {}).await.unwrap()
    }

    pub(crate) async fn put(&self, block: &Block) {
        self.put_blocks(vec![block.clone()]).await.unwrap();
    }

    pub(crate) async fn remove(&self, multihash: &Multihash) {
        self.access.0.delete(*multihash).await.unwrap();
    }

    pub(crate) async fn count(&self) -> u64 {
        self.access.0.count().await.unwrap()
    }
}

#[async_trait]
impl BlockAccess for Counted {
    fn memory_budget(&self) -> MemoryBudget {
        self.budget.clone()
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        if self.puts_max <= self.puts.fetch_add(1, Ordering::Relaxed) {
            return Err(BlockAccessError::new("putting blocks", std::io::Error::other("refused")));
        }
        // Every request waits once, as a network does.
        tokio::task::yield_now().await;
        self.access.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        assert!(!names.is_empty());
        self.gets.fetch_add(1, Ordering::Relaxed);
        tokio::task::yield_now().await;
        self.access.get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        assert!(!names.is_empty());
        self.access.has_blocks(names).await
    }
}

/// Runs a test with one thread.
pub(crate) fn run<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(test)
}

/// Small chunks and nodes: deep DAGs from few bytes.
pub(crate) const SMALL: UnixFsProfile =
    UnixFsProfile { chunk_bytes: 5, links_per_node: 3, ..UnixFsProfile::KUBO_CID_V1 };
