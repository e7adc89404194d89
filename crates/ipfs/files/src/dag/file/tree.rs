//! Builds the inner nodes of a file's DAG, in the balanced or trickle layout.

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::metadata::Metadata;
use crate::dag::profile::BlockWithCid;
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::dag::unixfs_options::{DagLayout, UnixFsOptions};

/// The unfinished nodes of a file's DAG, from the root to the parent of the last leaf.
///
/// If the file has metadata, a full node is finished only when another leaf arrives, because until then it may be the
/// root, which stores the metadata.
#[derive(Clone, Debug)]
pub(super) struct PartialFileTree {
    path: Vec<UnfinishedFileNode>,
}

#[derive(Clone, Debug)]
struct UnfinishedFileNode {
    /// The maximum height of the subtree rooted at this node, not counting its leaves. At 1, all children are leaves.
    height: usize,
    children: Vec<ChildLink>,
}

/// A child's CID and sizes, as recorded in its parent node.
#[derive(Clone, Debug)]
pub(super) struct ChildLink {
    pub(super) cid: Cid,
    pub(super) file_size: u64,
    pub(super) total_size: u64,
}

impl PartialFileTree {
    pub(super) const fn new() -> Self {
        Self { path: Vec::new() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.path.is_empty()
    }

    /// Adds the next leaf to the tree.
    pub(super) fn add(
        &mut self,
        unixfs_options: &UnixFsOptions,
        leaf: BlockWithCid,
        file_size: u64,
        blocks: &mut Vec<BlockWithCid>,
    ) {
        self.finish_full_nodes(unixfs_options, blocks);
        let mut node = self.path.pop().unwrap_or_else(|| UnfinishedFileNode::first(unixfs_options.layout));
        while let Some(height @ 1..) = node.next_height(unixfs_options) {
            self.path.push(node);
            node = UnfinishedFileNode::new(height);
        }
        node.children.push(ChildLink::leaf(leaf, file_size, blocks));
        self.path.push(node);
    }

    /// Finishes the nodes that can't take another leaf. They are encoded without the file's metadata, which only the
    /// final root stores.
    pub(super) fn finish_full_nodes(&mut self, unixfs_options: &UnixFsOptions, blocks: &mut Vec<BlockWithCid>) {
        while let Some(node) = self.path.pop_if(|node| node.next_height(unixfs_options).is_none()) {
            // If the full node is the root, create a new root above it.
            let mut parent = self.path.pop().unwrap_or_else(|| UnfinishedFileNode::new(node.height.saturating_add(1)));
            parent.children.push(node.finish(unixfs_options, Metadata::NONE, blocks));
            self.path.push(parent);
        }
    }

    /// Finishes all nodes, and returns the root.
    pub(super) fn finish(
        mut self,
        unixfs_options: &UnixFsOptions,
        metadata: Metadata,
        blocks: &mut Vec<BlockWithCid>,
    ) -> ChildLink {
        let mut node = self.path.pop().unwrap_or_else(|| UnfinishedFileNode::first(unixfs_options.layout));
        while let Some(mut parent) = self.path.pop() {
            parent.children.push(node.finish(unixfs_options, Metadata::NONE, blocks));
            node = parent;
        }
        match node.children.as_slice() {
            [only] if unixfs_options.layout == DagLayout::Balanced && metadata.is_empty() => only.clone(),
            _ => node.finish(unixfs_options, metadata, blocks),
        }
    }
}

impl UnfinishedFileNode {
    const fn new(height: usize) -> Self {
        Self { height, children: Vec::new() }
    }

    /// Creates the parent of the first leaf. In the trickle layout, this node remains the root.
    const fn first(layout: DagLayout) -> Self {
        match layout {
            DagLayout::Balanced => Self::new(1),
            DagLayout::Trickle => Self::new(usize::MAX),
        }
    }

    /// The height of the next child, 0 for a leaf; `None` if the node is full.
    fn next_height(&self, unixfs_options: &UnixFsOptions) -> Option<usize> {
        let beyond_links = self.children.len().checked_sub(unixfs_options.profile.links_per_node.max(2));
        match (unixfs_options.layout, beyond_links) {
            (DagLayout::Balanced, None) => Some(self.height - 1),
            (DagLayout::Balanced, Some(_)) => None,
            (DagLayout::Trickle, None) => Some(0),
            (DagLayout::Trickle, Some(trees)) => {
                Some(1 + trees / TREES_PER_HEIGHT).filter(|height| *height < self.height)
            }
        }
    }

    fn finish(self, unixfs_options: &UnixFsOptions, metadata: Metadata, blocks: &mut Vec<BlockWithCid>) -> ChildLink {
        let row = self.children;
        let file_size = row.iter().map(|child| child.file_size).sum();
        let children_size: u64 = row.iter().map(|child| child.total_size).sum();
        let block_sizes = row.iter().map(|child| child.file_size).collect();
        let message = UnixFs { file_size: Some(file_size), block_sizes, ..UnixFs::new(UnixFsKind::File) };
        let link = |child: ChildLink| PbLink { name: Some(Bytes::new()), cid: child.cid, size: Some(child.total_size) };
        let links = row.into_iter().map(link).collect();
        let bytes = PbNode { links, data: Some(metadata.onto(message).encode().into()) }.encode();
        let total_size = children_size + bytes.len() as u64;
        ChildLink { cid: unixfs_options.name_node(bytes).put_into(blocks), file_size, total_size }
    }
}

impl ChildLink {
    /// Appends a leaf that contains `file_size` bytes of the file to `blocks`, and returns the link to it.
    pub(super) fn leaf(named: BlockWithCid, file_size: u64, blocks: &mut Vec<BlockWithCid>) -> Self {
        let total_size = named.block.bytes().len() as u64;
        Self { cid: named.put_into(blocks), file_size, total_size }
    }
}

/// The number of subtrees of each height that follow a node's leaves in the trickle layout.
const TREES_PER_HEIGHT: usize = 4;
