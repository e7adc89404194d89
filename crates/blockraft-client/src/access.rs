//! Files, directories and CAR files in a cluster: `blockraft-files` over a client.

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, PutOutcome};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_protocol::client::{self, Consistency};

use crate::client::Client;
use crate::put::UnknownOutcomePolicy;

/// A client together with the consistency level for its reads. A [`Client`] alone reads with
/// [`Consistency::Confirmed`].
///
/// The sources of errors are [`PutError`](crate::PutError), [`GetError`](crate::GetError) and
/// [`StatError`](crate::StatError).
#[derive(Clone, Debug)]
pub struct ClientWithConsistency {
    /// The client.
    pub client: Client,
    /// The read consistency, which determines how up to date a "block is absent" response must be.
    pub consistency: Consistency,
}

#[async_trait]
impl BlockAccess for ClientWithConsistency {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let outcome = |outcome| match outcome {
            client::PutOutcome::Created => PutOutcome::Created,
            client::PutOutcome::AlreadyPresent => PutOutcome::AlreadyPresent,
        };
        let outcomes = self.client.put_many(blocks, UnknownOutcomePolicy::Resolve).await.into_iter();
        let outcomes = outcomes.map(|result| result.map(outcome)).collect::<Result<_, _>>();
        outcomes.map_err(|source| BlockAccessError::new("putting blocks", source))
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let found = self.client.get_many(names, self.consistency).await.into_iter().collect::<Result<_, _>>();
        found.map_err(|source| BlockAccessError::new("getting blocks", source))
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        let found = self.client.stat_many(names, self.consistency).await.into_iter();
        let found = found.map(|result| result.map(|length| length.is_some())).collect::<Result<_, _>>();
        found.map_err(|source| BlockAccessError::new("looking for blocks", source))
    }
}

#[async_trait]
impl BlockAccess for Client {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        confirmed(self).put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        confirmed(self).get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        confirmed(self).has_blocks(names).await
    }
}

fn confirmed(client: &Client) -> ClientWithConsistency {
    ClientWithConsistency { client: client.clone(), consistency: Consistency::Confirmed }
}
