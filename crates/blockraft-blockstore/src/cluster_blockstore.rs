//! Implements `Blockstore` on top of a client: converts CIDs and errors, and splits puts into batches.

use std::error::Error as StdError;

use blockraft_blocks::{Block, Cid, CidTarget};
use blockraft_client::{Client, Consistency, DeleteError, PutError, UnknownOutcomePolicy};
use blockstore::block::CidError;
use blockstore::{Blockstore, Error, Result};
use cid::CidGeneric;

/// A [`Blockstore`] over a client of a cluster.
///
/// Clones share the connections of the client.
#[derive(Clone, Debug)]
pub struct ClusterBlockstore {
    client: Client,
}

impl ClusterBlockstore {
    /// Creates a block store for the cluster that `client` is connected to.
    #[must_use]
    pub const fn new(client: Client) -> Self {
        Self { client }
    }

    /// The underlying client, for operations that the trait doesn't offer.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<()> {
        let outcomes = self.client.put_many(blocks, UnknownOutcomePolicy::default()).await;
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(not_put))
    }
}

impl Blockstore for ClusterBlockstore {
    async fn get<const S: usize>(&self, cid: &CidGeneric<S>) -> Result<Option<Vec<u8>>> {
        // If the CID uses a hash function that the cluster doesn't support, the block can't be stored there.
        let Ok(cid) = Cid::try_from(cid) else { return Ok(None) };
        let found = self.client.get(&cid, Consistency::Confirmed).await;
        Ok(found.map_err(|error| failed(&error))?.map(|block| block.into_bytes().into()))
    }

    async fn put_keyed<const S: usize>(&self, cid: &CidGeneric<S>, data: &[u8]) -> Result<()> {
        match checked(cid, data)? {
            Some(block) => self.client.put(block).await.map(drop).map_err(not_put),
            None => Ok(()),
        }
    }

    async fn remove<const S: usize>(&self, cid: &CidGeneric<S>) -> Result<()> {
        let Ok(cid) = Cid::try_from(cid) else { return Ok(()) };
        match self.client.delete(&cid).await {
            // Removing an identity CID succeeds, because its bytes are in the CID and nothing is stored.
            Ok(_) | Err(DeleteError::Inline) => Ok(()),
            Err(error) => Err(failed(&error)),
        }
    }

    async fn has<const S: usize>(&self, cid: &CidGeneric<S>) -> Result<bool> {
        let Ok(cid) = Cid::try_from(cid) else { return Ok(false) };
        self.client.has(&cid, Consistency::Confirmed).await.map_err(|error| failed(&error))
    }

    /// Puts blocks in batches of bounded size. A failure leaves the blocks of earlier batches in the cluster, and
    /// perhaps others of the same batch.
    async fn put_many_keyed<const S: usize, D, I>(&self, blocks: I) -> Result<()>
    where
        D: AsRef<[u8]> + Sync,
        I: IntoIterator<Item = (CidGeneric<S>, D)> + Send,
        <I as IntoIterator>::IntoIter: Send,
    {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (cid, data) in blocks {
            let Some(block) = checked(&cid, data.as_ref())? else { continue };
            bytes += block.bytes().len();
            batch.push(block);
            if batch.len() >= BATCH_BLOCKS || bytes >= BATCH_BYTES {
                self.put_blocks(core::mem::take(&mut batch)).await?;
                bytes = 0;
            }
        }
        self.put_blocks(batch).await
    }

    async fn close(self) -> Result<()> {
        self.client.close().await;
        Ok(())
    }
}

/// Checks that `data` matches `cid`, and returns it as a block; `None` for an identity CID.
fn checked<const S: usize>(cid: &CidGeneric<S>, data: &[u8]) -> Result<Option<Block>> {
    let cid = Cid::try_from(cid).map_err(|error| invalid(&error))?;
    let block = Block::for_cid(&cid, data.to_vec()).map_err(|error| invalid(&error))?;
    Ok(matches!(cid.target(), CidTarget::Stored(_)).then_some(block))
}

fn invalid(error: &(dyn StdError + 'static)) -> Error {
    Error::CidError(CidError::InvalidCid(in_full(error)))
}

fn not_put(error: PutError) -> Error {
    match error {
        PutError::BlockTooLong { .. } => Error::ValueTooLarge,
        error => failed(&error),
    }
}

fn failed(error: &(dyn StdError + 'static)) -> Error {
    Error::FatalDatabaseError(in_full(error))
}

/// Formats the error with all its causes, because the trait's error type can't hold a source.
fn in_full(error: &(dyn StdError + 'static)) -> String {
    let causes = core::iter::successors(Some(error), |&error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// The maximum number of blocks in one batch of [`Blockstore::put_many_keyed`].
const BATCH_BLOCKS: usize = 4_096;

/// A batch of puts is sent once its blocks total at least this many bytes.
const BATCH_BYTES: usize = 32 << 20;
