//! Uploads one pack to the bucket: reserves its record, writes and verifies the object, and records the locations of
//! its blocks.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_catalog::tiering::{BlockOffsets, BlockTotals, BucketTier, CommandPosition, PackRecord, TieringChange};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::packs::index::Index;
use crate::packs::pack::{BLOCKS_MAX, HEAD_BYTES_MAX, OpenPack};
use crate::tiering::error::TieringError;
use crate::tiering::host::TieringHost;
use crate::tiering::policy::TieringPolicy;
use crate::tiering::prefix::{BucketPrefix, object_of};

/// Uploads packs, and tracks which uploads are in progress.
#[derive(Debug, Default)]
pub struct PackUploader {
    nonces: Arc<Mutex<BTreeSet<u32>>>,
}

/// The blocks of a pack, in memory.
#[derive(Debug)]
pub(crate) struct PackBuffer {
    pack: Option<OpenPack>,
    capacity: usize,
    written: BlockTotals,
    names: BTreeSet<Multihash>,
}

/// A pack with a record in the catalog, before its upload.
#[derive(Debug)]
pub(crate) struct ReservedPack {
    pack: PackRecord,
    bytes: Bytes,
    index: Index,
    _in_flight: InFlightUpload,
}

#[derive(Debug)]
struct InFlightUpload(Arc<Mutex<BTreeSet<u32>>>, u32);

impl PackUploader {
    /// Whether a pack whose blocks total `amount` must be closed before a block of `next` bytes is added.
    #[must_use]
    pub fn is_full(policy: &TieringPolicy, amount: BlockTotals, next: u32) -> bool {
        let full = policy.full_pack_bytes();
        amount.blocks > 0 && (full <= amount.bytes || full < next.into() || amount.blocks >= BLOCKS_MAX as u64)
    }

    /// Uploads blocks that are in the catalog as one pack, and records their locations. Use [`is_full`](Self::is_full)
    /// to divide blocks into packs.
    ///
    /// # Errors
    /// See [`TieringError`].
    pub async fn store(
        &self,
        host: &dyn TieringHost,
        tier: &BucketTier,
        blocks: Vec<Block>,
    ) -> Result<(), TieringError> {
        let prefix = host.prefix(tier).await?;
        let seen = CommandPosition::end_of(host.rows().state().position.index);
        let mut pack_buffer = PackBuffer::new(blocks.iter().map(|block| block.bytes().len() as u32));
        pack_buffer.extend(blocks);
        let Some(reserved) = self.reserve(host, tier, pack_buffer, seen).await? else { return Ok(()) };
        reserved.upload(host, tier, &prefix).await.map(drop)
    }

    /// Commits the catalog record of a new pack, whose blocks were in the catalog at position `seen` or later. Returns
    /// `None` if the buffer is empty.
    pub(crate) async fn reserve(
        &self,
        host: &dyn TieringHost,
        tier: &BucketTier,
        PackBuffer { pack, written, .. }: PackBuffer,
        seen: CommandPosition,
    ) -> Result<Option<ReservedPack>, TieringError> {
        let Some((bytes, index)) = pack.map(OpenPack::close) else { return Ok(None) };
        let nonce = host.random();
        let length = bytes.len() as u32;
        let time = host.seconds();
        self.nonces.lock().insert(nonce);
        let _in_flight = InFlightUpload(Arc::clone(&self.nonces), nonce);
        let id = host.change(tier, TieringChange::Reserve { nonce, length, written, seen, time }).await?;
        let pack = host.rows().pack(id)?.value.ok_or(TieringError::Outdated)?;
        Ok(Some(ReservedPack { pack, bytes, index, _in_flight }))
    }

    /// Whether this process is uploading the given open pack.
    pub(crate) fn is_uploading(&self, pack: &PackRecord) -> bool {
        self.nonces.lock().contains(&pack.nonce)
    }
}

impl PackBuffer {
    /// Creates a buffer with capacity for blocks of these lengths.
    pub(crate) fn new(lengths: impl Iterator<Item = u32>) -> Self {
        let capacity = lengths.map(|length| length as usize + HEAD_BYTES_MAX).sum::<usize>() + 2 * HEAD_BYTES_MAX;
        Self { pack: None, capacity, written: BlockTotals::default(), names: BTreeSet::new() }
    }

    /// Adds blocks, and skips duplicates. The queue can list a block twice if it is deleted and put again between two
    /// pages.
    pub(crate) fn extend(&mut self, blocks: impl IntoIterator<Item = Block>) {
        for block in blocks.into_iter().filter(|block| self.names.insert(*block.multihash())) {
            self.written.add(block.bytes().len() as u32);
            match &mut self.pack {
                Some(pack) => pack.push(block),
                None => self.pack = Some(OpenPack::new(block, self.capacity)),
            }
        }
    }
}

impl ReservedPack {
    /// Uploads the pack, reads it back, and records the locations of its blocks. Returns the id of the pack.
    pub(crate) async fn upload(
        self,
        host: &dyn TieringHost,
        tier: &BucketTier,
        prefix: &BucketPrefix,
    ) -> Result<CommandPosition, TieringError> {
        let Self { pack, bytes, index, _in_flight } = self;
        let object = object_of(&pack);
        let digest = |bytes: Bytes| move || Multihash::of(HashCode::Blake3, &bytes);
        // Hash the pack before uploading it, to verify it when it is read back. With a digest, the uploaded bytes and
        // the bytes read back needn't be in memory together.
        let written = host.aside(digest(bytes.clone())).await?;
        prefix.put(&object.pack_key(), bytes).await?;
        prefix.put(&object.index_key(), index.encode()).await?;
        let stored = prefix.read(&object.pack_key(), 0..pack.length.into()).await?;
        if host.aside(digest(stored.unwrap_or_default())).await? != written {
            return Err(TieringError::NotStored { key: prefix.path(&object.pack_key()) });
        }
        let offsets: Vec<_> = index.blocks.into_iter().map(|(name, offset, _)| (name, offset)).collect();
        for offsets in BlockOffsets::lists(&offsets) {
            host.change(tier, TieringChange::Locate(pack.id, offsets)).await?;
        }
        host.change(tier, TieringChange::Seal(pack.id)).await?;
        Ok(pack.id)
    }
}

impl Drop for InFlightUpload {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}
