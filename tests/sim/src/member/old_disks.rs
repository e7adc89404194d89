//! The parts for a second node on a copy of a member's disks.

use std::sync::Arc;

use blockraft_blocks::{BlockStore, Lookup, MemoryStore};
use blockraft_node::{NodeConfig, Origin, Parts};
use blockraft_transport::{Network, Peer};
use futures::FutureExt;

use crate::member::{Member, identity};

impl Member {
    /// Copies the disks as they are now. No checker watches the copy, and no fault strikes it.
    pub(crate) fn copy_disks(&self, network: &Network) -> (NodeConfig, Parts) {
        let identity = identity(self.node_index, self.boots + 1);
        let blocks = MemoryStore::new();
        for name in self.blocks.names().iter().filter(|name| self.blocks.has_whole(name)) {
            if let Lookup::Present(block) = self.blocks.read(name) {
                blocks.put_many(&[block]).now_or_never();
            }
        }
        let peer = Peer { node: identity.node, incarnation: identity.incarnation, boot: identity.boot };
        let parts = Parts {
            log: Box::new(self.log.copy().open()),
            transport: Arc::new(network.endpoint(peer)),
            blocks: Arc::new(blocks),
            table: Arc::new(self.table.copy()),
        };
        (NodeConfig { origin: Origin::Joiner, ..NodeConfig::new(identity, self.genesis.clone()) }, parts)
    }
}
