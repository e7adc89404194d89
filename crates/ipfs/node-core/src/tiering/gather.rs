//! Collects blocks from the local store, the bucket and the peers, and fills packs.

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::tiering::{BlockTotals, CommandPosition, TieredBlock};
use futures::future::join_all;

use crate::tiering::error::TieringError;
use crate::tiering::prefix::{BucketPrefix, pack_key};
use crate::tiering::tiering_context::TieringTaskRound;
use crate::tiering::upload::{PackBuffer, PackUploader, ReservedPack};

/// Divides blocks into packs.
#[derive(Debug, Default)]
pub(crate) struct PackBatcher {
    blocks: Vec<TieredBlock>,
    amount: BlockTotals,
}

/// A pack that is ready for upload, and the blocks that were left out because no intact copy was found.
pub(crate) struct PackAwaitingUpload {
    pub(crate) reserved: Option<ReservedPack>,
    pub(crate) lacking: Vec<TieredBlock>,
}

impl PackBatcher {
    /// Adds a block. If the current pack is full, returns that pack's blocks, and starts the next pack with `block`.
    pub(crate) fn push(&mut self, round: &TieringTaskRound<'_>, block: TieredBlock) -> Option<Vec<TieredBlock>> {
        let full = PackUploader::is_full(&round.policy, self.amount, block.length).then(|| self.take());
        self.blocks.push(block);
        self.amount.add(block.length);
        full
    }

    /// Whether the pack has no space for another block.
    pub(crate) fn is_full(&self, round: &TieringTaskRound<'_>) -> bool {
        PackUploader::is_full(&round.policy, self.amount, 0)
    }

    pub(crate) fn take(&mut self) -> Vec<TieredBlock> {
        core::mem::take(self).blocks
    }
}

