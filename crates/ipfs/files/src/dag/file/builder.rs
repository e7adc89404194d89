//! Builds the blocks of a file from input in pieces of any size.

use std::{iter, mem};

use blockraft_blocks::{Block, Cid, Codec};
use bytes::Bytes;

use crate::dag::chunker::ChunkSplitter;
use crate::dag::entry::Entry;
use crate::dag::file::tree::{ChildLink, PartialFileTree};
use crate::dag::metadata::Metadata;
use crate::dag::profile::{BlockWithCid, LeafFormat, UnixFsProfile};
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::dag::unixfs_options::{DagLayout, UnixFsOptions};

/// Makes the blocks of a file while the bytes arrive.
///
/// Child blocks are returned before their parents. The builder buffers only one batch of chunks, and the links of one
/// unfinished node per tree level.
///
/// ```
/// use blockraft_files::dag::file::FileBuilder;
/// use blockraft_files::dag::profile::UnixFsProfile;
///
/// let mut builder = FileBuilder::new(UnixFsProfile::default());
/// let mut blocks = builder.push("hello ");
/// blocks.extend(builder.push("world"));
/// let file = builder.finish();
/// blocks.extend(file.blocks);
/// assert_eq!(blocks.len(), 1);
/// assert_eq!(file.cid.to_string(), "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e");
/// ```
#[derive(Clone, Debug)]
pub struct FileBuilder {
    unixfs_options: UnixFsOptions,
    metadata: Metadata,
    chunks_per_batch: usize,
    cutter: ChunkSplitter,
    /// Complete chunks that haven't been hashed yet.
    batch: Vec<Bytes>,
    tree: PartialFileTree,
}

/// The last blocks of a file, and the root's CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltFile {
    /// The remaining blocks, the root last, without inlined blocks.
    pub blocks: Vec<BlockWithCid>,
    /// The root.
    pub cid: Cid,
    /// The file's length in bytes.
    pub file_size: u64,
    /// The total size in bytes of the file's blocks, counting a repeated block each time. A directory's link to the
    /// file stores this size.
    pub total_size: u64,
}

/// Chunks from [`FileBuilder::cut`], which any thread can hash.
#[derive(Clone, Debug)]
pub struct ChunkBatch {
    unixfs_options: UnixFsOptions,
    chunks: Vec<Bytes>,
}

/// Hashed chunks, for [`FileBuilder::append`].
#[derive(Clone, Debug)]
pub struct LeafBatch {
    codec: Codec,
    /// Each leaf with the length of its chunk.
    leaves: Vec<(usize, Block)>,
}

impl FileBuilder {
    /// A builder for a file.
    #[must_use]
    pub const fn new(profile: UnixFsProfile) -> Self {
        Self::with_unixfs_options(UnixFsOptions::new(profile))
    }

    /// A builder for a file, with the full set of options.
    #[must_use]
    pub const fn with_unixfs_options(unixfs_options: UnixFsOptions) -> Self {
        let cutter = ChunkSplitter::new(unixfs_options.chunker, unixfs_options.profile.chunk_bytes);
        Self {
            unixfs_options,
            metadata: Metadata::NONE,
            chunks_per_batch: 1,
            cutter,
            batch: Vec::new(),
            tree: PartialFileTree::new(),
        }
    }

    /// Stores a mode and a modification time in the root, which is then a dag-pb node even if raw leaves are enabled.
    /// As in Kubo, the mode 0 is left out. Call it before the first `push`.
    #[must_use]
    pub fn with_metadata(mut self, metadata: Metadata) -> Self {
        self.metadata = Metadata::new(metadata.mode.filter(|mode| *mode != 0), metadata.modified);
        self
    }

    /// Sets the number of chunks that are hashed together. With 8 or more, hashing is much faster, since the CPU hashes
    /// several blocks in parallel. The builder buffers that many chunks in memory.
    #[must_use]
    pub fn with_batches_of(mut self, chunks: usize) -> Self {
        self.chunks_per_batch = chunks;
        self
    }

    /// Takes the next bytes of the file, and returns the blocks finished so far.
    ///
    /// Fixed-size chunks that are entirely within `piece` are not copied: the blocks share the memory of `piece`.
    pub fn push(&mut self, piece: impl Into<Bytes>) -> Vec<BlockWithCid> {
        let mut piece = piece.into();
        let mut blocks = Vec::new();
        while let Some(batch) = self.next_batch(&mut piece) {
            blocks.extend(self.append(batch.hash()));
        }
        blocks
    }

