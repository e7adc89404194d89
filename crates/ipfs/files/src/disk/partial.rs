//! Compares a file on disk with its DAG, while fetching few of the leaves.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Cid, Codec};
use futures::StreamExt;

use crate::access::BlockAccess;
use crate::cat::{CatError, cat};
use crate::dag::dag_pb::PbNode;
use crate::dag::file::{DEPTH_MAX, LINKS_MAX};
use crate::dag::node::UnixFsNode;
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::offload::{SHORT_BYTES_MAX, offload_if};

/// Whether a file on disk equals the file in a DAG, is a prefix of it, or differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileComparison {
    Whole,
    Beginning,
    Other,
}

/// An existing regular file at the restore target, which may be a partial download.
pub(super) struct PartialFile {
    pub(super) file: Arc<File>,
    pub(super) length: u64,
}

impl PartialFile {
    /// Compares the file with the DAG. The outer error is a disk error.
    pub(super) async fn compare(
        &self,
        access: &dyn BlockAccess,
        root: &Cid,
    ) -> io::Result<Result<FileComparison, CatError>> {
        let (mut offset, is_over) = self.hashed_bytes(access, root).await?;
        // Read one byte past the local file's length, to detect whether the DAG's file is longer.
        let mut pieces = cat(access, root.clone(), offset..self.length.saturating_add(1)).boxed();
        while !is_over && let Some(piece) = pieces.next().await {
            let piece = match piece {
                Ok(piece) => piece,
                Err(error) => return Ok(Err(error)),
            };
            let length = piece.len() as u64;
            let left = self.length - offset;
            if !self.check(offset, length.min(left), move |bytes| piece.starts_with(&bytes)).await? {
                return Ok(Ok(FileComparison::Other));
            }
            if left < length {
                return Ok(Ok(FileComparison::Beginning));
            }
            offset += length;
        }
        Ok(Ok(if offset == self.length { FileComparison::Whole } else { FileComparison::Other }))
    }

    /// Returns the length of the local file's prefix that matches the DAG's leaf hashes, and whether that prefix covers
    /// the whole DAG. Stops at any block that is absent or can't be checked this way.
    async fn hashed_bytes(&self, access: &dyn BlockAccess, root: &Cid) -> io::Result<(u64, bool)> {
        let mut offset = 0;
        let mut parts = vec![(root.clone(), self.length, 0)];
        while let Some((cid, size, depth)) = parts.pop() {
            let may_be_leaf = size <= (self.length - offset).min(BLOCK_BYTES_MAX.into());
            let leaf = cid.clone();
            if may_be_leaf && self.check(offset, size, move |bytes| is_leaf(&leaf, bytes)).await? {
                offset += size;
                continue;
            }
            let below = children(access, &cid, (depth > 0).then_some(size)).await;
            let Some(below) = below.filter(|_| depth < DEPTH_MAX && parts.len() < LINKS_MAX) else {
                return Ok((offset, false));
            };
            parts.extend(below.into_iter().rev().map(|(cid, size)| (cid, size, depth + 1)));
        }
        Ok((offset, true))
    }

    async fn check(&self, at: u64, size: u64, test: impl FnOnce(Vec<u8>) -> bool + Send + 'static) -> io::Result<bool> {
        let file = Arc::clone(&self.file);
        let mut bytes = vec![0; size as usize];
        let is_long = bytes.len() > SHORT_BYTES_MAX;
        offload_if(is_long, move || file.read_exact_at(&mut bytes, at).map(|()| test(bytes))).await
    }
}

/// Whether `cid` is the CID of a leaf with these bytes, either as a raw block or wrapped in dag-pb as Kubo does.
fn is_leaf(cid: &Cid, bytes: Vec<u8>) -> bool {
    let Some(name) = cid.multihash() else { return false };
    if cid.codec() != Codec::DAG_PB {
        return cid.codec() == Codec::RAW && name.names(&bytes);
    }
    let file_size = Some(bytes.len() as u64);
    let data = Some(bytes::Bytes::from(bytes));
    [UnixFsKind::File, UnixFsKind::Raw].into_iter().any(|kind| {
        let message = UnixFs { data: data.clone(), file_size, ..UnixFs::new(kind) };
        name.names(&PbNode { links: Vec::new(), data: Some(message.encode().into()) }.encode())
    })
}

/// Returns the CIDs and sizes of an inner file node's non-empty children; `None` if the node is unreadable, has data of
/// its own, or has inconsistent sizes.
async fn children(access: &dyn BlockAccess, cid: &Cid, size: Option<u64>) -> Option<Vec<(Cid, u64)>> {
    let name = cid.multihash().filter(|_| cid.codec() == Codec::DAG_PB)?;
    let block = access.get_blocks(&[*name]).await.ok()?.pop()??;
    let UnixFsNode { links, message } = UnixFsNode::read(cid, block.bytes()).ok()?;
    let sum = message.block_sizes.iter().try_fold(0, |sum: u64, size| sum.checked_add(*size))?;
    let is_plain = message.kind == UnixFsKind::File && message.data.is_none();
    let adds_up = links.len() == message.block_sizes.len() && message.file_size == Some(sum);
    let parts = links.into_iter().map(|link| link.cid).zip(message.block_sizes).filter(|(_, size)| *size > 0);
    (is_plain && adds_up && size.is_none_or(|size| size == sum)).then(|| parts.collect())
}
