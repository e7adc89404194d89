//! The only code that decides whether a block is shared.
//!
//! A recursive pin shares its whole DAG, a direct pin one block, and an incomplete pin the blocks that it has so far.
//! The node caches the shared pin of 32,768 to 65,536 recent blocks and links, so reading down from a root costs a few
//! lookups per block. For any other block, it walks up the DAG to the pins. Long walks run one at a time, separately
//! from other responses.

use blockraft_blocks::Multihash;
use blockraft_node::swarm::{SHARED_PREFIX, SharingPolicy, SwarmConfig};
use blockraft_node::{Consistency, Node, PinInfo, ReadError};

use crate::bitswap::message::BLOCK_BYTES_MAX;

#[derive(Clone, Debug)]
pub(crate) struct BlockSharingPolicy {
    pub(crate) node: Node,
    pub(crate) config: SwarmConfig,
}

impl BlockSharingPolicy {
    pub(crate) const fn new(node: Node, config: SwarmConfig) -> Self {
        Self { node, config }
    }

    /// Returns the length of the block `name` if it is shared, and `None` otherwise. The leader is asked only whether
    /// the cluster settings are current, not about each block.
    pub(crate) async fn length(&self, name: Multihash) -> Result<Option<usize>, ReadError> {
        self.node.until_settings_hold().await?;
        let sharing = self.sharing();
        if sharing == SharingPolicy::Off || (self.config.is_denied)(&name) {
            return Ok(None);
        }
        let length = self.node.stat(name, Consistency::Local).await?.value.map(|row| row.length as usize);
        let Some(length) = length.filter(|length| *length <= BLOCK_BYTES_MAX) else { return Ok(None) };
        let is_shared = match sharing {
            SharingPolicy::Marked => self.node.is_marked_shared(name).await?,
            SharingPolicy::Pinned => self.node.is_pinned_shared(name).await?,
            other => other == SharingPolicy::All,
        };
        Ok(is_shared.then_some(length))
    }

    pub(crate) fn sharing(&self) -> SharingPolicy {
        self.node.cluster_sharing().unwrap_or(self.config.share)
    }

    /// Whether a pin's blocks may be shared. This is only a prefilter: [`length`](Self::length) makes the final
    /// decision, and also checks the owner's rights.
    pub(crate) fn includes(&self, pin: &PinInfo) -> bool {
        matches!(self.sharing(), SharingPolicy::All | SharingPolicy::Pinned)
            || pin.name.as_str().starts_with(SHARED_PREFIX)
    }
}