impl TieringTaskRound<'_> {
    /// Uploads one pack with those of `blocks` that have an intact copy. Returns the pack's id, and the blocks that
    /// were left out.
    pub(crate) async fn pack(
        &self,
        blocks: &[TieredBlock],
    ) -> Result<(Option<CommandPosition>, Vec<TieredBlock>), TieringError> {
        let prefix = self.prefix().await?;
        let PackAwaitingUpload { reserved, lacking } = self.gather(&prefix, blocks).await?;
        let Some(reserved) = reserved else { return Ok((None, lacking)) };
        Ok((Some(reserved.upload(self.host, &self.tier, &prefix).await?), lacking))
    }

    /// Builds a pack from `blocks` in memory, and reserves its record in the catalog.
    pub(crate) async fn gather(
        &self,
        prefix: &BucketPrefix,
        blocks: &[TieredBlock],
    ) -> Result<PackAwaitingUpload, TieringError> {
        let mut pack_buffer = PackBuffer::new(blocks.iter().map(|block| block.length));
        let mut lacking = Vec::new();
        for span in spans(blocks) {
            let copies = self.collect(prefix, span, !lacking.is_empty()).await?;
            lacking.extend(span.iter().zip(&copies).filter(|(_, copy)| copy.is_none()).map(|(block, _)| *block));
            pack_buffer.extend(copies.into_iter().flatten());
        }
        let reserved = self.work.uploader.reserve(self.host, &self.tier, pack_buffer, self.seen).await?;
        Ok(PackAwaitingUpload { reserved, lacking })
    }

    /// Gets an intact copy of each block of a [span](spans) from the local store, the bucket or a peer; `None` for a
    /// block without one. `has_lost` says whether a block of an earlier span had no copy.
    pub(crate) async fn collect(
        &self,
        prefix: &BucketPrefix,
        span: &[TieredBlock],
        has_lost: bool,
    ) -> Result<Vec<Option<Block>>, TieringError> {
        let names: Vec<Multihash> = span.iter().map(|block| block.name).collect();
        let mut copies = self.member.copies(&names).await?;
        let missing = |copies: &[Option<Block>]| -> Vec<(usize, TieredBlock)> {
            span.iter().copied().enumerate().zip(copies).filter(|(_, copy)| copy.is_none()).map(|(at, _)| at).collect()
        };
        let (indexes, blocks): (Vec<usize>, Vec<TieredBlock>) = missing(&copies).into_iter().unzip();
        let packed = self.read_packed(prefix, &blocks).await?;
        fill(&mut copies, indexes, packed);
        // Ask the peers for the blocks that are still missing. Peers are slow to report that they lack a block, so stop
        // at the first miss. Start at a random block, so that the next attempt tries other blocks.
        let mut asked = missing(&copies);
        let random = self.host.random() as usize;
        let first = random.checked_rem(asked.len()).unwrap_or(0);
        asked.rotate_left(first);
        for group in asked.chunks(ASKED_MAX).filter(|_| !has_lost || (random >> 16).is_multiple_of(4)) {
            let mut visible = Vec::new();
            for (index, block) in group {
                visible.extend(self.host.rows().visible(&block.name)?.value.map(|_| (*index, *block)));
            }
            let asked =
                join_all(visible.iter().map(|(_, block)| self.member.ask_peers(block.name, block.length))).await;
            let (indexes, names): (Vec<usize>, Vec<Multihash>) = visible.iter().map(|(at, it)| (*at, it.name)).unzip();
            fill(&mut copies, indexes, self.member.copies(&names).await?);
            if asked.contains(&false) {
                break;
            }
        }
        Ok(copies)
    }

    /// Reads adjacent blocks from their pack with one request. Returns `None` for blocks that are damaged, not packed
    /// yet, or in a pack that the catalog no longer has.
    pub(crate) async fn read_packed(
        &self,
        prefix: &BucketPrefix,
        span: &[TieredBlock],
    ) -> Result<Vec<Option<Block>>, TieringError> {
        let id = span.first().and_then(|block| block.pack);
        let Some(pack) = id.map(|id| self.host.rows().pack(id)).transpose()?.and_then(|pack| pack.value) else {
            return Ok(vec![None; span.len()]);
        };
        let blocks = self.read_ranges(prefix, &pack_key(&pack), span).await?;
        if !pack.is_damaged && blocks.iter().any(Option::is_none) {
            self.work.tiering_state.suspect(pack.id);
        }
        Ok(blocks)
    }

    /// Reads the blocks of `span` from their offsets in the object `key`, and verifies their hashes.
    pub(crate) async fn read_ranges(
        &self,
        prefix: &BucketPrefix,
        key: &str,
        span: &[TieredBlock],
    ) -> Result<Vec<Option<Block>>, TieringError> {
        let blocks: Vec<_> = span.iter().map(|block| (block.name, block.at, block.length)).collect();
        let start = blocks.iter().map(|(_, at, _)| *at).min().unwrap_or(0);
        let end = blocks.iter().map(|(_, at, length)| at.saturating_add(u64::from(*length))).max().unwrap_or(0);
        let bytes = prefix.read(key, start..end).await?.unwrap_or_default();
        let body = move |(name, at, length): (Multihash, u64, u32)| {
            let body = bytes.get((at - start) as usize..).and_then(|rest| rest.get(..length as usize));
            (name, bytes.slice_ref(body.unwrap_or_default()))
        };
        let verify = move || Block::verify_many(blocks.into_iter().map(body).collect());
        Ok(self.host.aside(verify).await?.into_iter().map(Result::ok).collect())
    }
}

/// Divides blocks into *spans*: runs of blocks that one request can read.
pub(crate) fn spans(mut blocks: &[TieredBlock]) -> impl Iterator<Item = &[TieredBlock]> {
    core::iter::from_fn(move || {
        let first = blocks.first()?;
        let mut bytes = 0;
        let joins = |block: &&TieredBlock| {
            bytes = match block.pack {
                Some(_) => block.at.abs_diff(first.at),
                None => bytes,
            } + u64::from(block.length);
            block.pack == first.pack && bytes <= SPAN_BYTES_MAX
        };
        let (span, rest) = blocks.split_at(blocks.iter().take(SPAN_BLOCKS_MAX).take_while(joins).count().max(1));
        blocks = rest;
        Some(span)
    })
}

fn fill(copies: &mut [Option<Block>], indexes: Vec<usize>, found: Vec<Option<Block>>) {
    for (index, block) in indexes.into_iter().zip(found) {
        copies.get_mut(index).into_iter().for_each(|copy| copy.clone_from(&block));
    }
}

const SPAN_BYTES_MAX: u64 = 8 << 20;

/// The maximum number of blocks that a block store reads in one call.
const SPAN_BLOCKS_MAX: usize = 1_000;

/// The number of blocks requested from peers concurrently. Below the data plane's limit for repairs.
pub(crate) const ASKED_MAX: usize = 32;
