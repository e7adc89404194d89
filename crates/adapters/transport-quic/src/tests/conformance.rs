//! The transport conformance suite over real QUIC.

use std::net::UdpSocket;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use blockraft_transport::Peer;
use blockraft_transport::suite::{Fixture, StartedTransport};
use tokio::task::JoinSet;

use crate::tests::harness::{Cluster, loopback};
use crate::tests::line::line;

struct OverQuic {
    cluster: Cluster,
    /// The fixed address. It is relayed to the newest node, so the port is never free for another test to take.
    front: UdpSocket,
    relay: Mutex<JoinSet<()>>,
}

impl OverQuic {
    fn new() -> Self {
        let front = UdpSocket::bind(loopback()).unwrap();
        front.set_nonblocking(true).unwrap();
        Self { cluster: Cluster::new(), front, relay: Mutex::default() }
    }
}

#[async_trait]
impl Fixture for OverQuic {
    async fn start(&self, peer: Peer) -> StartedTransport {
        let node = self.cluster.start(peer);
        let address = node.address();
        StartedTransport { transport: Arc::new(node.transport), address }
    }

    async fn start_at_fixed_address(&self, peer: Peer) -> Option<StartedTransport> {
        let transport = self.cluster.start(peer).transport;
        let front = tokio::net::UdpSocket::from_std(self.front.try_clone().unwrap()).unwrap();
        let mut relay = self.relay.lock().unwrap();
        relay.abort_all();
        relay.spawn(line(front, transport.local_address(), Duration::ZERO));
        Some(StartedTransport { transport: Arc::new(transport), address: self.front.local_addr().unwrap().into() })
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

blockraft_transport::transport_suite!(OverQuic::new());
