//! Reads the bytes of a file, and requests blocks as they are needed.

use std::ops::Range;

use blockraft_blocks::{Block, Cid, Codec};
use bytes::Bytes;
use thiserror::Error;

use crate::dag::node::{ReadNodeError, UnixFsNode};
use crate::dag::step::{Step, WantedBlock};
use crate::dag::unixfs::UnixFsKind;

/// Reads a range of a file. The caller fetches blocks, the reader checks and orders their bytes.
///
/// Blocks outside of the range are never needed. Every node must contain as many file bytes as its parent declares, so
/// a reader never returns bytes from the wrong offset.
///
/// ```
/// use blockraft_files::dag::file::{FileBuilder, FileReader};
/// use blockraft_files::dag::profile::UnixFsProfile;
/// use blockraft_files::dag::step::Step;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut builder = FileBuilder::new(UnixFsProfile { chunk_bytes: 4, ..UnixFsProfile::default() });
/// let mut blocks = builder.push("hello world");
/// let file = builder.finish();
/// blocks.extend(file.blocks);
///
/// let mut reader = FileReader::new(file.cid, 3..9);
/// let mut read = Vec::new();
/// loop {
///     match reader.step()? {
///         Step::Need(cids) => {
///             let found = blocks.iter().find(|named| named.cid == cids[0]).ok_or("not found")?;
///             reader.give(&found.block);
///         }
///         Step::Ready(Some(bytes)) => read.extend_from_slice(&bytes),
///         Step::Ready(None) => break,
///     }
/// }
/// assert_eq!(read, b"lo wor");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct FileReader {
    range: Range<u64>,
    /// The file's length in bytes; `None` until the root has been read.
    file_size: Option<u64>,
    /// The unread DAG nodes that overlap the requested range, with the next one on top.
    stack: Vec<FilePart>,
    blocks_ahead: usize,
    /// The total size in bytes of the blocks that the caller has supplied for nodes on `stack`.
    given_bytes: usize,
}

/// A DAG node of the file, with its offset in the file.
#[derive(Clone, Debug)]
struct FilePart {
    node: WantedBlock,
    /// Offset of the node's first byte in the file.
    start: u64,
    /// The number of file bytes that the parent declares for this node; `None` for the root.
    size: Option<u64>,
    depth: usize,
}

/// Why a DAG can't be read as a file: it isn't one, or it declares wrong sizes.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReadFileError {
    /// Neither a raw block nor a UnixFS node.
    #[error(transparent)]
    Node(#[from] ReadNodeError),
    /// The node is a directory, a symlink or another kind that isn't a file.
    #[error("{cid} is not a file: {kind:?}")]
    Kind {
        /// The block.
        cid: Cid,
        /// The node's actual kind.
        kind: UnixFsKind,
    },
    /// A declared size contradicts the actual bytes, or another declared size.
    #[error("{cid} doesn't have the size that the DAG declares")]
    Size {
        /// The block.
        cid: Cid,
    },
    /// A node doesn't have exactly one entry in `blocksizes` for each link.
    #[error("{cid} has {links} links but {sizes} entries in blocksizes, and a UnixFS file needs one for each link")]
    BlockSizes {
        /// The block.
        cid: Cid,
        /// The number of links.
        links: usize,
        /// The number of entries in `blocksizes`.
        sizes: usize,
    },
    /// A link to a part of the file has a name, which the specification forbids.
    #[error("{cid} has named links, which a UnixFS file must not have")]
    Name {
        /// The block.
        cid: Cid,
    },
    /// The DAG is deeper than [`DEPTH_MAX`], or more than [`LINKS_MAX`] links are pending at once.
    #[error("{cid} exceeds the limits of a file's DAG: {DEPTH_MAX} levels, {LINKS_MAX} pending links")]
    TooLarge {
        /// The block.
        cid: Cid,
    },
}

impl FileReader {
    /// Reads `range` of the file below `root`, up to the end of the file at most. `0..u64::MAX` reads all.
    #[must_use]
    pub fn new(root: Cid, range: Range<u64>) -> Self {
        let root = FilePart { node: WantedBlock::new(root), start: 0, size: None, depth: 0 };
        Self { range, file_size: None, stack: vec![root], blocks_ahead: 1, given_bytes: 0 }
    }

    /// Requests up to `blocks` blocks at a time. That many may be buffered per level of the tree.
    #[must_use]
    pub fn with_blocks_ahead(mut self, blocks: usize) -> Self {
        self.blocks_ahead = blocks.max(1);
        self
    }

    /// The file's length in bytes; `None` until the root has been read.
    #[must_use]
    pub const fn file_size(&self) -> Option<u64> {
        self.file_size
    }

    /// Supplies a block. Blocks that were not requested by the last [`step`](Self::step) are ignored.
    pub fn give(&mut self, block: &Block) {
        let next = self.stack.iter_mut().rev().take(self.blocks_ahead);
        for part in next.filter(|part| part.node.bytes().is_none()) {
            part.node.give(block);
            self.given_bytes += part.node.bytes().map_or(0, Bytes::len);
        }
    }

    /// The bytes of memory that the reader uses for unread links, and for blocks that arrived before they are needed.
    #[must_use]
    pub(crate) const fn held_bytes(&self) -> usize {
        self.given_bytes + self.stack.len() * size_of::<FilePart>()
    }

