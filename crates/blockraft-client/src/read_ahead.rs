//! Prefetches the blocks that a file reader says it will need, so that the round trips to the bucket overlap.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, PutOutcome};
use blockraft_files::{BlockAccess, BlockAccessError};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::access::ClientWithConsistency;

impl ClientWithConsistency {
    /// Returns a `BlockAccess` that prefetches the blocks of long files. If the node has cold blocks (stored only in
    /// the bucket), up to four additional requests are in flight or buffered.
    #[must_use]
    pub fn reading_ahead(self) -> impl BlockAccess {
        BlockPrefetcher { access: self, is_cold: Arc::default(), groups: Mutex::default() }
    }
}

#[derive(Debug)]
struct BlockPrefetcher {
    access: ClientWithConsistency,
    /// Whether the node has cold blocks (stored only in the bucket). Queried at the first prefetch hint, so that a
    /// short file costs no extra request.
    is_cold: Arc<OnceCell<bool>>,
    groups: Mutex<Vec<Weak<PrefetchGroup>>>,
}

/// Blocks that are prefetched in one request. Dropping the group cancels the request.
struct PrefetchGroup {
    names: Vec<Multihash>,
    /// The fetched blocks, without those that were absent or unreadable.
    blocks: Shared<BoxFuture<'static, Arc<[Block]>>>,
}

#[async_trait]
impl BlockAccess for BlockPrefetcher {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.access.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let groups: Vec<Arc<PrefetchGroup>> = self.groups.lock().iter().filter_map(Weak::upgrade).collect();
        let mut found = Vec::new();
        let mut missing = Vec::new();
        for name in names {
            let early = match groups.iter().find(|group| group.names.contains(name)) {
                Some(group) => group.blocks.clone().await.iter().find(|block| block.multihash() == name).cloned(),
                None => None,
            };
            missing.extend(early.is_none().then_some(*name));
            found.push(early);
        }
        drop(groups);
        let mut late = self.access.get_blocks(&missing).await?.into_iter();
        Ok(found.into_iter().map(|early| early.or_else(|| late.next().flatten())).collect())
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        self.access.has_blocks(names).await
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        let mut groups = self.groups.lock();
        groups.retain(|group| group.strong_count() > 0);
        if groups.len() >= GROUPS_MAX || self.is_cold.get() == Some(&false) {
            return None;
        }
        let (task, blocks) = get_early(self.access.clone(), Arc::clone(&self.is_cold), names.to_vec()).remote_handle();
        tokio::spawn(task);
        let group = Arc::new(PrefetchGroup { names: names.to_vec(), blocks: blocks.boxed().shared() });
        groups.push(Arc::downgrade(&group));
        Some(Box::new(group))
    }
}

async fn get_early(access: ClientWithConsistency, is_cold: Arc<OnceCell<bool>>, names: Vec<Multihash>) -> Arc<[Block]> {
    let ask = || async {
        let status = access.client.bucket_status_of(access.client.pool.current()).await;
        status.is_ok_and(|status| status.traffic.cold_reads > 0)
    };
    if !*is_cold.get_or_init(ask).await {
        return Arc::default();
    }
    // Errors are ignored here: the reader's own request will report them.
    access.get_blocks(&names).await.into_iter().flatten().flatten().collect()
}

const GROUPS_MAX: usize = 4;
