//! The blocks of a file, or of a directory without the entries' content, depth first.

use std::collections::HashMap;
use std::mem;
use std::ops::Range;

use blockraft_blocks::{Block, Cid, CidTarget, Codec, Multihash};
use blockraft_files::dag::directory::{Listing, ReadDirectoryError};
use blockraft_files::dag::file::{FileReader, ReadFileError};
use blockraft_files::dag::step::Step;
use blockraft_files::internal::MemoryReservation;
use blockraft_files::{AbsentBlock, BlockAccess, BlockAccessError, Content, FetchError, OpenRootError, open};
use futures::{Stream, stream};
use thiserror::Error;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use crate::gateway::error::GatewayError;
use crate::gateway::format::EntityByteRange;

/// Reads an entity (a file or directory), and reports which blocks it needs.
#[derive(Debug)]
pub(crate) enum EntityReader {
    File(FileReader),
    Directory(Listing),
    /// Only the root block: a symlink, or data that isn't UnixFS.
    Block,
}

/// An entity without all of its blocks, or with damaged ones.
#[derive(Debug, Error)]
pub(crate) enum EntityError {
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    File(#[from] ReadFileError),
    #[error(transparent)]
    Directory(#[from] ReadDirectoryError),
}

/// Chooses the reader for the entity at `root`. If that is a file, only the byte range `bytes` is read.
pub(crate) async fn entity(
    access: &impl BlockAccess,
    root: &Cid,
    bytes: EntityByteRange,
) -> Result<EntityReader, GatewayError> {
    if !matches!(root.codec(), Codec::DAG_PB | Codec::RAW) {
        return Ok(EntityReader::Block);
    }
    match open(access, root).await {
        Ok(Content::File { bytes: length }) => {
            let range = range(bytes, length).ok_or_else(|| {
                let text = format!("entity-bytes is outside of the file, which has {length} bytes");
                GatewayError::new(axum::http::StatusCode::BAD_REQUEST, text)
            })?;
            Ok(EntityReader::File(FileReader::new(root.clone(), range)))
        }
        Ok(Content::Directory) => Ok(EntityReader::Directory(Listing::new(root.clone()))),
        Ok(Content::Symlink { .. }) | Err(OpenRootError::Node(_) | OpenRootError::Kind { .. }) => {
            Ok(EntityReader::Block)
        }
        Err(error) => Err(error.into()),
    }
}

/// The range within a file of `length` bytes; `None` for a range outside of the file.
fn range(EntityByteRange { first, last }: EntityByteRange, length: u64) -> Option<Range<u64>> {
    let length = i128::from(length);
    let offset = |number: i64| if number < 0 { length + i128::from(number) } else { i128::from(number) };
    let first = offset(first);
    let end = last.map_or(length, |last| offset(last) + 1);
    let is_outside = length != 0 && (length <= first || end <= 0);
    let within = |offset: i128| u64::try_from(offset.clamp(0, length)).unwrap_or_default();
    (!is_outside).then(|| within(first)..within(end))
}

/// Streams the entity's blocks in depth-first order. A block that is linked several times is returned each time.
pub(crate) fn blocks<A: BlockAccess + 'static>(
    access: A,
    root: Cid,
    entity: EntityReader,
) -> impl Stream<Item = Result<(Cid, Block), EntityError>> + Send {
    let blocks = EntityBlocks {
        access,
        root: Some(root),
        entity,
        ahead: HashMap::new(),
        memory: MemoryReservation::default(),
        slow_reads: 0,
        failure: None,
    };
    let park = |blocks: EntityBlocks<A>| {
        let budget = blocks.access.memory_budget();
        budget.park(blocks, Instant::now(), EntityBlocks::release)
    };
    stream::unfold(Some(park(blocks)), move |parked| async move {
        let mut blocks = parked?.resume();
        match blocks.next().await {
            Ok(block) => Some((Ok(block?), Some(park(blocks)))),
            Err(error) => Some((Err(error), None)),
        }
    })
}

struct EntityBlocks<A> {
    access: A,
    /// The root CID of an entity that consists of one block; `None` once that block has been sent.
    root: Option<Cid>,
    entity: EntityReader,
    /// The blocks that were read ahead by the last batch read, by multihash.
    ahead: HashMap<Multihash, Block>,
    memory: MemoryReservation,
    /// The number of upcoming reads that fetch a single block instead of a batch, because the client has been slow.
    slow_reads: usize,
    /// An error to report after the block that caused it has been returned.
    failure: Option<EntityError>,
}

impl<A: BlockAccess> EntityBlocks<A> {
    fn release(&mut self) {
        self.ahead.clear();
        self.memory.resize(0);
        self.slow_reads = 2 * BLOCKS_AHEAD;
    }

