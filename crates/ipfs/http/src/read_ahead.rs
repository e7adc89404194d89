//! Reads the small files of a directory several at a time.

use std::ops::Range;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, CidTarget, Multihash, PutOutcome};
use blockraft_files::dag::entry::Entry;
use blockraft_files::internal::{MemoryBudget, MemoryReservation, download_opened};
use blockraft_files::{AbsentBlock, BlockAccess, BlockAccessError, CatError, FetchError, ListError};
use bytes::Bytes;
use futures::stream::BoxStream;

/// Access to the blocks of an entry, whose root block may be prefetched.
#[derive(Clone)]
pub(crate) struct PrefetchedEntryAccess<A> {
    access: A,
    root: Option<Block>,
}

impl<A: BlockAccess + Clone + 'static> PrefetchedEntryAccess<A> {
    pub(crate) const fn new(access: A) -> Self {
        Self { access, root: None }
    }

    /// The bytes of the root `cid`, which are kept in memory for later reads.
    pub(crate) async fn root_bytes(&mut self, cid: &Cid) -> Result<Bytes, FetchError> {
        match cid.target() {
            CidTarget::Inline(bytes) => Ok(bytes.clone()),
            CidTarget::Stored(name) => {
                self.root = self.get_blocks(std::slice::from_ref(name)).await?.pop().flatten();
                let bytes = self.root.as_ref().map(|root| root.bytes().clone());
                bytes.ok_or_else(|| FetchError::Absent(AbsentBlock { cid: cid.clone() }))
            }
        }
    }

    /// The length of the root, if it is held in memory.
    pub(crate) fn held_bytes(&self) -> usize {
        self.root.as_ref().map_or(0, |root| root.bytes().len())
    }

    /// Streams the bytes `range` of the file `cid` to a client that may be slow.
    pub(crate) fn download(self, cid: Cid, range: Range<u64>) -> BoxStream<'static, Result<Bytes, CatError>> {
        let inner = self.inner();
        download_opened(self, inner, cid, range)
    }

    /// Returns the underlying block access, without the prefetched root block.
    pub(crate) fn inner(&self) -> A {
        self.access.clone()
    }
}

/// Returns how many entries to prefetch at once in a directory at nesting depth `depth`, and the memory reserved for
/// their root blocks.
pub(crate) fn entries_ahead(budget: &MemoryBudget, depth: usize) -> (usize, MemoryReservation) {
    let memory = budget.try_reserve(ENTRIES_AHEAD * SMALL_BYTES_MAX as usize).filter(|_| depth < DEPTH_MAX);
    memory.map_or_else(|| (1, MemoryReservation::default()), |memory| (ENTRIES_AHEAD, memory))
}

/// Gives each entry access to its blocks, and prefetches its root block if that is small.
pub(crate) async fn read_roots<A: BlockAccess + Clone>(
    access: A,
    entries: Vec<Result<Entry, ListError>>,
) -> Vec<Result<(Entry, PrefetchedEntryAccess<A>), ListError>> {
    let small = |entry: &Entry| entry.cid.multihash().copied().filter(|_| entry.total_size <= SMALL_BYTES_MAX);
    let names: Vec<Multihash> = entries.iter().flatten().filter_map(small).collect();
    // Errors are ignored here. An unreadable block fails again when its entry is reached, after the earlier entries.
    let roots = if names.is_empty() { Vec::new() } else { access.get_blocks(&names).await.unwrap_or_default() };
    let mut roots = roots.into_iter();
    let mut with_root = |entry: Entry| {
        // Check the block's real length too, because the size in a link may be false.
        let root =
            small(&entry).and_then(|_| roots.next()?).filter(|root| root.bytes().len() as u64 <= SMALL_BYTES_MAX);
        (entry, PrefetchedEntryAccess { access: access.clone(), root })
    };
    entries.into_iter().map(|entry| entry.map(&mut with_root)).collect()
}

#[async_trait]
impl<A: BlockAccess> BlockAccess for PrefetchedEntryAccess<A> {
    fn memory_budget(&self) -> MemoryBudget {
        self.access.memory_budget()
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        self.access.read_ahead(names)
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.access.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        match &self.root {
            Some(root) if names == [*root.multihash()] => Ok(vec![Some(root.clone())]),
            _ => self.access.get_blocks(names).await,
        }
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        self.access.has_blocks(names).await
    }
}

/// The maximum number of directory entries to prefetch at once. Together with the size and depth limits, this allows 8
/// MiB of prefetched blocks. If links state false sizes, a read briefly holds 32 blocks of any length, as the read of a
/// file does.
const ENTRIES_AHEAD: usize = 32;
const SMALL_BYTES_MAX: u64 = 32 << 10;
const DEPTH_MAX: usize = 8;
