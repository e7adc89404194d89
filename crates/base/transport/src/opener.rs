//! Defers starting a node's transport until the node has opened its data directory, and so knows its identity.

use core::future::ready;
use std::io;
use std::sync::Arc;

use crate::address::PeerAddress;
use crate::network::Network;
use crate::peer::Peer;
use crate::policy::IdentityPolicy;
use crate::transport::Transport;

/// Starts the [`Transport`] of a node; called once per start, inside the node's runtime.
///
/// A [`Network`] is an opener, and so is a closure:
///
/// ```
/// use std::sync::Arc;
///
/// use blockraft_transport::{Binding, TransportFaultRates, FaultyTransport, Network, TransportOpener};
///
/// fn lossy(network: Network, faults: TransportFaultRates) -> impl TransportOpener {
///     move |binding: Binding| async move { Ok(Arc::new(FaultyTransport::new(network.open(binding).await?, faults, 7))) }
/// }
/// ```
pub trait TransportOpener: Send + 'static {
    /// Starts a transport with the identity, address and policy in `binding`.
    ///
    /// # Errors
    ///
    /// The transport can't start, for example because its address is in use.
    fn open(self, binding: Binding) -> impl Future<Output = io::Result<Arc<dyn Transport>>> + Send;
}

/// The identity, address and policy that a transport needs to start.
#[derive(Clone, Debug)]
pub struct Binding {
    peer: Peer,
    address: PeerAddress,
    policy: Arc<dyn IdentityPolicy>,
}

impl Binding {
    /// Creates the binding of the node `peer`, which other nodes dial at `address`.
    #[must_use]
    pub fn new(peer: Peer, address: PeerAddress, policy: Arc<dyn IdentityPolicy>) -> Self {
        Self { peer, address, policy }
    }

    /// The identity to present to peers.
    #[must_use]
    pub const fn peer(&self) -> Peer {
        self.peer
    }

    /// The address at which peers dial the node.
    #[must_use]
    pub const fn address(&self) -> &PeerAddress {
        &self.address
    }

    /// The policy that must admit a peer before the transport reports it as connected.
    #[must_use]
    pub fn policy(&self) -> Arc<dyn IdentityPolicy> {
        Arc::clone(&self.policy)
    }
}

/// The network checks the binding's identity policy synchronously, inside whichever call connects two endpoints.
impl TransportOpener for Network {
    fn open(self, binding: Binding) -> impl Future<Output = io::Result<Arc<dyn Transport>>> + Send {
        let endpoint: Arc<dyn Transport> = Arc::new(self.endpoint_with_policy(binding.peer, binding.policy));
        ready(Ok(endpoint))
    }
}

impl<F, Opening, T> TransportOpener for F
where
    F: FnOnce(Binding) -> Opening + Send + 'static,
    Opening: Future<Output = io::Result<Arc<T>>> + Send,
    T: Transport,
{
    async fn open(self, binding: Binding) -> io::Result<Arc<dyn Transport>> {
        let transport: Arc<T> = self(binding).await?;
        Ok(transport)
    }
}

#[cfg(test)]
mod tests;
