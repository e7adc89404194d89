//! The served node, with further facts for its clients.

use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use blockraft_node::Node;
use blockraft_types::NodeId;

use crate::native::host_cache::HostLookupCache;
use crate::native::read_failures::ReadFailures;

/// A node, with facts unknown to the node itself.
#[derive(Clone, Debug)]
pub(crate) struct ServedNode {
    pub(crate) node: Node,
    pub(crate) info: Arc<NodeInfo>,
    pub(crate) names: HostLookupCache,
    pub(crate) read_failures: Arc<ReadFailures>,
}

/// Facts about a node, for its clients, that the node itself doesn't know.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    /// The running release.
    pub release: String,
    /// When the process started.
    pub started: Instant,
    /// Client addresses of members without an address in the configuration: the initial members.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
}

impl ServedNode {
    /// The address of `node` for clients: from the configuration, or else from [`NodeInfo`]. A host name requires
    /// [`look_up`](Self::look_up).
    pub(crate) fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        match self.named(node) {
            Some(address) => address.parse().ok(),
            None => self.info.addresses.get(&node).copied(),
        }
    }

    /// The address of `node` for clients, after resolving a host name if necessary.
    pub(crate) async fn look_up(&self, node: NodeId) -> Option<SocketAddr> {
        let Some(address) = self.named(node) else { return self.address_of(node) };
        let found = self.names.look_up(&address).await?;
        // On the node's own machine, its name often resolves to 127.0.1.1, which is useless to clients. Other nodes
        // know better.
        let is_news = node != self.node.status().identity.node || !found.ip().is_loopback();
        (is_news || address.parse() == Ok(found)).then_some(found)
    }

    fn named(&self, node: NodeId) -> Option<String> {
        self.node.memberships().borrow().membership.addresses.get(&node).cloned()
    }
}
