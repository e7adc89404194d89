//! Members of a cluster of three, each with a server.

use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::MemoryStore;
use blockraft_catalog::MemoryTable;
use blockraft_log::MemoryDisk;
use blockraft_node::{Identity, Node, NodeConfig, Parts};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;

/// What stays of a node when its process ends.
pub(crate) struct Machine {
    id: u8,
    disk: MemoryDisk,
    blocks: Arc<MemoryStore>,
    table: Arc<MemoryTable>,
    /// Replaces the default.
    request_timeout: Option<Duration>,
}

impl Machine {
    /// A member whose requests outlast the elections that a busy machine causes.
    pub(crate) fn new(id: u8) -> Self {
        Self { request_timeout: Some(WATCHDOG), ..Self::with_default_timeout(id) }
    }

    /// A member whose requests must time out once it has lost the quorum.
    pub(crate) fn with_default_timeout(id: u8) -> Self {
        Self { id, disk: MemoryDisk::new(), blocks: Arc::default(), table: Arc::default(), request_timeout: None }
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
        let (node, incarnation) = Self::member(self.id);
        let boot = BootNonce(boot);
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
        let mut config = NodeConfig::new(identity, Membership::of_voters([1, 2, 3].map(Self::member)));
        config.limits.request_timeout = self.request_timeout.unwrap_or(config.limits.request_timeout);
        blockraft_node::start(config, parts).await.unwrap()
    }
}
