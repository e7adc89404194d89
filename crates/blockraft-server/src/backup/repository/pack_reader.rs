//! Reads blocks from packs and verifies their hashes. Neighbouring blocks in a pack are read with one ranged request,
//! called a span.

use std::sync::Arc;

use blockraft_blocks::Block;
use blockraft_node_core::packs::layout::read;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};

use crate::backup::repository::entries::{BlockEntry, SortedEntries};
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::PackInventory;

/// The result of one ranged read from a pack: each entry with its block, or `None` if that copy is damaged or missing.
pub(crate) type SpanBlocks = Vec<(BlockEntry, Option<Block>)>;

impl PackInventory {
    /// Streams the `wanted` blocks, one ranged read at a time, with a few reads prefetched. `wanted` must be sorted by
    /// location.
    pub(crate) fn spans(
        self: &Arc<Self>,
        wanted: &SortedEntries,
    ) -> BoxStream<'static, Result<SpanBlocks, BackupError>> {
        let inventory = Arc::clone(self);
        let read = move |entries: std::io::Result<Vec<BlockEntry>>| {
            let inventory = Arc::clone(&inventory);
            async move { tokio::spawn(async move { inventory.span(&entries?).await }).await? }
        };
        stream::iter(wanted.cursor().batches(joins_span)).map(read).buffered(SPANS_AHEAD).boxed()
    }

    pub(crate) async fn span(&self, entries: &[BlockEntry]) -> Result<SpanBlocks, BackupError> {
        let (Some(first), Some(end)) = (entries.first(), entries.iter().map(BlockEntry::end).max()) else {
            return Ok(Vec::new());
        };
        let key = self.pack_of(first).map(|pack| pack.id.pack_key()).unwrap_or_default();
        let bytes = read(&*self.store, &key, first.offset.into()..end).await?.unwrap_or_default();
        let body = |entry: &BlockEntry| {
            let start = entry.offset.saturating_sub(first.offset) as usize;
            (entry.name, bytes.slice_ref(bytes.get(start..start + entry.length as usize).unwrap_or_default()))
        };
        let blocks = Block::verify_many(entries.iter().map(body).collect());
        Ok(entries.iter().copied().zip(blocks.into_iter().map(Result::ok)).collect())
    }

    /// Replaces each damaged or missing block in `span` with an intact copy from elsewhere in the repository, if there
    /// is one.
    pub(crate) async fn repair(&self, mut span: SpanBlocks) -> Result<SpanBlocks, BackupError> {
        for (bad, block) in &mut span {
            let mut others = if block.is_none() { self.copies.find(&bad.name)? } else { Vec::new() };
            others.retain(|other| other != bad);
            while let Some(other) = others.pop().filter(|_| block.is_none()) {
                *block = self.span(&[other]).await?.pop().and_then(|(_, block)| block);
            }
        }
        Ok(span)
    }
}

/// Whether the block `next` can be read in the same ranged request as the blocks in `span`.
pub(crate) fn joins_span(span: &[BlockEntry], next: &BlockEntry) -> bool {
    span.first().zip(span.last()).is_some_and(|(first, last)| {
        next.group == first.group
            && u64::from(next.offset) <= last.end() + GAP_BYTES_MAX
            && next.end() <= u64::from(first.offset) + SPAN_BYTES_MAX
            && span.len() < SPAN_BLOCKS_MAX
    })
}

const SPAN_BYTES_MAX: u64 = 8 << 20;

const SPAN_BLOCKS_MAX: usize = 8_192;

/// The maximum gap between two blocks of one ranged read. Reading this many unneeded bytes is cheaper than another
/// request.
const GAP_BYTES_MAX: u64 = 256 << 10;

const SPANS_AHEAD: usize = 4;
