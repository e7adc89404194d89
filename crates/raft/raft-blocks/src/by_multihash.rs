//! A [`CidStore`] for any [`BlockStore`].

mod label_file;

use core::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, Lookup, Multihash, VouchedBlock};
use blockraft_blocks::{CidStore, StoreResult};
use bytes::Bytes;
use cid::Cid;

use crate::backend;
use crate::cid_command::IDENTITY;

/// Makes a [`BlockStore`], such as the segment store, a [`CidStore`]. It then works with [`BlockNode`](crate::BlockNode) and with
/// [your own state](crate::CidBlocks::with_state).
///
/// All CIDs with the same multihash share one copy, and inline CIDs need none. A group of [`Blocks`](crate::Blocks) can't switch
/// to it, since its list has no CIDs.
///
/// The member hashes each block before a put and after a read. So a store that [keeps checksums](BlockStore::vouched) isn't asked
/// to hash it again, and a direct call of this adapter may store or return bytes that don't match their CID.
#[derive(Clone)]
pub struct ByMultihash {
    store: Arc<dyn BlockStore>,
    label_file: Option<PathBuf>,
}

impl ByMultihash {
    /// Wraps `store`. Keep a clone of the `Arc` if you have to close the store after the member's shutdown.
    #[must_use]
    pub const fn new(store: Arc<dyn BlockStore>) -> Self {
        Self { store, label_file: None }
    }

    /// Keeps the store's [label](CidStore::set_owner) in this file. Without one, the member recognises the store by its blocks.
    ///
    /// The file's directory must exist, on the same volume as the blocks. The directory of a segment store is a good
    /// location.
    #[must_use]
    pub fn with_label_file(self, path: impl Into<PathBuf>) -> Self {
        Self { label_file: Some(path.into()), ..self }
    }
}

/// The multihash under which `cid` is stored. `None` for an inline CID, and for a hash function that the store doesn't
/// support.
fn multihash_of(cid: &Cid) -> Option<Multihash> {
    Multihash::try_from(cid.hash()).ok()
}

fn is_inline(cid: &Cid) -> bool {
    cid.hash().code() == IDENTITY
}

/// Adds the label file's path to `error`. Preserves the error kind, by which the member recognises a full disk.
fn label_failed(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("can't use the label file {}: {error}", path.display()))
}

impl CidStore for ByMultihash {
    /// True because a [`BlockStore`] itself checks an existing copy when the block is put again.
    const PUTS_REPLACE_DAMAGED_COPIES: bool = true;

    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        let stored = blocks.iter().filter(|(cid, _)| !is_inline(cid));
        let stored = stored.map(|(cid, bytes)| Ok((Multihash::try_from(cid.hash())?, bytes.clone())));
        let stored = stored.collect::<StoreResult<Vec<_>>>()?;
        if let Some(store) = self.store.vouched() {
            // Skip rehashing, since the member has already verified these bytes. If they were corrupted in memory
            // since, the member notices that at the next read, and repairs the copy.
            let vouch = |(multihash, bytes)| VouchedBlock::under_other_checksum(multihash, bytes);
            let blocks = Vec::from_iter(stored.into_iter().map(vouch));
            return Ok(store.put_vouched(&blocks).await.map(drop)?);
        }
        let blocks = Block::verify_many(stored).into_iter().collect::<Result<Vec<Block>, _>>()?;
        Ok(self.store.put_many(&blocks).await.map(drop)?)
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        let Some(multihash) = multihash_of(cid) else {
            return Ok(is_inline(cid).then(|| Bytes::copy_from_slice(cid.hash().digest())));
        };
        if let Some(store) = self.store.vouched()
            && let Some(block) = store.get_vouched(multihash).await?
        {
            return Ok(Some(block.bytes().clone()));
        }
        // The faster read, which checks only the store's checksum, is unsupported or returned no block, so read with
        // hash verification. After a checksum mismatch, this either makes the store record the block as damaged, or
        // finds that only the checksum is damaged.
        Ok(match self.store.get(multihash).await? {
            Lookup::Present(block) => Some(block.into_bytes()),
            Lookup::Absent | Lookup::Damaged => None,
        })
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        let Some(multihash) = multihash_of(cid) else { return Ok(is_inline(cid)) };
        Ok(self.store.has(multihash).await?)
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        Ok(self.store.delete_many(&Vec::from_iter(cids.iter().filter_map(multihash_of))).await.map(drop)?)
    }

    /// The writes of a [`BlockStore`] are durable when they return.
    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }

    async fn has_any(&self) -> Option<bool> {
        backend::BlockStoreBackend::has_any(&self.store).await
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        let Some(path) = &self.label_file else { return Ok(None) };
        Ok(label_file::read(path).map_err(|error| label_failed(path, &error))?)
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        let Some(path) = &self.label_file else { return Ok(()) };
        Ok(label_file::write(path, label).map_err(|error| label_failed(path, &error))?)
    }
}

impl fmt::Debug for ByMultihash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ByMultihash").field("label_file", &self.label_file).finish_non_exhaustive()
    }
}
