//! The suite against the custom transport of the example, and against broken ones.

use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use blockraft_types::NodeId;
use tokio::net::TcpSocket;

use crate::hooked::{HookedTransport, TransportHooks};
use crate::network::Network;
use crate::network::endpoint::Endpoint;
use crate::peer::Peer;
use crate::suite::connection;
use crate::suite::fixture::{Fixture, StartedTransport};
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
    async fn start(&self, peer: Peer) -> StartedTransport {
        let (transport, address) = tcp_transport::Tcp::start(peer, 0).await.expect("a port on loopback");
        StartedTransport { transport, address }
    }

    async fn start_at_fixed_address(&self, peer: Peer) -> Option<StartedTransport> {
        let port = self.reserved.local_addr().unwrap().port();
        let (transport, address) = tcp_transport::Tcp::start(peer, port).await.unwrap();
        Some(StartedTransport { transport, address })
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

#[tokio::test]
#[should_panic(expected = "settle on one connection")]
async fn a_transport_that_keeps_replacing_its_connection_fails() {
    connection::peers_that_dial_each_other_settle_on_one_connection(&FlappingNetwork(Network::new())).await;
}

/// Forgets a peer's address when its connection ends.
#[derive(Debug)]
struct DialsOnce<T>(T);

#[async_trait]
impl Fixture for DialsOnce<Network> {
    async fn start(&self, peer: Peer) -> StartedTransport {
        StartedTransport {
            transport: Arc::new(HookedTransport(DialsOnce(self.0.endpoint(peer)))),
            address: self.0.address(),
        }
    }

    async fn start_at_fixed_address(&self, peer: Peer) -> Option<StartedTransport> {
        Some(self.start(peer).await)
    }

    async fn sleep(&self, time: Duration) {
        yield_for(time).await;
    }
}

impl TransportHooks for DialsOnce<Endpoint> {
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

struct FlappingNetwork(Network);

#[async_trait]
impl Fixture for FlappingNetwork {
    async fn start(&self, peer: Peer) -> StartedTransport {
        let flapping = Flapping { inner: self.0.endpoint(peer), network: self.0.clone(), frames: AtomicU32::new(0) };
        StartedTransport { transport: Arc::new(HookedTransport(flapping)), address: self.0.address() }
    }

    async fn sleep(&self, time: Duration) {
        yield_for(time).await;
    }
}

/// Replaces the connection after every fiftieth frame that it receives.
#[derive(Debug)]
struct Flapping {
    inner: Endpoint,
    network: Network,
    frames: AtomicU32,
}

impl TransportHooks for Flapping {
    fn inner(&self) -> &dyn Transport {
        &self.inner
    }

    async fn receive(&self) -> Option<Incoming> {
        let incoming = self.inner.receive().await;
        if matches!(incoming, Some(Incoming::Message { .. })) && self.frames.fetch_add(1, Ordering::Relaxed) % 50 == 49
        {
            self.network.disconnect(NodeId(1), NodeId(2));
            self.network.reconnect(NodeId(1), NodeId(2));
        }
        incoming
    }
}

/// Replaces a sleep, since the in-process network needs no real time.
async fn yield_for(time: Duration) {
    for _ in 0..time.as_millis() {
        tokio::task::yield_now().await;
    }
}
