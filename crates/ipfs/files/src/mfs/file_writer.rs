//! Writes bytes into an existing file, at any offset. Only the blocks that hold the range are rebuilt, with their
//! ancestors.
//!
//! Overwritten leaves keep their boundaries, and further bytes extend the trickle layout. Kubo does the same, so the
//! CIDs are Kubo's for writes of up to 2 MiB. For larger writes, Kubo's leaf boundaries depend on how the upload is
//! split into packets.

use std::collections::BTreeMap;
use std::io;

use blockraft_blocks::{Cid, Codec};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::io::AsyncRead;
use tokio::task::coop::consume_budget;

use crate::access::BlockAccess;
use crate::dag::dag_pb::PbLink;
use crate::dag::file::{DEPTH_MAX, ReadFileError};
use crate::dag::node::UnixFsNode;
use crate::dag::unixfs::UnixFsKind;
use crate::mfs::change::WriteOptions;
use crate::mfs::cid_format::CidFormat;
use crate::mfs::error::MfsError;
use crate::mfs::stat::{MfsStat, encode, leaf, read_node};
use crate::offload::{SHORT_BYTES_MAX, offload_if};
use crate::upload_reader::UploadReader;
use crate::writing::{BlockSink, write};

/// Writes the bytes from `pieces` into `file`, and stores the new blocks. Returns the new version of the file and the
/// number of bytes written.
pub(super) async fn write_file<'a>(
    access: &dyn BlockAccess,
    file: &Cid,
    options: WriteOptions,
    pieces: impl FnOnce(BlockSink) -> BoxStream<'a, io::Result<Bytes>> + Send,
) -> Result<(MfsStat, u64), MfsError> {
    let cid_format = CidFormat::of(file);
    let raw_leaves = options.raw_leaves.unwrap_or(cid_format != CidFormat::V0);
    let produce = |sink: BlockSink| async move {
        let pieces = pieces(sink.clone()).fuse().boxed();
        let input = WriteInput { pieces, at_hand: Bytes::new(), taken: 0, zeros: 0, zeros_per_leaf: 0 };
        let raw_zeros = raw_leaves;
        let overwritten = BTreeMap::new();
        let mut writer =
            MfsFileWriter { access, sink, input, cid_format, raw_leaves, raw_zeros, zero_leaf: None, overwritten };
        let root = writer.run(file, options).await?;
        Ok((root, writer.input.taken))
    };
    write(access, &|_| {}, produce).await?.0
}

/// Reads `input` as a stream of pieces, reserving memory for them from the sink's memory budget.
pub(super) fn read_pieces<'a>(
    input: impl AsyncRead + Unpin + Send + 'a,
    sink: &BlockSink,
) -> BoxStream<'a, io::Result<Bytes>> {
    let pieces = stream::try_unfold(UploadReader::new(input, sink, LEAF_BYTES), |mut reader| async move {
        // The writer has already sent every full leaf read so far to the sink, so release the reservation for those
        // bytes.
        drop(reader.take(reader.pending_bytes() / LEAF_BYTES * LEAF_BYTES));
        let piece = reader.next_piece().await?;
        Ok::<_, io::Error>((!piece.is_empty()).then_some((piece, reader)))
    });
    pieces.boxed()
}

struct MfsFileWriter<'a> {
    access: &'a dyn BlockAccess,
    sink: BlockSink,
    input: WriteInput<'a>,
    /// The CID format of new blocks.
    cid_format: CidFormat,
    raw_leaves: bool,
    /// Whether raw blocks are used for the zero-filled leaves between the old end of the file and the write offset.
    raw_zeros: bool,
    /// The most recent zero-filled leaf, which is reused for further zero leaves of the same size.
    zero_leaf: Option<MfsStat>,
    /// For each depth in the file's DAG, the node that this write changed last, with its new CID. Appending reads these
    /// nodes from here, because the sink may not have stored them yet.
    overwritten: BTreeMap<usize, (Cid, UnixFsNode)>,
}

/// A node of the file while it is changed.
struct EditedNode {
    node: UnixFsNode,
    codec: Codec,
    cid_format: CidFormat,
}

