//! The blocks that the cluster would have after a migration, for a dry run.

use std::io;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Codec, Multihash, PutOutcome};
use blockraft_client::Client;
use blockraft_files::{BlockAccess, BlockAccessError, DiscardingBlockAccess};

use crate::migration::sources::{BlockSearch, FetchFailure, KuboSources, UnresponsiveKuboPolicy};

/// Reads from the cluster and then from Kubo, and discards writes.
pub(super) struct DryRunBlockAccess<'a> {
    pub(super) client: &'a Client,
    pub(super) sources: &'a KuboSources,
}

#[async_trait]
impl BlockAccess for DryRunBlockAccess<'_> {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        DiscardingBlockAccess.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let mut blocks = self.client.get_blocks(names).await?;
        let search = BlockSearch::new(UnresponsiveKuboPolicy::Wait);
        for (name, block) in names.iter().zip(&mut blocks) {
            if block.is_none() {
                *block = match self.sources.block(&Cid::v1(Codec::RAW, *name), &search).await {
                    Ok(block) => Some(block),
                    Err(FetchFailure::AllGone(reason)) => {
                        return Err(BlockAccessError::new("reading from Kubo", io::Error::other(reason)));
                    }
                    Err(FetchFailure::Refused(_) | FetchFailure::Postponed) => None,
                };
            }
        }
        Ok(blocks)
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        Ok(self.get_blocks(names).await?.iter().map(Option::is_some).collect())
    }
}
