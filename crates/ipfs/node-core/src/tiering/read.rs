//! Reads a block from its pack in the bucket.

use core::ops::Range;

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::tiering::{PackRecord, PackedBlock};
use bytes::Bytes;

use crate::tiering::error::TieringError;
use crate::tiering::host::TieringCatalog;
use crate::tiering::prefix::pack_key;
use crate::tiering::tiering_state::TieringState;

/// Read access to a cluster's packs, possibly through a cache.
#[async_trait]
pub trait PackSource: Send + Sync {
    /// Reads a byte range of a pack; `None` if the pack is missing or too short.
    async fn bytes(
        &self,
        pack: &PackRecord,
        range: Range<u64>,
        attempt: PackReadCachePolicy,
    ) -> Result<Option<Bytes>, TieringError>;

    /// Returns the block if `bytes` hash to the multihash `name`.
    async fn verify(&self, name: Multihash, bytes: Bytes) -> Option<Block> {
        Block::verify(name, bytes).ok()
    }

    /// Gets a Raft read index, and waits until the local catalog has applied it.
    async fn catch_up(&self) -> Result<(), TieringError>;
}

/// Whether a read may be served from a cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PackReadCachePolicy {
    /// The read may be served from the cache.
    First,
    /// The first attempt to read the block returned wrong bytes, so this retry bypasses the cache.
    Again,
}

/// Reads a block from its pack, and verifies its hash. `None` if the block is in no pack: it is queued or absent.
///
/// # Errors
/// The bucket failed, or the pack is damaged. A peer may still have a copy.
pub async fn read(
    source: &dyn PackSource,
    rows: &TieringCatalog,
    tiering_state: &TieringState,
    name: Multihash,
) -> Result<Option<Block>, TieringError> {
    let mut failed = None;
    while let Some(PackedBlock { pack, offset, length, .. }) = rows.located(&name)? {
        let attempt = if failed == Some(pack.id) { PackReadCachePolicy::Again } else { PackReadCachePolicy::First };
        let range = u64::from(offset)..u64::from(offset) + u64::from(length);
        let bytes = source.bytes(&pack, range, attempt).await?;
        if let Some(bytes) = bytes
            && let Some(block) = source.verify(name, bytes).await
        {
            return Ok(Some(block));
        }
        // The pack didn't yield the block. Catch up with the log before retrying: the block may have been repacked, and
        // its old pack deleted.
        source.catch_up().await?;
        if attempt == PackReadCachePolicy::Again && rows.located(&name)?.is_some_and(|now| now.pack.id == pack.id) {
            tiering_state.suspect(pack.id);
            return Err(TieringError::Damaged { key: pack_key(&pack) });
        }
        failed = Some(pack.id);
    }
    Ok(None)
}
