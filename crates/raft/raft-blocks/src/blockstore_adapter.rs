//! A [`CidStore`] for any store with the trait of the `blockstore` crate.

use core::fmt;

use blockraft_blocks::{CidStore, StoreResult};
use blockstore::Blockstore;
use bytes::Bytes;
use cid::Cid;

/// Makes a [`Blockstore`] of the `blockstore` crate a [`CidStore`].
///
/// ```
/// use blockraft_raft_blocks::{BlockstoreAdapter, CidBlocks};
///
/// let store = BlockstoreAdapter::new(blockstore::InMemoryBlockstore::<64>::new(), |_| Ok(()));
/// let blocks = CidBlocks::volatile(store);
/// ```
///
/// # Limits
///
/// - The adapter passes a batch of puts to `put_many_keyed`, and deletes one block at a time. In `blockstore` 0.8, neither
///   `SledBlockstore` nor `RedbBlockstore` writes batches, and `RedbBlockstore` syncs one transaction per block. For bulk
///   writes, use `Flatfs` of the crate `blockraft-flatfs`, or implement [`CidStore`] on your database.
/// - Those two stores turn I/O errors into text, so a full disk isn't recognised. It stops the member, like any failed write.
/// - They need a Tokio runtime, which must be multi-threaded.
pub struct BlockstoreAdapter<B> {
    store: B,
    flush: FlushFn<B>,
}

enum FlushFn<B> {
    Function(fn(&B) -> StoreResult<()>),
    Closure(Box<dyn Fn() -> StoreResult<()> + Send + Sync>),
}

impl<B> BlockstoreAdapter<B> {
    /// Wraps `store`. The `Blockstore` trait has no [`flush`](CidStore::flush), so you supply one, which may block.
    ///
    /// Pass `|_| Ok(())` only for a store that is volatile or syncs every write, like `RedbBlockstore`. `SledBlockstore`
    /// needs [`with_flush`](Self::with_flush).
    pub const fn new(store: B, flush: fn(&B) -> StoreResult<()>) -> Self {
        Self { store, flush: FlushFn::Function(flush) }
    }

    /// As [`new`](Self::new), with a closure that can capture your own handle to the database.
    ///
    /// `SledBlockstore` doesn't sync its writes, and keeps its handle private. Without this flush, a crash can lose blocks
    /// that the log no longer has.
    ///
    /// ```
    /// use blockraft_raft_blocks::{BlockstoreAdapter, CidBlocks, StoreResult};
    /// use blockstore::SledBlockstore;
    ///
    /// async fn open(path: &str) -> StoreResult<CidBlocks<BlockstoreAdapter<SledBlockstore>>> {
    ///     let db = sled::open(path)?;
    ///     let store = SledBlockstore::new(db.clone()).await?;
    ///     Ok(CidBlocks::durable(BlockstoreAdapter::with_flush(store, move || Ok(db.flush().map(drop)?))))
    /// }
    /// ```
    pub fn with_flush(store: B, flush: impl Fn() -> StoreResult<()> + Send + Sync + 'static) -> Self {
        Self { store, flush: FlushFn::Closure(Box::new(flush)) }
    }

    /// The wrapped store.
    pub const fn inner(&self) -> &B {
        &self.store
    }
}

impl<B: Blockstore + Send + 'static> CidStore for BlockstoreAdapter<B> {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        Ok(self.store.put_many_keyed(blocks.to_vec()).await?)
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.store.get(cid).await?.map(Bytes::from))
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.store.has(cid).await?)
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        for cid in cids {
            self.store.remove(cid).await?;
        }
        Ok(())
    }

    async fn flush(&self) -> StoreResult<()> {
        match &self.flush {
            FlushFn::Function(flush) => flush(&self.store),
            FlushFn::Closure(flush) => flush(),
        }
    }
}

impl<B> fmt::Debug for BlockstoreAdapter<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockstoreAdapter").finish_non_exhaustive()
    }
}
