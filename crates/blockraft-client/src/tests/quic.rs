use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use blockraft_protocol::client::{Consistency, OperationResult, Request, Response};
use blockraft_transport::{PeerAddress, Transport};
use blockraft_transport_quic::{
    AdmitAll, Authority, ClientListener, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject,
};
use blockraft_types::{BootNonce, ClusterId, Incarnation, NodeId};
use tokio::time::{Instant, sleep};

use crate::client::{Client, ConnectError};
use crate::config::{ClientConfig, MemberAddress};
use crate::dial::{Dialer, QuicDialer};
use crate::tests::scripted::{self, Life, Reply, block, honest, status, success_reply};
use crate::unavailable::MemberFailureKind;

struct Cluster {
    id: ClusterId,
    authority: Authority,
    /// Connected to itself, so its port refuses everyone else, and no other test can take it.
    closed: UdpSocket,
}

impl Cluster {
    fn new(id: u8) -> Self {
        let id = ClusterId::from_bytes([id; 16]);
        let closed = UdpSocket::bind("127.0.0.1:0").unwrap();
        closed.connect(closed.local_addr().unwrap()).unwrap();
        Self { id, authority: Authority::generate(id).unwrap(), closed }
    }

    fn nobody(&self) -> PeerAddress {
        self.closed.local_addr().unwrap().into()
    }

    fn start(&self, node: u64) -> (QuicTransport, ClientListener) {
        self.start_with(node, QuicLimits::default())
    }

    fn start_with(&self, node: u64, limits: QuicLimits) -> (QuicTransport, ClientListener) {
        let (node, incarnation) = (NodeId(node), Incarnation::from_bytes([node as u8; 16]));
        QuicTransport::bind(QuicConfig {
            listen: ([127, 0, 0, 1], 0).into(),
            credentials: self.authority.issue(&Subject::Node { cluster: self.id, node, incarnation }).unwrap(),
            cluster: self.id,
            node,
            incarnation,
            boot: BootNonce(1),
            reset_key: ResetKey::from_bytes([node.0 as u8; 64]),
            wire_versions: 1..=1,
            policy: Arc::new(AdmitAll),
            limits,
        })
        .unwrap()
    }

    fn config(&self, members: &[(u64, PeerAddress)]) -> ClientConfig {
        let subject = Subject::Client { cluster: self.id, name: "test".parse().unwrap() };
        let member =
            |(node, address): &(u64, PeerAddress)| MemberAddress { node: NodeId(*node), address: address.clone() };
        let members = members.iter().map(member).collect();
        let mut config = ClientConfig::new(self.id, members, self.authority.issue(&subject).unwrap());
        config.options.connect_time_max = WATCHDOG;
        config.options.request_time_max = WATCHDOG;
        ClientConfig { prefer: Some(NodeId(1)), ..config }
    }
}

/// Serves one request after the other.
async fn serve(listener: ClientListener, mut script: impl FnMut(&Request) -> Reply) {
    while let Some(request) = listener.accept().await {
        let asked = Request::decode_parts(request.header, request.body).unwrap();
        let Reply::Respond(response): Reply = script(&asked) else { panic!("only answers are scripted here") };
        let response: Response = response;
        let (header, body) = response.encode().unwrap().into_parts();
        let _client_gone = request.responder.respond(header, body).await;
    }
}

#[tokio::test]
async fn a_client_talks_to_a_node_over_quic_though_another_is_not_there() {
    let cluster = Cluster::new(1);
    let (transport, listener) = cluster.start(2);
    let hello = block("hello");
    let serving = tokio::spawn(serve(listener, honest(3, std::slice::from_ref(&hello))));
    let config = cluster.config(&[(1, cluster.nobody()), (2, transport.local_address().into())]);
    let client = Client::connect(config).await.unwrap();
    client.put(hello.clone()).await.unwrap();
    assert_eq!(client.get(hello.multihash(), Consistency::Confirmed).await.unwrap(), Some(hello));
    client.close().await;
    serving.abort();
    transport.close().await;
}

#[tokio::test]
async fn a_closed_port_is_known_before_the_handshake_times_out() {
    let cluster = Cluster::new(1);
    let error = Client::connect(cluster.config(&[(1, cluster.nobody())])).await.unwrap_err();
    let ConnectError::Unreachable { source, .. } = error else { panic!("{error}") };
    assert!(matches!(source.members[0].failure, MemberFailureKind::NobodyListens), "{source}");
}

