//! The blocks of the cluster, without those on the denylist and those hidden from the client.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_files::internal::{DirectoryIndex, DirectoryNode, MemoryBudget};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node::{Consistency, ReadError};
use bytes::Bytes;
use thiserror::Error;

use crate::active_denylist::DenylistMatch;
use crate::empty_directory::{self, FilteredReadAccess};
use crate::handler_state::HandlerState;
use crate::visibility::BlockVisibility;

/// Access to blocks for the gateway's responses.
#[derive(Clone, Debug)]
pub(crate) struct GatewayBlockAccess {
    blocks: FilteredReadAccess,
    served: Arc<HandlerState>,
    visibility: BlockVisibility,
    /// The IPNS name or domain of the request, and the number of segments in the path that it resolves to.
    name: Option<(Arc<str>, usize)>,
}

/// The error for a block whose existence must be hidden from the client.
#[derive(Clone, Copy, Debug, Error)]
#[error("only sites and shared pins are public here; a token is needed, as `Authorization: Bearer …`")]
pub(crate) struct PrivateBlockError;

/// A block on the denylist.
#[derive(Clone, Debug, Error)]
#[error("{name} isn't served here")]
pub(crate) struct DeniedBlock {
    name: Multihash,
    pub(crate) denial: DenylistMatch,
}

impl GatewayBlockAccess {
    /// Creates the block access for a request below `root`. Fails if the root is hidden from the client, so that no
    /// response can reveal anything about it.
    pub(crate) async fn below(
        root: &Cid,
        served: &Arc<HandlerState>,
        visibility: BlockVisibility,
    ) -> Result<Self, BlockAccessError> {
        require(visibility.includes_root(served, root).await)?;
        let blocks = FilteredReadAccess::unfiltered(served.node.clone(), Consistency::default());
        Ok(Self { blocks, served: Arc::clone(served), visibility, name: None })
    }

    /// Also applies the denylist rules for the IPNS name or domain `name`, which resolves to a path `depth` segments
    /// below the root.
    pub(crate) fn named(self, name: &str, depth: usize) -> Self {
        Self { name: Some((name.into(), depth)), ..self }
    }

    /// The length of a block; `None` for an absent block. The bytes aren't read.
    pub(crate) async fn length(&self, name: Multihash) -> Result<Option<u64>, BlockAccessError> {
        self.check(&[name]).await?;
        if let Some(own) = self.without_leader()
            && let Some(length) = length(&own, name).await?
        {
            return Ok(Some(length));
        }
        length(&self.blocks, name).await
    }

    /// Whether a block is lost although the catalog has its [length](Self::length). For responses that don't read the
    /// block, and so wouldn't notice.
    pub(crate) async fn is_lost(&self, name: Multihash) -> Result<bool, BlockAccessError> {
        Ok(self.blocks.node.has_lost_blocks() && self.has_blocks(&[name]).await?.contains(&false))
    }

    /// The cached index of a directory's block. Makes the same checks as a read of the block, except for the bytes.
    pub(crate) async fn cached_index(
        &self,
        node: &DirectoryNode,
    ) -> Result<Option<Arc<DirectoryIndex>>, BlockAccessError> {
        let Some((name, index)) = node.cid().multihash().zip(self.served.directories.get(node)) else {
            return Ok(None);
        };
        Ok(self.length(*name).await?.map(|_| index))
    }

    /// Keeps the index of a block that was read and verified.
    pub(crate) fn cache_index(&self, node: &DirectoryNode, index: &Arc<DirectoryIndex>) {
        self.served.directories.insert(node, index, self.served.node.memory_budget());
    }

    /// Access to this node's local state, if the node knows no leader.
    ///
    /// A present block needs no other node, since its hash verifies the bytes. Absence is certain only with a leader.
    fn without_leader(&self) -> Option<FilteredReadAccess> {
        let node = &self.blocks.node;
        node.current_leader().is_none().then(|| FilteredReadAccess::unfiltered(node.clone(), Consistency::Local))
    }

    /// Returns the denylist match for the content at a path; `None` if the content may be served.
    pub(crate) fn denial_of(&self, root: &Cid, names: &[Bytes]) -> Option<DenylistMatch> {
        let denied = self.served.denylist.current();
        let by_name = || self.name.as_ref().and_then(|(name, depth)| denied.of_name(name, names.get(*depth..)?));
        denied.of_path(root, names).or_else(by_name)
    }

    /// Returns the denylist match for an identity CID, if any. No block is read for such a CID, so the check on block
    /// reads doesn't apply.
    pub(crate) fn denial_of_inline(&self, cid: &Cid) -> Option<DenylistMatch> {
        if cid.multihash().is_some() { None } else { self.served.denylist.current().of_path(cid, &[]) }
    }

    async fn check(&self, names: &[Multihash]) -> Result<(), BlockAccessError> {
        // Check every block, not only the root: a shared block may link to hidden ones if it is under a direct pin, or
        // is read with another codec.
        for name in names {
            require(self.visibility.includes(&self.served, *name).await)?;
        }
        let denied = self.served.denylist.current();
        let denied = names.iter().find_map(|name| Some(DeniedBlock { name: *name, denial: denied.of_block(name)? }));
        denied.map_or(Ok(()), |denied| Err(BlockAccessError::new("reading a block for a client", denied)))
    }
}

fn require(is_visible: Result<bool, ReadError>) -> Result<(), BlockAccessError> {
    let is_visible = is_visible.map_err(|source| BlockAccessError::new("looking for a shared pin", source))?;
    if is_visible { Ok(()) } else { Err(BlockAccessError::new("reading a block for a client", PrivateBlockError)) }
}

async fn length(access: &FilteredReadAccess, name: Multihash) -> Result<Option<u64>, BlockAccessError> {
    let row = access.node.catalog_row(name, access.consistency).await;
    let row = row.map_err(|source: ReadError| BlockAccessError::new("looking for a block", source))?;
    Ok(row.map(|row| row.length.into()).or_else(|| empty_directory::length(&name)))
}

#[async_trait]
impl BlockAccess for GatewayBlockAccess {
    fn memory_budget(&self) -> MemoryBudget {
        self.blocks.memory_budget()
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        self.blocks.read_ahead(names)
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.blocks.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        self.check(names).await?;
        if let Some(own) = self.without_leader() {
            let found = own.get_blocks(names).await?;
            if found.iter().all(Option::is_some) {
                return Ok(found);
            }
        }
        self.blocks.get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        self.check(names).await?;
        if let Some(own) = self.without_leader() {
            let found = own.has_blocks(names).await?;
            if found.iter().all(|is_present| *is_present) {
                return Ok(found);
            }
        }
        self.blocks.has_blocks(names).await
    }
}