    /// Returns the number of file bytes that the parent declares for `cid`, one of the blocks last requested. `None`
    /// for the root.
    #[must_use]
    pub(crate) fn declared_size(&self, cid: &Cid) -> Option<u64> {
        self.stack.iter().rev().take(self.blocks_ahead).find(|part| part.node.cid() == cid)?.size
    }

    /// The next bytes, a request for blocks, or `None` after the last byte.
    ///
    /// # Errors
    ///
    /// [`ReadFileError`] at the first bad node. The bytes returned before are correct.
    pub fn step(&mut self) -> Result<Step<Option<Bytes>>, ReadFileError> {
        while let Some(part) = self.stack.last() {
            let Some(bytes) = part.node.bytes().cloned() else { return Ok(Step::Need(self.missing())) };
            let Some(part) = self.stack.pop() else { break };
            if part.node.cid().multihash().is_some() {
                self.given_bytes -= bytes.len();
            }
            let bytes = match part.node.cid().codec() {
                Codec::RAW => {
                    self.check_size(&part, bytes.len() as u64)?;
                    bytes
                }
                _ => self.open(&part, &bytes)?,
            };
            let bytes = self.within_range(part.start, bytes);
            if !bytes.is_empty() {
                return Ok(Step::Ready(Some(bytes)));
            }
        }
        Ok(Step::Ready(None))
    }

    /// Returns the blocks that will be needed after those last requested, in reading order, as far as their CIDs are
    /// known yet.
    pub fn upcoming(&self) -> impl Iterator<Item = &Cid> {
        let later = self.stack.iter().rev().skip(self.blocks_ahead);
        later.filter(|part| part.node.bytes().is_none()).map(|part| part.node.cid())
    }

    fn missing(&self) -> Vec<Cid> {
        let next = self.stack.iter().rev().take(self.blocks_ahead);
        let mut cids: Vec<Cid> = Vec::new();
        for part in next.filter(|part| part.node.bytes().is_none()) {
            if !cids.contains(part.node.cid()) {
                cids.push(part.node.cid().clone());
            }
        }
        cids
    }

    /// Decodes and validates a node, pushes its children onto the stack, and returns the file data stored in the node
    /// itself, which precedes the children's data.
    fn open(&mut self, part: &FilePart, bytes: &Bytes) -> Result<Bytes, ReadFileError> {
        let cid = || part.node.cid().clone();
        let lie = || ReadFileError::Size { cid: cid() };
        let UnixFsNode { links, message } = UnixFsNode::read(part.node.cid(), bytes)?;
        match message.kind {
            UnixFsKind::File | UnixFsKind::Raw => {}
            kind @ (UnixFsKind::Directory | UnixFsKind::Metadata | UnixFsKind::Symlink | UnixFsKind::HamtShard) => {
                return Err(ReadFileError::Kind { cid: cid(), kind });
            }
        }
        let data = message.data.unwrap_or_default();
        if message.block_sizes.len() != links.len() {
            return Err(ReadFileError::BlockSizes { cid: cid(), links: links.len(), sizes: message.block_sizes.len() });
        }
        let mut sizes = message.block_sizes.iter();
        let size = sizes.try_fold(data.len() as u64, |sum, size| sum.checked_add(*size)).ok_or_else(lie)?;
        if message.file_size.unwrap_or(0) != size {
            return Err(lie());
        }
        // The UnixFS specification forbids named links in a file's DAG.
        if links.iter().any(|link| link.name.as_ref().is_some_and(|name| !name.is_empty())) {
            return Err(ReadFileError::Name { cid: cid() });
        }
        self.check_size(part, size)?;

        let mut start = part.start + data.len() as u64;
        let below = self.stack.len();
        for (link, size) in links.into_iter().zip(message.block_sizes) {
            let end = start.checked_add(size).ok_or_else(lie)?;
            // Skip children outside the requested range. Skip empty children too: a small malicious DAG of empty nodes
            // can have 2^60 paths to visit.
            if start.max(self.range.start) < end.min(self.range.end) {
                let depth = part.depth + 1;
                self.stack.push(FilePart { node: WantedBlock::new(link.cid), start, size: Some(size), depth });
            }
            start = end;
        }
        if self.stack.len() > LINKS_MAX || (part.depth >= DEPTH_MAX && self.stack.len() > below) {
            return Err(ReadFileError::TooLarge { cid: cid() });
        }
        if let Some(children) = self.stack.get_mut(below..) {
            children.reverse();
        }
        Ok(data)
    }

    fn check_size(&mut self, part: &FilePart, found: u64) -> Result<(), ReadFileError> {
        if part.depth == 0 {
            self.file_size = Some(found);
        }
        match part.size {
            Some(said) if said != found => Err(ReadFileError::Size { cid: part.node.cid().clone() }),
            Some(_) | None => Ok(()),
        }
    }

    /// The part of `bytes` inside of the range, where the first byte has the offset `start` in the file.
    fn within_range(&self, start: u64, mut bytes: Bytes) -> Bytes {
        let length = bytes.len() as u64;
        let from = self.range.start.saturating_sub(start).min(length);
        let to = self.range.end.saturating_sub(start).min(length);
        if from >= to {
            return Bytes::new();
        }
        bytes.truncate(to as usize);
        bytes.split_off(from as usize)
    }
}

/// The maximum number of levels below the root of a file. Kubo's layout needs 4 for a terabyte.
pub const DEPTH_MAX: usize = 64;

/// The maximum number of links in a reader's memory.
pub const LINKS_MAX: usize = 1 << 17;