#[tokio::test(start_paused = true)]
async fn a_client_does_not_wait_for_a_closed_port() {
    let hello = block("hello");
    let begun = Instant::now();
    let cluster = scripted::Cluster::new([1, 2].map(|_| honest(3, std::slice::from_ref(&hello))));
    cluster.becomes(1, Life::Killed);
    let client = cluster.client();
    client.reach(Duration::from_secs(5)).await.unwrap();
    client.put(hello.clone()).await.unwrap();
    assert_eq!(client.get(hello.multihash(), Consistency::Confirmed).await.unwrap(), Some(hello));
    cluster.becomes(2, Life::Killed);
    let error = cluster.client().reach(Duration::from_secs(5)).await.unwrap_err();
    assert!(matches!(error.members[0].failure, MemberFailureKind::NobodyListens), "{error}");
    assert!(begun.elapsed() < Duration::from_secs(4), "took {:?}", begun.elapsed());
}

#[tokio::test]
async fn a_member_that_takes_no_more_handshakes_is_busy() {
    let cluster = Cluster::new(1);
    let limits = QuicLimits { handshakes_per_address_max: 0, ..QuicLimits::default() };
    let (transport, _listener) = cluster.start_with(1, limits);
    let config = cluster.config(&[(1, transport.local_address().into())]);
    let dialer = QuicDialer { cluster: config.cluster, credentials: config.credentials };
    let failure = dialer.dial(&config.members[0]).await.unwrap_err();
    assert!(matches!(failure, MemberFailureKind::Busy), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn a_busy_member_is_dialled_again_until_the_timeout() {
    let cluster = scripted::Cluster::new([honest(3, &[])]);
    cluster.becomes(1, Life::RefusesHandshakes);
    let time_max = Duration::from_secs(5);
    let begun = Instant::now();
    let error = cluster.client().reach(time_max).await.unwrap_err();
    assert!(matches!(error.members[0].failure, MemberFailureKind::Busy), "{error}");
    assert!(begun.elapsed() >= time_max, "the client gave up after {:?}", begun.elapsed());

    let client = cluster.client();
    let recover = async {
        sleep(time_max / 5).await;
        cluster.becomes(1, Life::Up);
    };
    tokio::join!(client.reach(time_max), recover).0.unwrap();
}

#[tokio::test]
async fn another_node_at_the_address_is_not_asked() {
    let cluster = Cluster::new(1);
    let (transport, _listener) = cluster.start(2);
    let error = Client::connect(cluster.config(&[(1, transport.local_address().into())])).await.unwrap_err();
    let ConnectError::Unreachable { source, .. } = error else { panic!("{error}") };
    assert!(matches!(source.members[0].failure, MemberFailureKind::OtherNode { found: NodeId(2) }), "{source}");
}

#[tokio::test]
async fn credentials_of_a_node_or_of_another_cluster_are_refused_before_anything_is_sent() {
    let cluster = Cluster::new(1);
    let other = Cluster::new(2);
    let mut config = cluster.config(&[(1, cluster.nobody())]);
    config.credentials = other.config(&[]).credentials;
    assert!(matches!(Client::connect(config).await, Err(ConnectError::WrongSubject { .. })));

    let subject = Subject::Node { cluster: cluster.id, node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]) };
    let mut config = cluster.config(&[(1, cluster.nobody())]);
    config.credentials = cluster.authority.issue(&subject).unwrap();
    assert!(matches!(Client::connect(config).await, Err(ConnectError::WrongSubject { .. })));
}

#[tokio::test]
async fn a_member_that_moved_is_found_where_another_one_says_that_it_listens() {
    let cluster = Cluster::new(1);
    let (first, of_first) = cluster.start(1);
    let (second, of_second) = cluster.start(2);
    let moved = first.local_address();
    let names_it = move |_: &Request| {
        let OperationResult::Status(mut status) = status(7, &[1, 2]) else { unreachable!() };
        status.groups[0].members[0].address = Some(moved);
        success_reply(7, OperationResult::Status(status))
    };
    let serving = [tokio::spawn(serve(of_first, names_it)), tokio::spawn(serve(of_second, names_it))];
    let client =
        Client::connect(cluster.config(&[(1, cluster.nobody()), (2, second.local_address().into())])).await.unwrap();
    let found = client.status_all().await;
    assert!(found.iter().all(|(_, said)| said.is_ok()), "{found:?}");
    assert_eq!(found[0].0.address, moved.into());
    client.close().await;
    serving.iter().for_each(tokio::task::JoinHandle::abort);
}

/// Turns a hang into a failure.
const WATCHDOG: Duration = Duration::from_secs(120);
