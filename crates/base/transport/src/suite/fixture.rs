//! The fixture through which the suite starts transports.

use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;

use crate::address::PeerAddress;
use crate::peer::Peer;
use crate::transport::Transport;

/// Starts transports of the same kind, which can all reach each other.
#[async_trait]
pub trait Fixture: Send + Sync {
    /// Starts the transport of `peer` on an unused address.
    ///
    /// An earlier transport of the same node may exist, either closed or still running.
    async fn start(&self, peer: Peer) -> StartedTransport;

    /// Starts the transport of `peer` at the same address in every call. The suite closes the transport from the
    /// previous call first.
    ///
    /// Only one check calls this method, to verify that failed dials are retried. The default skips that check.
    async fn start_at_fixed_address(&self, _peer: Peer) -> Option<StartedTransport> {
        None
    }

    /// Sleeps for `time`. The fixture provides this because the suite doesn't depend on a runtime's timer.
    async fn sleep(&self, time: Duration);

    /// The maximum bytes of one peer's transfers that the transport buffers while `receive_bulk` isn't called.
    fn bulk_unread_bytes_max(&self) -> usize {
        32 << 20
    }
}

/// A running transport.
#[derive(Clone, Debug)]
pub struct StartedTransport {
    /// The transport.
    pub transport: Arc<dyn Transport>,
    /// The address at which other nodes dial this transport.
    pub address: PeerAddress,
}
