//! The suite against our transports, and against broken ones.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::suite::{Fixture, StartedTransport};
use blockraft_transport::{AdmitAll, FaultyTransport, Network, Peer, SendError, Transport, TransportFaultRates};
use blockraft_transport_quic::{Authority, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject};
use blockraft_types::{ClusterId, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::suite;

#[path = "../../../../base/transport/examples/tcp_transport.rs"]
#[expect(unreachable_pub, reason = "it is public where it is a crate of its own")]
#[allow(unfulfilled_lint_expectations, reason = "sockets and clocks are banned only on the example's own floor")]
mod tcp_transport;

mod in_process {
    crate::cluster_suite!(super::in_process(|_, reliable| reliable));
}

mod tcp {
    crate::cluster_suite!(super::Starting(|peer| async move {
        let (transport, address) = super::tcp_transport::Tcp::start(peer, 0).await.unwrap();
        super::StartedTransport { transport, address }
    }));
}

mod quic {
    crate::cluster_suite!(super::quic());
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "the bulk lane carries the snapshot")]
async fn a_transport_that_refuses_transfers_fails() {
    let faults = TransportFaultRates { bulks_refused_per_mille: 1_000, ..TransportFaultRates::default() };
    suite::a_new_member_gets_a_snapshot(Arc::new(in_process(move |_, reliable| {
        Arc::new(FaultyTransport::new(reliable, faults, 0))
    })))
    .await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a command of 4194236 bytes failed")]
async fn a_transport_that_loses_large_frames_fails() {
    let fixture = in_process(|_, inner| Arc::new(HookedTransport(Narrow { inner, bytes_max: 16_000 })));
    suite::a_group_forms_and_carries_the_largest_command(Arc::new(fixture)).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "failed at member 2")]
async fn a_transport_that_is_silent_after_a_restart_fails() {
    let seen = Mutex::new(BTreeSet::new());
    let fixture = in_process(move |node, inner| {
        if seen.lock().insert(node) { inner } else { Arc::new(HookedTransport(Narrow { inner, bytes_max: 0 })) }
    });
    suite::a_restarted_member_catches_up(Arc::new(fixture)).await;
}

fn in_process(wrap: impl Fn(NodeId, Arc<dyn Transport>) -> Arc<dyn Transport> + Send + Sync) -> impl Fixture {
    let network = Network::new();
    Starting(move |peer: Peer| {
        core::future::ready(StartedTransport {
            transport: wrap(peer.node, Arc::new(network.endpoint(peer))),
            address: network.address(),
        })
    })
}

fn quic() -> impl Fixture {
    let cluster = ClusterId::from_bytes(rand::random());
    let authority = Authority::generate(cluster).unwrap();
    Starting(move |Peer { node, incarnation, boot }| {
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
        core::future::ready(StartedTransport {
            address: transport.local_address().into(),
            transport: Arc::new(transport),
        })
    })
}

struct Starting<F>(F);

#[async_trait]
impl<F: Fn(Peer) -> S + Send + Sync, S: Future<Output = StartedTransport> + Send> Fixture for Starting<F> {
    async fn start(&self, peer: Peer) -> StartedTransport {
        self.0(peer).await
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

struct Narrow {
    inner: Arc<dyn Transport>,
    bytes_max: usize,
}

impl TransportHooks for Narrow {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        if frame.len() <= self.bytes_max { self.inner.send(to, frame) } else { Ok(()) }
    }
}