    /// As [`push`](Self::push), but returns the full batches unhashed, so that several threads can hash them.
    ///
    /// [Append](Self::append) all batches in the order in which they were cut, before the next `push` or
    /// [`finish`](Self::finish). Otherwise the result is a different file.
    #[must_use]
    pub fn cut(&mut self, piece: impl Into<Bytes>) -> Vec<ChunkBatch> {
        let mut piece = piece.into();
        iter::from_fn(|| self.next_batch(&mut piece)).collect()
    }

    /// Takes the next leaves of the file, and returns the blocks finished so far.
    pub fn append(&mut self, batch: LeafBatch) -> Vec<BlockWithCid> {
        let mut blocks = Vec::new();
        for (size, block) in batch.leaves {
            self.tree.add(&self.unixfs_options, self.unixfs_options.name(batch.codec, block), size as u64, &mut blocks);
        }
        if self.metadata.is_empty() {
            self.tree.finish_full_nodes(&self.unixfs_options, &mut blocks);
        }
        blocks
    }

    /// Finishes the file, and returns its remaining blocks and root. An empty file is a single block.
    #[must_use]
    pub fn finish(mut self) -> BuiltFile {
        let mut blocks = Vec::new();
        let rest = self.cutter.rest();
        let needs_leaf =
            self.unixfs_options.layout == DagLayout::Balanced && self.tree.is_empty() && self.batch.is_empty();
        if !rest.is_empty() || needs_leaf {
            self.batch.push(rest);
        }
        let ChildLink { cid, file_size, total_size } = if self.may_be_root_with_metadata() {
            let chunk = self.batch.pop().unwrap_or_default();
            let file_size = chunk.len() as u64;
            let named = self.unixfs_options.name_node(wrapped_leaf(chunk, DagLayout::Balanced, self.metadata));
            ChildLink::leaf(named, file_size, &mut blocks)
        } else {
            let last = self.take_batch().hash();
            blocks = self.append(last);
            self.tree.finish(&self.unixfs_options, self.metadata, &mut blocks)
        };
        BuiltFile { blocks, cid, file_size, total_size }
    }

    /// Whether the file has only one chunk so far, so that its leaf may become the root and have to store the metadata.
    fn may_be_root_with_metadata(&self) -> bool {
        let is_alone = self.batch.len() == 1 && self.tree.is_empty();
        is_alone && self.unixfs_options.layout == DagLayout::Balanced && !self.metadata.is_empty()
    }

    fn next_batch(&mut self, piece: &mut Bytes) -> Option<ChunkBatch> {
        loop {
            self.batch.push(self.cutter.next(piece)?);
            if self.batch.len() >= self.chunks_per_batch && !self.may_be_root_with_metadata() {
                return Some(self.take_batch());
            }
        }
    }

    fn take_batch(&mut self) -> ChunkBatch {
        ChunkBatch { unixfs_options: self.unixfs_options, chunks: mem::take(&mut self.batch) }
    }
}

impl ChunkBatch {
    /// The total length of the chunks.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum()
    }

    /// Encodes the chunks as leaves, and hashes them together.
    #[must_use]
    pub fn hash(self) -> LeafBatch {
        let Self { unixfs_options, chunks } = self;
        let sizes: Vec<usize> = chunks.iter().map(Bytes::len).collect();
        let wrap = |chunk| wrapped_leaf(chunk, unixfs_options.layout, Metadata::NONE).into();
        let (codec, bodies) = match unixfs_options.profile.leaves {
            LeafFormat::Raw => (Codec::RAW, chunks),
            LeafFormat::DagPb => (Codec::DAG_PB, chunks.into_iter().map(wrap).collect()),
        };
        LeafBatch { codec, leaves: sizes.into_iter().zip(Block::hash_many(unixfs_options.hash, bodies)).collect() }
    }
}

impl BuiltFile {
    /// The entry for this file in its parent directory.
    #[must_use]
    pub fn into_entry(self, name: impl Into<Bytes>) -> Entry {
        Entry { name: name.into(), cid: self.cid, total_size: self.total_size }
    }
}

/// Encodes a chunk as a dag-pb leaf, as Kubo does: its kind is `Raw` in the trickle layout and `File` otherwise, and an
/// empty chunk has no data field.
fn wrapped_leaf(chunk: Bytes, layout: DagLayout, metadata: Metadata) -> Vec<u8> {
    let kind = match layout {
        DagLayout::Balanced => UnixFsKind::File,
        DagLayout::Trickle => UnixFsKind::Raw,
    };
    let file_size = Some(chunk.len() as u64);
    let data = Some(chunk).filter(|chunk| !chunk.is_empty());
    metadata.onto(UnixFs { data, file_size, ..UnixFs::new(kind) }).encode_as_leaf()
}
