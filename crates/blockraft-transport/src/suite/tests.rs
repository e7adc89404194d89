//! The suite against the custom transport of the example, and against one that never dials again.

use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::net::TcpSocket;

use crate::hooked::{Hooked, Hooks};
use crate::network::Network;
use crate::network::endpoint::Endpoint;
use crate::peer::Peer;
use crate::suite::connection;
use crate::suite::fixture::{Fixture, Started};
use crate::transport::{Incoming, Transport};

#[path = "../../examples/tcp_transport.rs"]
#[expect(unreachable_pub, reason = "it is public where it is a crate of its own")]
mod tcp_transport;

struct OverTcp {
    /// Bound but not listening: Linux assigns the port to nobody else, and still lets a listener bind it by number.
    reserved: TcpSocket,
}

impl OverTcp {
    fn new() -> Self {
        let reserved = TcpSocket::new_v4().unwrap();
        reserved.set_reuseaddr(true).unwrap();
        reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
        Self { reserved }
    }
}

#[async_trait]
impl Fixture for OverTcp {
    async fn start(&self, peer: Peer) -> Started {
        let (transport, address) = tcp_transport::Tcp::start(peer, 0).await.expect("a port on loopback");
        Started { transport, address }
    }

    async fn start_at_fixed_address(&self, peer: Peer) -> Option<Started> {
        let port = self.reserved.local_addr().unwrap().port();
        let (transport, address) = tcp_transport::Tcp::start(peer, port).await.unwrap();
        Some(Started { transport, address })
    }

    #[expect(clippy::disallowed_methods, reason = "the suite has no clock of its own: its caller lends it one")]
    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

crate::transport_suite!(OverTcp::new());

#[test]
fn the_custom_transport_takes_at_most_150_lines() {
    let lines = include_str!("../../examples/tcp_transport.rs").lines().count();
    assert!(lines <= 150, "{lines} lines");
}

#[tokio::test]
#[should_panic(expected = "dials again by itself")]
async fn a_transport_that_dials_once_fails_after_a_closed_connection() {
    connection::a_connection_that_the_peer_closes_is_dialled_again(&DialsOnce(Network::new())).await;
}

#[tokio::test]
#[should_panic(expected = "dials again by itself")]
async fn a_transport_that_dials_once_fails_after_a_restart() {
    connection::a_peer_that_restarts_at_the_same_address_is_dialled_again(&DialsOnce(Network::new())).await;
}

/// Forgets a peer's address when its connection ends.
#[derive(Debug)]
struct DialsOnce<T>(T);

#[async_trait]
impl Fixture for DialsOnce<Network> {
    async fn start(&self, peer: Peer) -> Started {
        Started { transport: Arc::new(Hooked(DialsOnce(self.0.endpoint(peer)))), address: self.0.address() }
    }

    async fn start_at_fixed_address(&self, peer: Peer) -> Option<Started> {
        Some(self.start(peer).await)
    }

    /// The network needs no real time.
    async fn sleep(&self, time: Duration) {
        for _ in 0..time.as_millis() {
            tokio::task::yield_now().await;
        }
    }
}

impl Hooks for DialsOnce<Endpoint> {
    fn inner(&self) -> &dyn Transport {
        &self.0
    }

    async fn receive(&self) -> Option<Incoming> {
        let incoming = self.0.receive().await;
        if let Some(Incoming::Disconnected(node)) = incoming {
            self.0.set_peer(node, None);
        }
        incoming
    }
}