/// The bytes to write, preceded by the zeros that fill any gap between the end of the file and the write offset.
struct WriteInput<'a> {
    pieces: BoxStream<'a, io::Result<Bytes>>,
    at_hand: Bytes,
    taken: u64,
    zeros: u64,
    zeros_per_leaf: u64,
}

impl MfsFileWriter<'_> {
    async fn run(&mut self, file: &Cid, options: WriteOptions) -> Result<MfsStat, MfsError> {
        let mut root = self.open(file, None, 0).await?;
        let is_emptied = options.truncate && root.size() > 0;
        if is_emptied {
            self.empty(&mut root, 0).await?;
        }
        self.input.zeros = options.offset.saturating_sub(root.size());
        if self.input.zeros > HOLE_BYTES_MAX {
            return Err(MfsError::Hole { bytes_max: HOLE_BYTES_MAX });
        }
        self.input.zeros_per_leaf = if self.input.zeros <= SMALL_HOLE_BYTES_MAX { 4096 } else { LEAF_BYTES as u64 };
        if is_emptied || self.input.has_more().await? {
            root.node.message.modified = root.node.message.modified.map(|stored| options.now.unwrap_or(stored));
        }
        if options.offset < root.size() {
            self.overwrite(&mut root, options.offset, 0).await?;
        }
        if root.codec == Codec::RAW && self.input.has_more().await? {
            // Match Kubo: when a file that is one raw block is extended, the first new data gets raw leaves too. That
            // is the zero-filled gap if there is one, and otherwise the written bytes.
            self.raw_leaves |= self.input.zeros == 0;
            self.raw_zeros = true;
            let first = self.close(std::mem::replace(&mut root, self.branch())).await;
            root.push(first);
        }
        self.append(&mut root, usize::MAX, 0).await?;
        let message = &root.node.message;
        let is_bare = message.mode.is_none() && message.modified.is_none() && root.own_bytes() == 0;
        match root.node.links.as_slice() {
            // If the root has no metadata and only wraps a single raw leaf, use that leaf as the file's root.
            [only] if is_bare && self.raw_leaves && only.cid.codec() == Codec::RAW => {
                let node = leaf(UnixFsKind::File, Bytes::new());
                let bytes = usize::try_from(root.size()).unwrap_or(0);
                Ok(MfsStat { size: root.size(), ..MfsStat::of(only.cid.clone(), &node, bytes) })
            }
            _ => Ok(self.close(root).await),
        }
    }

    /// Truncates a node to zero bytes. Like Kubo, keeps an emptied first leaf and any empty leaves before it, because
    /// they affect the CID.
    fn empty<'s>(&'s mut self, open: &'s mut EditedNode, depth: usize) -> BoxFuture<'s, Result<(), MfsError>> {
        async move {
            let message = &mut open.node.message;
            message.file_size = Some(0);
            if open.node.links.is_empty() {
                message.data = Some(Bytes::new());
                open.cid_format = if open.codec == Codec::RAW { open.cid_format } else { CidFormat::V0 };
                return Ok(());
            }
            message.data = message.data.take().map(|_| Bytes::new());
            let kept = message.block_sizes.iter().take_while(|size| **size == 0).count();
            let first =
                open.node.links.get(kept).zip(message.block_sizes.get(kept)).filter(|_| kept < EMPTY_LEAVES_MAX);
            let first = first.map(|(link, size)| (link.cid.clone(), *size));
            let kept = if first.is_some() { kept } else { 0 };
            open.node.links.truncate(kept);
            message.block_sizes.truncate(kept);
            if let Some((cid, size)) = first {
                let mut child = self.open(&cid, Some(size), depth + 1).await?;
                self.empty(&mut child, depth + 1).await?;
                let child = self.close(child).await;
                open.push(child);
            }
            Ok(())
        }
        .boxed()
    }

    /// Overwrites a node's file bytes from `offset` on, until the input runs out or the end of the node is reached.
    fn overwrite<'s>(
        &'s mut self,
        open: &'s mut EditedNode,
        offset: u64,
        depth: usize,
    ) -> BoxFuture<'s, Result<(), MfsError>> {
        async move {
            let mut start = open.own_bytes();
            if let Some(data) = open.node.message.data.as_mut().filter(|_| offset < start) {
                let mut tail = data.clone();
                let head = tail.split_to(offset as usize);
                let new = self.input.take(tail.len()).await?;
                *data = [head, new.clone(), tail.split_off(new.len())].concat().into();
            }
            for (link, size) in open.node.links.iter_mut().zip(&open.node.message.block_sizes) {
                if *size > 0 && offset < start + size {
                    if !self.input.has_more().await? {
                        break;
                    }
                    let mut child = self.open(&link.cid, Some(*size), depth + 1).await?;
                    self.overwrite(&mut child, offset.saturating_sub(start), depth + 1).await?;
                    let node = child.node.clone();
                    let child = self.close(child).await;
                    self.overwritten.insert(depth + 1, (child.cid.clone(), node));
                    link.size = Some(child.total_size);
                    link.cid = child.cid;
                }
                start += size;
            }
            Ok(())
        }
        .boxed()
    }

    /// Fills a node of the trickle layout: first leaves, then groups of subtrees, each group one level higher than the last.
    fn append<'s>(
        &'s mut self,
        open: &'s mut EditedNode,
        height: usize,
        depth: usize,
    ) -> BoxFuture<'s, Result<(), MfsError>> {
        async move {
            if let Some(height) = open.node.links.len().checked_sub(1).and_then(height_at)
                && let Some((link, size)) = open.node.links.last().zip(open.node.message.block_sizes.last())
                && self.input.has_more().await?
            {
                let mut last = self.open(&link.cid, Some(*size), depth + 1).await?;
                // Extend the last child only if it is a subtree. A file that wasn't built with the trickle layout may
                // have a leaf at this position.
                if !last.node.links.is_empty() {
                    self.append(&mut last, height, depth + 1).await?;
                    open.pop();
                    let last = self.close(last).await;
                    open.push(last);
                }
            }
            while self.input.has_more().await? {
                let child = match height_at(open.node.links.len()) {
                    None => self.next_leaf().await?,
                    Some(below) if below < height => {
                        let mut child = self.branch();
                        self.append(&mut child, below, depth + 1).await?;
                        self.close(child).await
                    }
                    Some(_) => break,
                };
                open.push(child);
            }
            Ok(())
        }
        .boxed()
    }

    async fn next_leaf(&mut self) -> Result<MfsStat, MfsError> {
        let zeros = self.input.zeros.min(self.input.zeros_per_leaf);
        self.input.zeros -= zeros;
        if let Some(same) = self.zero_leaf.clone().filter(|leaf| leaf.size == zeros) {
            consume_budget().await;
            return Ok(same);
        }
        let bytes = if zeros == 0 { self.input.take(LEAF_BYTES).await? } else { vec![0; zeros as usize].into() };
        let is_raw = if zeros == 0 { self.raw_leaves } else { self.raw_zeros };
        let codec = if is_raw { Codec::RAW } else { Codec::DAG_PB };
        let made =
            self.close(EditedNode { node: leaf(UnixFsKind::Raw, bytes), codec, cid_format: self.cid_format }).await;
        if zeros > 0 {
            self.zero_leaf = Some(made.clone());
        }
        Ok(made)
    }

    fn branch(&self) -> EditedNode {
        EditedNode { node: leaf(UnixFsKind::File, Bytes::new()), codec: Codec::DAG_PB, cid_format: self.cid_format }
    }

    /// Reads and validates a file node. `said` is the size that its parent declares, which the node's own sizes must
    /// add up to.
    async fn open(&mut self, cid: &Cid, said: Option<u64>, depth: usize) -> Result<EditedNode, MfsError> {
        if depth > DEPTH_MAX {
            return Err(ReadFileError::TooLarge { cid: cid.clone() }.into());
        }
        let node = match self.overwritten.get(&depth) {
            Some((new, node)) if new == cid => node.clone(),
            _ => read_node(self.access, cid).await?.0,
        };
        let open = EditedNode { node, codec: cid.codec(), cid_format: CidFormat::of(cid) };
        let UnixFsNode { links, message } = &open.node;
        if !matches!(message.kind, UnixFsKind::File | UnixFsKind::Raw) {
            return Err(ReadFileError::Kind { cid: cid.clone(), kind: message.kind }.into());
        }
        if links.iter().any(|link| link.name.as_ref().is_some_and(|name| !name.is_empty())) {
            return Err(ReadFileError::Name { cid: cid.clone() }.into());
        }
        if links.len() != message.block_sizes.len() {
            let sizes = message.block_sizes.len();
            return Err(ReadFileError::BlockSizes { cid: cid.clone(), links: links.len(), sizes }.into());
        }
        let sum = message.block_sizes.iter().try_fold(open.own_bytes(), |sum, size| sum.checked_add(*size));
        let is_consistent = sum == Some(open.size());
        // Reject a node whose sizes disagree with each other or with its parent. Reject sizes above `i64::MAX` too, so
        // that adding the written bytes can't overflow a `u64`.
        if !is_consistent || said.is_some_and(|said| said != open.size()) || i64::try_from(open.size()).is_err() {
            return Err(ReadFileError::Size { cid: cid.clone() }.into());
        }
        Ok(open)
    }

    /// Encodes an edited node, sends its block to the sink, and returns its CID and sizes.
    async fn close(&mut self, open: EditedNode) -> MfsStat {
        let is_long = open.own_bytes() > SHORT_BYTES_MAX as u64;
        let (stat, named) = offload_if(is_long, move || encode(&open.node, open.codec, open.cid_format)).await;
        self.sink.put(named.block).await;
        stat
    }
}