    async fn next(&mut self) -> Result<Option<(Cid, Block)>, EntityError> {
        // Yield to other tasks now and then: cached blocks are ready without waiting, so a long run of repeated blocks
        // would block the thread.
        consume_budget().await;
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        let needed = match &self.entity {
            EntityReader::Block => self.root.take().filter(|root| matches!(root.target(), CidTarget::Stored(_))),
            EntityReader::File(_) | EntityReader::Directory(_) => self.needed(1)?.into_iter().next(),
        };
        let Some(cid) = needed else { return Ok(None) };
        let absent = || FetchError::Absent(AbsentBlock { cid: cid.clone() });
        let name = *cid.multihash().ok_or_else(absent)?;
        if !self.ahead.contains_key(&name) {
            self.ahead.clear();
            self.memory.resize(0);
            let budget = self.access.memory_budget();
            let most = if self.slow_reads == 0 { BLOCKS_AHEAD } else { 1 };
            self.slow_reads = self.slow_reads.saturating_sub(1);
            let wanted = self.needed((budget.spare() / BLOCK_BYTES).clamp(1, most))?;
            self.memory = budget.reserve(wanted.len() * BLOCK_BYTES).await;
            self.fetch(name, &wanted).await.map_err(FetchError::from)?;
            self.memory.resize(self.ahead.values().map(|block| block.bytes().len()).sum());
            // The blocks are fetched, so let the file or directory reader request only one block at a time again.
            // Otherwise it would use a repeated block for several positions at once.
            self.look_ahead(1);
        }
        let block = self.ahead.get(&name).ok_or_else(absent)?.clone();
        match &mut self.entity {
            EntityReader::File(reader) => reader.give(&block),
            EntityReader::Directory(listing) => listing.give(&block),
            EntityReader::Block => {}
        }
        // Advance the file or directory reader past the block that it was just given, or it would keep that block in
        // memory until its next step.
        self.failure = self.needed(1).err();
        Ok(Some((cid, block)))
    }

    async fn fetch(&mut self, first: Multihash, wanted: &[Cid]) -> Result<(), BlockAccessError> {
        let others = wanted.iter().filter_map(Cid::multihash).filter(|name| **name != first);
        let names: Vec<Multihash> = std::iter::once(&first).chain(others).copied().collect();
        let found = self.access.get_blocks(&names).await?;
        self.ahead.extend(found.into_iter().flatten().map(|block| (*block.multihash(), block)));
        Ok(())
    }

    /// Up to `most` of the next blocks that the reader needs; empty at the end.
    fn needed(&mut self, most: usize) -> Result<Vec<Cid>, EntityError> {
        self.look_ahead(most);
        loop {
            let is_over = match &mut self.entity {
                EntityReader::File(reader) => match reader.step()? {
                    Step::Need(cids) => return Ok(cids),
                    Step::Ready(bytes) => bytes.is_none(),
                },
                EntityReader::Directory(listing) => match listing.step()? {
                    Step::Need(cids) => return Ok(cids),
                    Step::Ready(entry) => entry.is_none(),
                },
                EntityReader::Block => true,
            };
            if is_over {
                return Ok(Vec::new());
            }
        }
    }

    fn look_ahead(&mut self, most: usize) {
        self.entity = match mem::replace(&mut self.entity, EntityReader::Block) {
            EntityReader::File(reader) => EntityReader::File(reader.with_blocks_ahead(most)),
            EntityReader::Directory(listing) => EntityReader::Directory(listing.with_blocks_ahead(most)),
            EntityReader::Block => EntityReader::Block,
        };
    }
}

/// The maximum number of blocks in one batch read.
const BLOCKS_AHEAD: usize = 16;

/// The block size that is assumed when reserving memory for a batch read.
const BLOCK_BYTES: usize = 1 << 20;
