//! A [`CidStore`] for any store with the trait of the `blockstore` crate.

use core::fmt;

use blockstore::Blockstore;
use bytes::Bytes;
use cid::Cid;

use crate::cid_store::{CidStore, StoreResult};

/// Makes a [`Blockstore`] of the `blockstore` crate a [`CidStore`].
///
/// ```
/// use blockraft_raft_blocks::{BlockstoreAdapter, CidBlocks};
///
/// let store = BlockstoreAdapter::new(blockstore::InMemoryBlockstore::<64>::new(), |_| Ok(()));
/// let blocks = CidBlocks::volatile(store);
/// ```
pub struct BlockstoreAdapter<B> {
    store: B,
    flush: fn(&B) -> StoreResult<()>,
}

impl<B> BlockstoreAdapter<B> {
    /// Wraps `store`. Its trait has no [`flush`](CidStore::flush), so you supply one, which may block.
    ///
    /// Pass `|_| Ok(())` for a store that is volatile or syncs every write, like `RedbBlockstore`. `SledBlockstore`
    /// needs `|store| Ok(store.raw_db().flush().map(drop)?)`.
    pub const fn new(store: B, flush: fn(&B) -> StoreResult<()>) -> Self {
        Self { store, flush }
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
        (self.flush)(&self.store)
    }
}

impl<B> fmt::Debug for BlockstoreAdapter<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockstoreAdapter").finish_non_exhaustive()
    }
}
