//! The one decision whether a block is shared.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_node::swarm::{SHARED_PREFIX, Sharing, SwarmConfig};
use blockraft_node::{Consistency, Node, PinInfo, ReadError};
use tokio::sync::Semaphore;

use crate::bitswap::message::BLOCK_BYTES_MAX;

#[derive(Clone, Debug)]
pub(crate) struct Share {
    pub(crate) node: Node,
    pub(crate) config: SwarmConfig,
    /// Places for walks up to the pins of a block. The node's other places for such reads stay free for clients.
    walks: Arc<Semaphore>,
}

impl Share {
    pub(crate) fn new(node: Node, config: SwarmConfig) -> Self {
        Self { node, config, walks: Arc::new(Semaphore::new(WALKS_MAX)) }
    }

    /// The length of a shared block. The leader is only asked whether the settings are current, and not for each block.
    pub(crate) async fn length(&self, name: Multihash) -> Result<Option<usize>, ReadError> {
        self.node.until_settings_hold().await?;
        let sharing = self.sharing();
        if sharing == Sharing::Off || (self.config.is_denied)(&name) {
            return Ok(None);
        }
        let length = self.node.stat(name, Consistency::Local).await?.value.map(|row| row.length as usize);
        let Some(length) = length.filter(|length| *length <= BLOCK_BYTES_MAX) else { return Ok(None) };
        if sharing == Sharing::All {
            return Ok(Some(length));
        }
        let _place = self.walks.acquire().await;
        Ok(self.node.is_marked_shared(name).await?.then_some(length))
    }

    pub(crate) fn sharing(&self) -> Sharing {
        self.node.cluster_sharing().unwrap_or(self.config.share)
    }

    /// Whether a pin's blocks are announced after completion.
    pub(crate) fn includes(&self, pin: &PinInfo) -> bool {
        self.sharing() == Sharing::All || pin.name.as_str().starts_with(SHARED_PREFIX)
    }
}

const WALKS_MAX: usize = 2;
