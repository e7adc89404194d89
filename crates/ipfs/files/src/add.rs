//! Adds the bytes of a stream as a file.

use std::io;
use std::pin::pin;

use blockraft_blocks::{Cid, Multihash};
use bytes::Bytes;
use thiserror::Error;
use tokio::io::AsyncRead;

use crate::access::{BlockAccess, BlockAccessError};
use crate::dag::chunker::Chunker;
use crate::dag::entry::Entry;
use crate::dag::file::{ChunkBatch, FileBuilder, LeafBatch};
use crate::dag::metadata::Metadata;
use crate::dag::profile::{BlockWithCid, UnixFsProfile};
use crate::dag::unixfs_options::UnixFsOptions;
use crate::hashing::{HashJobSize, HashQueue, PendingInputRead, READ_AHEAD, UploadEvent};
use crate::memory_budget::MemoryReservation;
use crate::offload::{SHORT_BLOCKS_MAX, SHORT_BYTES_MAX, offload_if};
use crate::upload_reader::UploadReader;
use crate::writing::{BlockSink, WriteProgress, write};

/// The root of an added file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddedFile {
    /// The root.
    pub cid: Cid,
    /// The file's length in bytes.
    pub file_size: u64,
    /// The total size in bytes of the file's blocks, counting a repeated block each time. A directory's link to the
    /// file stores this size.
    pub total_size: u64,
}

/// Why a file wasn't added, or was added only in part.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AddError {
    /// The stream can't be read.
    #[error("reading the file")]
    Read(#[source] io::Error),
    /// The blocks can't be stored.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
}

/// Adds a file, and returns the root once all blocks are stored.
///
/// # Errors
///
/// [`AddError`]; some of the blocks may be stored.
pub async fn add<A: BlockAccess + ?Sized>(
    access: &A,
    file: impl AsyncRead + Unpin,
    profile: UnixFsProfile,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
) -> Result<AddedFile, AddError> {
    let produce = |sink: BlockSink| async move { add_file(&sink, file, profile).await };
    let (added, _) = write(access, watch, produce).await?;
    added.map_err(AddError::Read)
}

/// Adds a file through a sink that other files use too, so that small files share requests. The blocks are stored only
/// when [`write()`] is done.
///
/// # Errors
///
/// The error of `file`.
pub async fn add_file(
    sink: &BlockSink,
    file: impl AsyncRead + Unpin,
    profile: UnixFsProfile,
) -> Result<AddedFile, io::Error> {
    add_file_with(sink, file, profile.into(), Metadata::NONE).await
}

/// As [`add_file`], but takes the full `UnixFsOptions`, and a mode and a modification time to store in the file's root.
///
/// # Errors
///
/// The error of `file`.
pub async fn add_file_with(
    sink: &BlockSink,
    file: impl AsyncRead + Unpin,
    unixfs_options: UnixFsOptions,
    metadata: Metadata,
) -> Result<AddedFile, io::Error> {
    add_file_naming(sink, file, unixfs_options, metadata, |_| {}).await
}

/// As [`add_file_with`]. `note` is called with the multihash of each block.
pub(crate) async fn add_file_naming(
    sink: &BlockSink,
    file: impl AsyncRead + Unpin,
    unixfs_options: UnixFsOptions,
    metadata: Metadata,
    mut note: impl FnMut(Multihash),
) -> Result<AddedFile, io::Error> {
    let mut builder = FileBuilder::with_unixfs_options(unixfs_options).with_metadata(metadata);
    let chunk_bytes = unixfs_options.chunk_bytes_min();
    let mut file = UploadReader::new(file, sink, chunk_bytes);
    let mut hashing = HashQueue::within(&READ_AHEAD);
    let mut rest = Bytes::new();
    let mut is_long = false;
    let ended = loop {
        let piece = {
            let file = &mut file;
            let reading = pin!(async move { if rest.is_empty() { file.next_piece().await } else { Ok(rest) } });
            let mut reading = PendingInputRead::new(reading);
            loop {
                match hashing.next_or(&mut reading).await {
                    UploadEvent::Hashed(leaves) => {
                        reading.during(put(sink, append(&mut builder, leaves), &mut note)).await;
                    }
                    UploadEvent::Read(piece) => break piece,
                }
            }
        };
        rest = match piece {
            Ok(piece) if !piece.is_empty() => piece,
            ended => break ended,
        };
        is_long |= file.pending_bytes() > SHORT_BYTES_MAX || rest.len() / chunk_bytes > SHORT_BLOCKS_MAX;
        let step = rest.split_to(rest.len().min(chunk_bytes.saturating_mul(STEP_CHUNKS_MAX)));
        // Content-defined chunkers scan every byte, so for a long file run them on a blocking thread.
        let is_slow = is_long && unixfs_options.chunker != Chunker::Fixed;
        let chunks = if file.is_throttled() { 1 } else { HASHED_AT_ONCE };
        builder = builder.with_batches_of(chunks);
        let batches;
        (batches, builder) = offload_if(is_slow, move || (builder.cut(step), builder)).await;
        if !batches.is_empty() {
            let size =
                HashJobSize { bytes: batches.iter().map(ChunkBatch::bytes).sum(), blocks: batches.len() * chunks };
            let reservation = file.take(size.bytes);
            hashing.push(size, move || (batches.into_iter().map(ChunkBatch::hash).collect(), reservation));
        }
    };
    while let Some(leaves) = hashing.next().await {
        put(sink, append(&mut builder, leaves), &mut note).await;
    }
    ended?;
    let built = offload_if(is_long, move || builder.finish()).await;
    put(sink, (built.blocks, file.take(file.pending_bytes())), &mut note).await;
    Ok(AddedFile { cid: built.cid, file_size: built.file_size, total_size: built.total_size })
}

/// Blocks, with the reservation that accounts for their memory until the sink charges them to the budget itself.
type ReservedBlocks = (Vec<BlockWithCid>, MemoryReservation);

fn append(builder: &mut FileBuilder, (leaves, reservation): (Vec<LeafBatch>, MemoryReservation)) -> ReservedBlocks {
    (leaves.into_iter().flat_map(|batch| builder.append(batch)).collect(), reservation)
}

async fn put(sink: &BlockSink, (blocks, mut reservation): ReservedBlocks, note: &mut impl FnMut(Multihash)) {
    for named in blocks {
        // Keep the block's reservation until the sink has charged the block to the budget, so that no waiting task
        // takes that memory in between.
        let _reserved = reservation.split(named.block.bytes().len().min(reservation.bytes()));
        note(*named.block.multihash());
        sink.put(named.block).await;
    }
}

impl AddedFile {
    /// The entry for this file in its parent directory.
    #[must_use]
    pub fn into_entry(self, name: impl Into<Bytes>) -> Entry {
        Entry { name: name.into(), cid: self.cid, total_size: self.total_size }
    }
}

/// The number of chunks per hashing batch. The CPU can hash eight chunks in parallel.
const HASHED_AT_ONCE: usize = 8;

/// The maximum number of chunks to split off in one step. This limits the number of blocks in memory if chunks are
/// tiny.
const STEP_CHUNKS_MAX: usize = 1024;