impl EditedNode {
    fn size(&self) -> u64 {
        self.node.message.file_size.unwrap_or(0)
    }

    /// The number of file bytes stored in the node itself, which precede those of its children.
    fn own_bytes(&self) -> u64 {
        self.node.message.data.as_ref().map_or(0, Bytes::len) as u64
    }

    fn push(&mut self, child: MfsStat) {
        self.node.message.file_size = Some(self.size() + child.size);
        self.node.message.block_sizes.push(child.size);
        self.node.links.push(PbLink { name: Some(Bytes::new()), cid: child.cid, size: Some(child.total_size) });
    }

    fn pop(&mut self) {
        self.node.links.pop();
        self.node.message.file_size = Some(self.size() - self.node.message.block_sizes.pop().unwrap_or(0));
    }
}

impl WriteInput<'_> {
    async fn has_more(&mut self) -> Result<bool, MfsError> {
        while self.zeros == 0 && self.at_hand.is_empty() {
            let Some(piece) = self.pieces.try_next().await.map_err(MfsError::Input)? else { return Ok(false) };
            self.at_hand = piece;
        }
        Ok(true)
    }

    /// Consumes up to `most` bytes of input, fewer only at its end. Returns nothing while zeros for the gap remain to
    /// be written.
    async fn take(&mut self, most: usize) -> Result<Bytes, MfsError> {
        let mut bytes = BytesMut::new();
        while self.zeros == 0 && bytes.len() < most && self.has_more().await? {
            bytes.extend_from_slice(&self.at_hand.split_to(self.at_hand.len().min(most - bytes.len())));
        }
        self.taken += bytes.len() as u64;
        Ok(bytes.freeze())
    }
}

/// The maximum height of a node's child number `index` in the trickle layout; `None` if that child must be a leaf.
fn height_at(index: usize) -> Option<usize> {
    Some(index.checked_sub(LEAVES_PER_NODE)? / SUBTREES_PER_HEIGHT + 1)
}

const LEAF_BYTES: usize = 256 << 10;
const LEAVES_PER_NODE: usize = 174;
const SUBTREES_PER_HEIGHT: usize = 4;

/// The maximum number of empty leaves that repeated truncation may leave in a node. Beyond it they are all dropped,
/// whereas Kubo's root grows without limit.
const EMPTY_LEAVES_MAX: usize = 64;

/// The largest gap in bytes that is filled with 4 KiB zero leaves, as in Kubo. Larger gaps use full-size leaves.
const SMALL_HOLE_BYTES_MAX: u64 = 2 << 20;

const HOLE_BYTES_MAX: u64 = 64 << 30;
