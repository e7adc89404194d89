//! The causes that a transport gives for a peer that it can't connect to.

use std::time::Duration;

use blockraft_transport::{ConnectFailure, Incoming, PeerProbeOutcome, Transport};
use blockraft_types::NodeId;
use tokio::net::UdpSocket;

use crate::limits::QuicLimits;
use crate::tests::harness::{Cluster, failure, loopback, peer, start};
use crate::transport::QuicConfig;

#[tokio::test]
async fn a_silent_address_is_named() {
    let limits = QuicLimits { handshake_time_max: Duration::from_millis(50), ..QuicLimits::default() };
    let node = start(QuicConfig { limits, ..Cluster::new().config(peer(1, 1)) });
    let silent = UdpSocket::bind(loopback()).await.unwrap();
    let address = silent.local_addr().unwrap();
    node.transport.set_peer(NodeId(2), Some(address.into()));
    assert_eq!(failure(&node, 2).await, format!("no response over UDP at {address}"));
}

#[tokio::test]
async fn a_wrong_peer_is_described_until_the_right_one_connects() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    let three = cluster.start(peer(3, 1));
    let foreign = Cluster::new().start(peer(2, 1));
    let empty = cluster.start(peer(0, 1));
    let newer = start(QuicConfig { wire_versions: 9..=9, ..cluster.config(peer(2, 1)) });
    for (wrong, cause) in [
        (&foreign, "it uses another cluster's secret or CA".to_owned()),
        (&newer, "this node's release is too old for it: stop all members, and upgrade them together".to_owned()),
        (&empty, ConnectFailure::NotAdmitted.to_string()),
        (&three, format!("another node responds at {}", three.address())),
    ] {
        one.dial(wrong, 2);
        assert_eq!(failure(&one, 2).await, cause);
    }
    two.dial(&one, 1);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    assert_eq!(one.transport.connect_failure(NodeId(2)), None);
}

/// Release 0.5.0 offers the versions up to 13, and 0.7.0 those up to 14.
#[tokio::test]
async fn only_a_peer_without_the_current_version_gets_advice_to_upgrade() {
    let cluster = Cluster::new();
    let offering = |id, wire_versions| start(QuicConfig { wire_versions, ..cluster.config(peer(id, 1)) });
    let current = offering(1, 14..=14);
    let too_old = offering(2, 1..=13);
    current.dial(&too_old, 2);
    let cause = failure(&current, 2).await;
    assert!(cause.ends_with("if it runs an older release, stop all members, and upgrade them together"), "{cause}");

    let dialled = offering(3, 1..=14);
    let dialling = offering(4, 1..=14);
    current.dial(&dialled, 3);
    current.expect(Incoming::Connected(peer(3, 1))).await;
    dialling.dial(&current, 1);
    current.expect(Incoming::Connected(peer(4, 1))).await;
    assert_eq!([3, 4].map(|id| current.transport.wire_version(NodeId(id))), [14, 14]);
}

#[tokio::test]
async fn a_peer_without_an_identity_is_reported_as_not_admitted() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let empty = cluster.start(peer(0, 1));
    one.dial(&empty, 2);
    failure(&one, 2).await;
    assert_eq!(one.transport.connect_error(NodeId(2)), Some(ConnectFailure::NotAdmitted));
}

#[tokio::test]
async fn an_address_of_another_ip_version_is_named_with_advice() {
    let node = Cluster::new().start(peer(1, 1));
    node.transport.set_peer(NodeId(2), Some("[::1]:1".parse().unwrap()));
    let cause = "this node's socket can't send to [::1]:1: use either IPv4 or IPv6 addresses for all members";
    assert_eq!(failure(&node, 2).await, cause);
}

#[tokio::test]
async fn a_probe_tells_who_responds_and_leaves_the_connection_alone() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    one.dial(&two, 2);
    two.expect(Incoming::Connected(peer(1, 1))).await;
    for (node, identity) in [(&one, peer(1, 1)), (&two, peer(2, 1))] {
        let reached = PeerProbeOutcome::Reached { node: identity.node, incarnation: identity.incarnation };
        assert_eq!(one.transport.probe(&node.address()).await, reached);
    }
    let foreign = Cluster::new().start(peer(2, 1));
    let cause = ConnectFailure::Other("it uses another cluster's secret or CA".to_owned());
    assert_eq!(one.transport.probe(&foreign.address()).await, PeerProbeOutcome::Failed(cause));

    one.expect(Incoming::Connected(peer(2, 1))).await;
    one.transport.send(NodeId(2), "still here".into()).unwrap();
    two.expect(Incoming::Message { from: peer(1, 1), frame: "still here".into() }).await;
}
