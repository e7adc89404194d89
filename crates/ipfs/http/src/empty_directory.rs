//! The empty directory, which clients expect every Kubo node to have, and which is the root of an unused MFS.
//!
//! Reads get the block from memory, so they need no free space and no write permission.

use std::sync::LazyLock;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, HashCode, Multihash, PutOutcome};
use blockraft_files::internal::MemoryBudget;
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node::internal::Upload;
use blockraft_node::{Consistency, Node};

use crate::node_access::NodeAccess;
use crate::read_filter::ContentReadFilter;

/// Read access to the stored blocks, and to the empty directory even if it isn't stored. Code that creates a link to a
/// block needs that block to be stored, so it must use [`stored`](Self::stored).
#[derive(Clone, Debug)]
pub(crate) struct FilteredReadAccess {
    pub(crate) node: Node,
    pub(crate) consistency: Consistency,
    /// Refuses reads of blocks that are on a denylist.
    pub(crate) filter: ContentReadFilter,
}

impl FilteredReadAccess {
    /// Access to all blocks, whatever the denylists say.
    pub(crate) fn unfiltered(node: Node, consistency: Consistency) -> Self {
        Self { node, consistency, filter: ContentReadFilter::default() }
    }

    pub(crate) fn stored(&self) -> NodeAccess {
        NodeAccess { node: self.node.clone(), consistency: self.consistency }
    }
}

#[async_trait]
impl BlockAccess for FilteredReadAccess {
    fn memory_budget(&self) -> MemoryBudget {
        self.node.memory_budget().clone()
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        self.node.read_ahead(names)
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.stored().put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        self.filter.check_blocks(names).map_err(|blocked| BlockAccessError::new("reading a block", blocked))?;
        let found = self.stored().get_blocks(names).await?;
        Ok(found.into_iter().zip(names).map(|(found, name)| found.or_else(|| block(name))).collect())
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        let found = self.stored().has_blocks(names).await?;
        Ok(found.into_iter().zip(names).map(|(found, name)| found || block(name).is_some()).collect())
    }
}

/// Stores the empty directory's block if `cid` is its CID and the block is absent.
pub(crate) async fn store(upload: Upload, cid: &Cid) -> Result<(), BlockAccessError> {
    let Some(block) = cid.multihash().and_then(block) else { return Ok(()) };
    if upload.has_blocks(&[*block.multihash()]).await? != [true] {
        upload.put_blocks(vec![block]).await?;
    }
    upload.finish(Ok(())).await
}

/// Returns the length of the empty directory's block if `name` is its multihash, and otherwise `None`.
pub(crate) fn length(name: &Multihash) -> Option<u64> {
    block(name).map(|block| block.bytes().len() as u64)
}

/// Returns the empty directory's block if `name` is its multihash, and otherwise `None`.
pub(crate) fn block(name: &Multihash) -> Option<Block> {
    (name == BLOCK.multihash()).then(|| BLOCK.clone())
}

static BLOCK: LazyLock<Block> = LazyLock::new(|| Block::hash(HashCode::Sha2_256, &b"\x0a\x02\x08\x01"[..]));
