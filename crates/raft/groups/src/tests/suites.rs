//! The public transport suites, on a group whose hosts talk over each of our transports.

use core::future::Ready;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_transport::suite::{Fixture, StartedTransport};
use blockraft_transport::{
    AdmitAll, Binding, IdentityPolicy, IdentityRefusal, Network, Peer, PeerAddress, PeerStatus, Transport,
    TransportOpener,
};
use blockraft_transport_quic::{Authority, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject};
use blockraft_types::{ClusterId, NodeId};
use tempfile::TempDir;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

use crate::host::{Host, HostId};
use crate::tests::line::{address, peer};
use crate::tests::losses::Policy;

#[path = "../../../../base/transport/examples/tcp_transport.rs"]
#[expect(unreachable_pub, reason = "it is public where it is a crate of its own")]
#[allow(unfulfilled_lint_expectations, reason = "sockets and clocks are banned only in the example's own layer")]
mod tcp_transport;

mod in_process {
    blockraft_transport::transport_suite!(super::in_process());
    blockraft_testkit::cluster_suite!(super::in_process());
}

mod quic {
    blockraft_transport::transport_suite!(super::quic());
    blockraft_testkit::cluster_suite!(super::quic());
}

mod tcp {
    blockraft_transport::transport_suite!(super::Hosts::over(|host| async move {
        super::tcp_transport::Tcp::start(host, 0).await.unwrap()
    }));
}

/// Only QUIC has a probe, which must confirm the reporter's address.
#[tokio::test]
async fn a_removal_is_reported_over_quic() {
    let fixture = quic();
    let (reports, mut refusals) = mpsc::unbounded_channel();
    let mut members = Vec::new();
    for (id, refusal) in [(1, None), (2, Some(IdentityRefusal::Removed))] {
        let index = fixture.add_host(peer(id)).await;
        members.push(fixture.start_on(index, peer(id), Arc::new(Policy(refusal, reports.clone()))).await);
    }
    members[0].transport.set_peer(NodeId(2), Some(members[1].address.clone()));
    let refusal = timeout(Duration::from_secs(60), refusals.recv()).await.unwrap();
    assert_eq!(refusal, Some((NodeId(2), IdentityRefusal::Removed)));
}

fn in_process() -> impl Fixture {
    let network = Network::new();
    Hosts::over(move |host: Peer| {
        let endpoint = Arc::new(network.endpoint(host));
        core::future::ready((endpoint, address(HostId(host.node.0))))
    })
}

fn quic() -> Hosts<impl Fn(Peer) -> Ready<(Arc<QuicTransport>, PeerAddress)> + Send + Sync> {
    let cluster = ClusterId::from_bytes(rand::random());
    let authority = Authority::generate(cluster).unwrap();
    Hosts::over(move |Peer { node, incarnation, boot }| {
        let config = QuicConfig {
            listen: ([127, 0, 0, 1], 0).into(),
            credentials: authority.issue(&Subject::Node { cluster, node, incarnation }).unwrap(),
            cluster,
            node,
            incarnation,
            boot,
            reset_key: ResetKey::from_bytes([node.0 as u8; 64]),
            wire_versions: 1..=1,
            policy: Arc::new(AdmitAll),
            limits: QuicLimits::default(),
        };
        let (transport, _no_clients) = QuicTransport::bind(config).unwrap();
        let address = transport.local_address().into();
        core::future::ready((Arc::new(transport), address))
    })
}

/// Starts each member on a host of its own.
struct Hosts<F> {
    start_transport: F,
    /// Each with its own transport.
    hosts: Mutex<Vec<(Host, StartedTransport)>>,
    /// The index of the host with the fixed address.
    fixed: Mutex<Option<usize>>,
    directory: TempDir,
}

impl<F, S, T> Hosts<F>
where
    F: Fn(Peer) -> S + Send + Sync,
    S: Future<Output = (Arc<T>, PeerAddress)> + Send,
    T: Transport,
{
    fn over(start_transport: F) -> Self {
        Self { start_transport, hosts: Mutex::default(), fixed: Mutex::default(), directory: TempDir::new().unwrap() }
    }

    /// Returns the index of a new host. Only that host dials, so that no second connection replaces the first.
    async fn add_host(&self, member: Peer) -> usize {
        let mut hosts = self.hosts.lock().await;
        let id = id_of(hosts.len());
        let (transport, address) = (self.start_transport)(Peer { node: NodeId(id.0), ..member }).await;
        let directory = self.directory.path().join(id.0.to_string());
        let opened = Arc::clone(&transport);
        let host = Host::start(id, &address, directory, |_: Binding| async { io::Result::Ok(opened) }).await.unwrap();
        for (index, (other, started)) in hosts.iter().enumerate() {
            host.add_host(id_of(index), &started.address).unwrap();
            let is_connected = |peer: &PeerStatus| peer.node.0 == id.0 && peer.connected.is_some();
            while !started.transport.peers().iter().any(is_connected) {
                tokio::task::yield_now().await;
            }
            other.add_host(id, &address).unwrap();
        }
        hosts.push((host, StartedTransport { transport, address }));
        hosts.len() - 1
    }

    async fn start_on(&self, index: usize, member: Peer, policy: Arc<dyn IdentityPolicy>) -> StartedTransport {
        let (host, StartedTransport { address, .. }) = self.hosts.lock().await[index].clone();
        let group = host.group("suite", member.node).await.unwrap();
        let transport = group.open(Binding::new(member, address.clone(), policy)).await.unwrap();
        StartedTransport { transport, address }
    }
}

fn id_of(index: usize) -> HostId {
    HostId(101 + index as u64)
}

#[async_trait]
impl<F, S, T> Fixture for Hosts<F>
where
    F: Fn(Peer) -> S + Send + Sync,
    S: Future<Output = (Arc<T>, PeerAddress)> + Send,
    T: Transport,
{
    async fn start(&self, peer: Peer) -> StartedTransport {
        self.start_on(self.add_host(peer).await, peer, Arc::new(AdmitAll)).await
    }

    async fn start_at_fixed_address(&self, peer: Peer) -> Option<StartedTransport> {
        let mut fixed = self.fixed.lock().await;
        if fixed.is_none() {
            *fixed = Some(self.add_host(peer).await);
        }
        Some(self.start_on((*fixed)?, peer, Arc::new(AdmitAll)).await)
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}
