//! Puts the blocks of a restore into packs. Full packs are uploaded while the next one fills.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, PutOutcome};
use blockraft_catalog::tiering::{BlockTotals, BucketTier};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node_core::tiering::{PackUploader, TieringError, TieringHost};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

/// A restore destination that writes blocks into packs. A block counts as present once it has a location in a pack, but
/// is durable only after [`finish`](Self::finish).
pub(super) struct RestorePacker {
    host: Arc<dyn TieringHost>,
    tier: BucketTier,
    state: Mutex<PackerState>,
}

#[derive(Default)]
struct PackerState {
    blocks: Vec<Block>,
    amount: BlockTotals,
    uploads: JoinSet<Result<(), TieringError>>,
}

impl RestorePacker {
    pub(super) fn new(host: Arc<dyn TieringHost>, tier: BucketTier) -> Self {
        Self { host, tier, state: Mutex::default() }
    }

    /// Uploads the last pack, and waits for all uploads.
    pub(super) async fn finish(&self) -> Result<(), BlockAccessError> {
        let mut state = self.state.lock().await;
        self.close_pack(&mut state).await?;
        state.await_uploads(0).await
    }

    /// Stops the uploads, so that they release the catalog.
    pub(super) async fn close(self) {
        self.state.into_inner().uploads.shutdown().await;
    }

    async fn close_pack(&self, state: &mut PackerState) -> Result<(), BlockAccessError> {
        state.await_uploads(UPLOADS_MAX - 1).await?;
        let host = Arc::clone(&self.host);
        let tier = self.tier.clone();
        let blocks = std::mem::take(&mut state.blocks);
        state.amount = BlockTotals::default();
        state.uploads.spawn(async move { PackUploader::default().store(&*host, &tier, blocks).await });
        Ok(())
    }
}

impl PackerState {
    async fn await_uploads(&mut self, left: usize) -> Result<(), BlockAccessError> {
        while left < self.uploads.len()
            && let Some(ended) = self.uploads.join_next().await
        {
            ended
                .map_err(|error| BlockAccessError::new(ATTEMPT, error))?
                .map_err(|error| BlockAccessError::new(ATTEMPT, error))?;
        }
        Ok(())
    }
}

#[async_trait]
impl BlockAccess for RestorePacker {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let mut state = self.state.lock().await;
        let outcomes = vec![PutOutcome::Created; blocks.len()];
        for block in blocks {
            let length = block.bytes().len() as u32;
            if PackUploader::is_full(&self.host.policy(), state.amount, length) {
                self.close_pack(&mut state).await?;
            }
            state.amount.add(length);
            // Copy the bytes, so that a small block doesn't keep the whole range that it was read from in memory.
            state.blocks.push(block.with_copy(block.bytes().to_vec().into()).unwrap_or(block));
        }
        Ok(outcomes)
    }

    async fn get_blocks(&self, _: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        Err(BlockAccessError::new("reading from a restore", std::io::Error::from(std::io::ErrorKind::Unsupported)))
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        let has = |name| self.host.rows().located(name).map(|at| at.is_some());
        names
            .iter()
            .map(has)
            .collect::<Result<_, _>>()
            .map_err(|error| BlockAccessError::new("reading the catalog", error))
    }
}

const ATTEMPT: &str = "storing a pack in the bucket";

/// The maximum number of uploading packs in memory, in addition to the pack that is being filled.
const UPLOADS_MAX: usize = 2;
