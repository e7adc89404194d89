//! The status of an MFS entry (kind, sizes and metadata), read from its root block.

use blockraft_blocks::{Cid, CidTarget, Codec};
use bytes::Bytes;

use crate::access::BlockAccess;
use crate::dag::dag_pb::PbNode;
use crate::dag::metadata::Metadata;
use crate::dag::node::UnixFsNode;
use crate::dag::profile::BlockWithCid;
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::fetch::fetch;
use crate::mfs::cid_format::CidFormat;
use crate::mfs::error::MfsError;
use crate::tree::EntryKind;

/// The status of a file, directory or symlink.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MfsStat {
    /// The root CID of the file, directory or symlink.
    pub cid: Cid,
    /// Whether the entry is a file, a directory or a symlink.
    pub kind: EntryKind,
    /// The length in bytes of a file or of a symlink's target; 0 for a directory.
    pub size: u64,
    /// The size in bytes of the root block, plus the sizes that its links declare for the blocks below it.
    pub total_size: u64,
    /// The number of the root's links.
    pub links: usize,
    /// The stored mode and time.
    pub metadata: Metadata,
}

impl MfsStat {
    /// Reads the status of the entry whose root block is `cid`.
    ///
    /// # Errors
    ///
    /// [`MfsError`] if the block is absent, or neither raw nor UnixFS.
    pub async fn read<A: BlockAccess + ?Sized>(access: &A, cid: &Cid) -> Result<Self, MfsError> {
        let (node, bytes) = read_node(access, cid).await?;
        Ok(Self::of(cid.clone(), &node, bytes))
    }

    /// Computes the status of a decoded node. `bytes` is the length of the node's block.
    pub(super) fn of(cid: Cid, UnixFsNode { links, message }: &UnixFsNode, bytes: usize) -> Self {
        let (kind, size) = match message.kind {
            UnixFsKind::Directory | UnixFsKind::HamtShard => (EntryKind::Directory, 0),
            UnixFsKind::Symlink => (EntryKind::Link, message.data.as_ref().map_or(0, Bytes::len) as u64),
            UnixFsKind::File | UnixFsKind::Raw | UnixFsKind::Metadata => {
                (EntryKind::File, message.file_size.unwrap_or(0))
            }
        };
        let total_size = links.iter().fold(bytes as u64, |sum, link| sum.saturating_add(link.size.unwrap_or(0)));
        Self { cid, kind, size, total_size, links: links.len(), metadata: Metadata::of(message) }
    }
}

/// The node of `cid`, and the length of its block. A raw block reads as a file without links.
pub(super) async fn read_node<A: BlockAccess + ?Sized>(access: &A, cid: &Cid) -> Result<(UnixFsNode, usize), MfsError> {
    let bytes = match cid.target() {
        CidTarget::Inline(bytes) => bytes.clone(),
        CidTarget::Stored(_) => {
            fetch(access, std::slice::from_ref(cid)).await?.pop().map(|block| block.into_bytes()).unwrap_or_default()
        }
    };
    let length = bytes.len();
    let node = if cid.codec() == Codec::RAW { leaf(UnixFsKind::File, bytes) } else { UnixFsNode::read(cid, &bytes)? };
    Ok((node, length))
}

/// Creates a leaf node that contains `bytes` as its file data.
pub(super) fn leaf(kind: UnixFsKind, bytes: Bytes) -> UnixFsNode {
    let file_size = Some(bytes.len() as u64);
    let data = Some(bytes).filter(|bytes| !bytes.is_empty());
    UnixFsNode { links: Vec::new(), message: UnixFs { data, file_size, ..UnixFs::new(kind) } }
}

/// Encodes `node` as a block of `codec`, and returns its status and the block. A raw block contains only the node's
/// file data.
pub(super) fn encode(node: &UnixFsNode, codec: Codec, cid_format: CidFormat) -> (MfsStat, BlockWithCid) {
    let bytes = match codec {
        Codec::RAW => node.message.data.clone().unwrap_or_default(),
        _ => PbNode { links: node.links.clone(), data: Some(node.message.encode().into()) }.encode().into(),
    };
    let named = cid_format.name(codec, bytes);
    (MfsStat::of(named.cid.clone(), node, named.block.bytes().len()), named)
}
