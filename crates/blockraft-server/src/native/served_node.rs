//! The node behind the native service, and the extra information that the service reports to clients.

use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use blockraft_node::Node;
use blockraft_types::NodeId;

use crate::native::host_cache::HostLookupCache;
use crate::native::read_failures::ReadFailures;

/// A node, together with the information and caches that the native service needs to respond to its clients.
#[derive(Clone, Debug)]
pub(crate) struct ServedNode {
    pub(crate) node: Node,
    pub(crate) info: Arc<NodeInfo>,
    pub(crate) names: HostLookupCache,
    pub(crate) read_failures: Arc<ReadFailures>,
}

/// Information that the server reports to clients, and that the node itself doesn't have.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    /// The version of the running blockraft release.
    pub release: String,
    /// When the process started.
    pub started: Instant,
    /// The addresses of the initial members, used for members whose address isn't in the Raft configuration.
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
        // Omit this node's own address if its host name resolves to loopback, often 127.0.1.1, which is useless to
        // clients. Other nodes report the real address.
        let is_news = node != self.node.status().identity.node || !found.ip().is_loopback();
        (is_news || address.parse() == Ok(found)).then_some(found)
    }

    fn named(&self, node: NodeId) -> Option<String> {
        self.node.memberships().borrow().membership.addresses.get(&node).cloned()
    }
}
