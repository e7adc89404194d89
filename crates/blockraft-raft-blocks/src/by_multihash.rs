//! A [`CidStore`] for any [`BlockStore`].

use core::fmt;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, Lookup, Multihash};
use bytes::Bytes;
use cid::Cid;

use crate::cid_command::IDENTITY;
use crate::cid_store::{CidStore, StoreResult};

/// Makes a [`BlockStore`], such as the segment store, a [`CidStore`]. It then works with [`BlockNode`](crate::BlockNode) and with
/// [your own state](crate::CidBlocks::with_state).
///
/// All CIDs with the same multihash share one copy, and inline CIDs need none. A group of [`Blocks`](crate::Blocks) can't switch
/// to it, since its list has no CIDs. The store keeps no [label](CidStore::set_owner), so its member recognises it by its blocks.
#[derive(Clone)]
pub struct ByMultihash(Arc<dyn BlockStore>);

impl ByMultihash {
    /// Wraps `store`. Keep a handle if you have to close it after the shutdown.
    #[must_use]
    pub const fn new(store: Arc<dyn BlockStore>) -> Self {
        Self(store)
    }
}

/// `None` for an inline CID, and for a hash function that no put can have.
fn multihash_of(cid: &Cid) -> Option<Multihash> {
    Multihash::try_from(cid.hash()).ok()
}

fn is_inline(cid: &Cid) -> bool {
    cid.hash().code() == IDENTITY
}

impl CidStore for ByMultihash {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        let stored = blocks.iter().filter(|(cid, _)| !is_inline(cid));
        let stored = stored.map(|(cid, bytes)| Ok((Multihash::try_from(cid.hash())?, bytes.clone())));
        let blocks = Block::verify_many(stored.collect::<StoreResult<Vec<_>>>()?);
        let blocks = blocks.into_iter().collect::<Result<Vec<Block>, _>>()?;
        Ok(self.0.put_many(&blocks).await.map(drop)?)
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        let Some(multihash) = multihash_of(cid) else {
            return Ok(is_inline(cid).then(|| Bytes::copy_from_slice(cid.hash().digest())));
        };
        Ok(match self.0.get(multihash).await? {
            Lookup::Present(block) => Some(block.bytes().clone()),
            Lookup::Absent | Lookup::Damaged => None,
        })
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        let Some(multihash) = multihash_of(cid) else { return Ok(is_inline(cid)) };
        Ok(self.0.has(multihash).await?)
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        Ok(self.0.delete_many(&Vec::from_iter(cids.iter().filter_map(multihash_of))).await.map(drop)?)
    }

    /// The writes of a [`BlockStore`] are durable when they return.
    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }
}

impl fmt::Debug for ByMultihash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ByMultihash").finish_non_exhaustive()
    }
}
