//! A store wrapper for tests that delay its calls, or count or fail its reads.

use async_trait::async_trait;

use crate::block::Block;
use crate::multihash::Multihash;
use crate::store::{BlockStore, DeleteOutcome, Lookup, Page, PutOutcome, ReadError, WriteError};

/// A [`BlockStore`] that runs the [`StoreHooks`] of `H`.
#[derive(Debug, Default)]
pub struct HookedStore<H>(pub H);

/// The hooks that a test adds to a store's calls.
pub trait StoreHooks: core::fmt::Debug + Send + Sync + 'static {
    /// Returns the wrapped store. Awaited at the start of every call, so a test can delay calls here.
    fn inner(&self) -> impl Future<Output = &dyn BlockStore> + Send;

    /// Runs before a read. An error fails the read.
    fn before_read(&self, _hashes: &[Multihash]) -> Result<(), ReadError> {
        Ok(())
    }
}

#[async_trait]
impl<H: StoreHooks> BlockStore for HookedStore<H> {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        self.0.inner().await.put_many(blocks).await
    }

    async fn get_many(&self, hashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        self.0.before_read(hashes)?;
        self.0.inner().await.get_many(hashes).await
    }

    async fn stat_many(&self, hashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.0.inner().await.stat_many(hashes).await
    }

    async fn delete_many(&self, hashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        self.0.inner().await.delete_many(hashes).await
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        self.0.inner().await.list(after, limit).await
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.0.inner().await.count().await
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.0.inner().await.flush().await
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.0.inner().await.close().await
    }
}
