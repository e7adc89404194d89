//! Reads blocks by multihash. A DAG walk requests neighbouring blocks at different times, so they are served from
//! cached pages.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, PutOutcome};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node_core::packs::layout::{PackId, read};
use blockraft_objects::ObjectError;
use bytes::Bytes;
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use crate::backup::repository::entries::BlockEntry;
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::{PackInventory, StoredPack};
use crate::backup::repository::pack_reader::{SpanBlocks, joins_span};

pub(crate) struct BackupBlockSource {
    inventory: Arc<PackInventory>,
    /// An LRU cache of pack pages, keyed by pack and offset, most recently used first.
    pages: Mutex<VecDeque<((PackId, u64), SharedPageRead)>>,
}

/// The read of one pack page. It is shared so that any waiter can drive it, since a caller may leave one read unpolled
/// while it awaits another.
type SharedPageRead = Shared<BoxFuture<'static, Result<Bytes, ObjectError>>>;

impl BackupBlockSource {
    pub(crate) fn new(inventory: Arc<PackInventory>) -> Self {
        Self { inventory, pages: Mutex::default() }
    }

    async fn get(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BackupError> {
        let mut wanted = Vec::new();
        for name in names {
            wanted.extend(self.inventory.copies.find(name)?.first().copied());
        }
        wanted.sort_unstable_by_key(|entry| (entry.group, entry.offset));
        let mut spans: Vec<Vec<BlockEntry>> = Vec::new();
        for entry in wanted {
            match spans.last_mut() {
                Some(span) if joins_span(span, &entry) => span.push(entry),
                _ => spans.push(vec![entry]),
            }
        }
        let mut spans = stream::iter(spans).map(|span| self.span(span)).buffer_unordered(READS_MAX);
        let mut found = BTreeMap::new();
        while let Some(span) = spans.try_next().await? {
            for (BlockEntry { name, .. }, block) in span {
                let block = block.ok_or(BackupError::Incomplete { blocks: 1, first: name })?;
                // Copy the block's bytes, so that a caller that keeps the block doesn't keep the whole read buffer in
                // memory.
                found.insert(name, block.with_copy(block.bytes().to_vec().into()).unwrap_or(block));
            }
        }
        Ok(names.iter().map(|name| found.get(name).cloned()).collect())
    }

    /// Reads neighbouring blocks of one pack. Uses one ranged request if their total size is at least `PAGE_BYTES` and
    /// at least half of the range that they span. Otherwise reads them through the LRU cache of pack pages.
    async fn span(&self, entries: Vec<BlockEntry>) -> Result<SpanBlocks, BackupError> {
        let wanted: u64 = entries.iter().map(|entry| u64::from(entry.length)).sum();
        let extent =
            entries.first().zip(entries.last()).map_or(0, |(first, last)| last.end() - u64::from(first.offset));
        let span = if PAGE_BYTES.max(extent / 2) <= wanted {
            self.inventory.span(&entries).await?
        } else {
            stream::iter(entries).map(|entry| self.block(entry)).buffer_unordered(READS_MAX).try_collect().await?
        };
        self.inventory.repair(span).await
    }

    async fn block(&self, entry: BlockEntry) -> Result<(BlockEntry, Option<Block>), BackupError> {
        let Some(pack) = self.inventory.pack_of(&entry) else { return Ok((entry, None)) };
        let mut bytes = Vec::new();
        let offset = u64::from(entry.offset);
        for start in (offset - offset % PAGE_BYTES..entry.end()).step_by(PAGE_BYTES as usize) {
            let part = offset.saturating_sub(start) as usize..PAGE_BYTES.min(entry.end() - start) as usize;
            bytes.extend_from_slice(self.page(pack, start).await?.get(part).unwrap_or_default());
        }
        Ok((entry, Block::verify(entry.name, bytes).ok()))
    }

    /// Reads one page of a pack. The page is empty if the pack no longer exists.
    fn page(&self, pack: StoredPack, start: u64) -> SharedPageRead {
        let mut pages = self.pages.lock().unwrap_or_else(PoisonError::into_inner);
        let page_key = (pack.id, start);
        let page = match pages.iter().position(|known| known.0 == page_key).and_then(|at| pages.remove(at)) {
            Some((_, page)) if page.peek().is_none_or(Result::is_ok) => page,
            _ => {
                let store = Arc::clone(&self.inventory.store);
                let range = start..pack.bytes.min(start + PAGE_BYTES);
                async move { read(&*store, &pack.id.pack_key(), range).await.map(Option::unwrap_or_default) }
                    .boxed()
                    .shared()
            }
        };
        pages.push_front((page_key, page.clone()));
        pages.truncate(PAGES_MAX);
        page
    }
}

#[async_trait]
impl BlockAccess for BackupBlockSource {
    async fn put_blocks(&self, _: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        Err(BlockAccessError::new(
            "putting blocks into a backup",
            std::io::Error::from(std::io::ErrorKind::Unsupported),
        ))
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        self.get(names).await.map_err(|error| BlockAccessError::new("reading the backup", error))
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        let has = |name| self.inventory.copies.find(name).map(|copies| !copies.is_empty());
        names
            .iter()
            .map(has)
            .collect::<Result<_, _>>()
            .map_err(|error| BlockAccessError::new("reading the backup", error))
    }
}

impl fmt::Debug for BackupBlockSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inventory.fmt(f)
    }
}

const PAGE_BYTES: u64 = if cfg!(test) { 1 << 10 } else { 256 << 10 };
const PAGES_MAX: usize = 256;
const READS_MAX: usize = 8;
