//! Members of a cluster of three, each with a server.

use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_catalog::MemoryTable;
use blockraft_log::MemoryDisk;
use blockraft_node::{Identity, Node, NodeConfig, Parts};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use crate::tests::site::Site;

/// What stays of a node when its process ends.
pub(crate) struct Machine {
    id: u8,
    disk: MemoryDisk,
    blocks: Arc<MemoryStore>,
    table: Arc<MemoryTable>,
}

impl Machine {
    pub(crate) fn new(id: u8) -> Self {
        Self { id, disk: MemoryDisk::new(), blocks: Arc::default(), table: Arc::default() }
    }

    fn member(id: u8) -> (NodeId, Incarnation) {
        (NodeId(id.into()), Incarnation::from_bytes([id; 16]))
    }

    /// Starts one of three members with a server.
    pub(crate) async fn start(&self, network: &Network, boot: u64) -> Site {
        Site::of_node(self.node(network, boot).await).await
    }

    /// Starts one of three members.
    pub(crate) async fn node(&self, network: &Network, boot: u64) -> Node {
        let ((node, incarnation), boot) = (Self::member(self.id), BootNonce(boot));
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let transport = Arc::new(network.endpoint(Peer { node, incarnation, boot }));
        for (peer, _) in [1, 2, 3].map(Self::member).into_iter().filter(|(peer, _)| *peer != node) {
            transport.set_peer(peer, Some(network.address()));
        }
        self.blocks.reopen();
        let parts = Parts {
            log: Box::new(self.disk.open()),
            transport,
            blocks: self.blocks.clone(),
            table: self.table.clone(),
        };
        let config = NodeConfig::new(identity, Membership::of_voters([1, 2, 3].map(Self::member)));
        blockraft_node::start(config, parts).await.unwrap()
    }
}
