//! Adds the bytes of a stream as a file.

use std::io;

use blockraft_blocks::{Cid, Multihash};
use blockraft_graph::entry::Entry;
use blockraft_graph::file::FileBuilder;
use blockraft_graph::metadata::Metadata;
use blockraft_graph::profile::Profile;
use blockraft_graph::recipe::Recipe;
use bytes::{Bytes, BytesMut};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::access::{AccessError, BlockAccess};
use crate::offload::{SHORT_BLOCKS_MAX, SHORT_BYTES_MAX, offload_if};
use crate::writing::{BlockSink, Progress, write};

/// The root of an added file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddedFile {
    /// The root.
    pub cid: Cid,
    /// Bytes of the file.
    pub file_size: u64,
    /// Bytes of all blocks, with repeated blocks counted again: the size in a directory's link.
    pub total_size: u64,
}

/// A file that wasn't added, or only in part.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AddError {
    /// The stream can't be read.
    #[error("reading the file")]
    Read(#[source] io::Error),
    /// The blocks can't be put.
    #[error(transparent)]
    Access(#[from] AccessError),
}

/// Adds a file, and returns the root once all blocks are stored.
///
/// # Errors
///
/// [`AddError`]; some of the blocks may be stored.
pub async fn add<A: BlockAccess + ?Sized>(
    access: &A,
    file: impl AsyncRead + Unpin,
    profile: Profile,
    watch: &(dyn Fn(Progress) + Send + Sync),
) -> Result<AddedFile, AddError> {
    let produce = |sink: BlockSink| async move { add_file(&sink, file, profile).await };
    let (added, _) = write(access, watch, produce).await?;
    added.map_err(AddError::Read)
}

/// Adds a file beside others: small files share requests. The blocks are stored only when [`write()`] is done.
///
/// # Errors
///
/// The error of `file`.
pub async fn add_file(
    sink: &BlockSink,
    file: impl AsyncRead + Unpin,
    profile: Profile,
) -> Result<AddedFile, io::Error> {
    add_file_with(sink, file, profile.into(), Metadata::NONE).await
}

/// As [`add_file`], with further choices, and a mode and a time for the root.
///
/// # Errors
///
/// The error of `file`.
pub async fn add_file_with(
    sink: &BlockSink,
    file: impl AsyncRead + Unpin,
    recipe: Recipe,
    metadata: Metadata,
) -> Result<AddedFile, io::Error> {
    add_file_naming(sink, file, recipe, metadata, |_| {}).await
}

/// As [`add_file_with`]. `note` hears the name of each block.
pub(crate) async fn add_file_naming(
    sink: &BlockSink,
    mut file: impl AsyncRead + Unpin,
    recipe: Recipe,
    metadata: Metadata,
    mut note: impl FnMut(Multihash),
) -> Result<AddedFile, io::Error> {
    let mut builder = FileBuilder::with_recipe(recipe).with_metadata(metadata).with_batches_of(HASHED_AT_ONCE);
    let chunk_bytes = recipe.chunk_bytes_min();
    let mut is_long = false;
    loop {
        let mut piece = next_piece(&mut file).await?;
        if piece.is_empty() {
            break;
        }
        is_long |= SHORT_BYTES_MAX < piece.len() || SHORT_BLOCKS_MAX < piece.len() / chunk_bytes;
        while !piece.is_empty() {
            let step = piece.split_to(piece.len().min(chunk_bytes.saturating_mul(STEP_CHUNKS_MAX)));
            let blocks;
            (blocks, builder) = offload_if(is_long, move || (builder.push(step), builder)).await;
            for named in blocks {
                note(*named.block.multihash());
                sink.put(named.block).await;
            }
        }
    }
    let built = offload_if(is_long, move || builder.finish()).await;
    for named in built.blocks {
        note(*named.block.multihash());
        sink.put(named.block).await;
    }
    Ok(AddedFile { cid: built.cid, file_size: built.file_size, total_size: built.total_size })
}

/// Reads up to [`PIECE_BYTES`]; no bytes mean the end.
pub(crate) async fn next_piece(file: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let mut piece = BytesMut::with_capacity(PIECE_BYTES);
    while piece.len() < PIECE_BYTES {
        let mut rest = (&mut *file).take((PIECE_BYTES - piece.len()) as u64);
        if rest.read_buf(&mut piece).await? == 0 {
            break;
        }
    }
    Ok(piece.freeze())
}

impl AddedFile {
    /// The entry for a directory above.
    #[must_use]
    pub fn into_entry(self, name: impl Into<Bytes>) -> Entry {
        Entry { name: name.into(), cid: self.cid, total_size: self.total_size }
    }
}

/// Processors hash eight chunks side by side.
const HASHED_AT_ONCE: usize = 8;

/// Bounds the blocks in memory if chunks are tiny.
const STEP_CHUNKS_MAX: usize = 1024;

/// A piece has whole chunks of the usual lengths, so no chunk is copied.
const PIECE_BYTES: usize = 1 << 20;
