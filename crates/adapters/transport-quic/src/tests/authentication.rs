//! Admitted and refused identities, with a reason per refusal and without effect on honest traffic.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use blockraft_transport::{Incoming, Peer, SendError, Transport};
use blockraft_types::{ClusterId, Incarnation, NodeId};
use tokio::task::JoinSet;

use crate::client::connection::{ClientConnection, ConnectError};
use crate::endpoint::{self, ConnectionPurpose, ResetKey};
use crate::hello::{ConnectionLane, Hello};
use crate::peer::handshake::{LaneConnection, SERVER_NAME};
use crate::peer::pairing::LanePairingTable;
use crate::pki::authority::{Authority, CertificateValidity};
use crate::pki::credentials::{Credentials, CredentialsError};
use crate::policy::{IdentityPolicy, IdentityRefusal};
use crate::refusal::ConnectionCloseReason;
use crate::tests::harness::{CLUSTER, Cluster, Node, failure, limits, loopback, peer, soon, start, subject};
use crate::tests::revoked_keys::key;
use crate::tls;
use crate::transport::{BindError, QuicConfig, QuicTransport};

/// An intruder's raw QUIC connection to `node`.
async fn raw(
    node: &Node,
    credentials: &Credentials,
    protocol: &[u8],
) -> Result<(quinn::Endpoint, quinn::Connection), quinn::ConnectionError> {
    let tls = tls::config::client(credentials, CLUSTER, protocol).unwrap();
    let config = endpoint::client_config(tls, ConnectionPurpose::Bulk, &limits()).unwrap();
    raw_with(node, config).await
}

async fn raw_with(
    node: &Node,
    config: quinn::ClientConfig,
) -> Result<(quinn::Endpoint, quinn::Connection), quinn::ConnectionError> {
    let limits = limits();
    let endpoint = endpoint::endpoint(loopback(), &ResetKey::from_bytes([9; 64]), None, &limits).unwrap().0;
    let connecting = endpoint.connect_with(config, node.transport.local_address(), SERVER_NAME).unwrap();
    let connection = soon("an answer", connecting).await?;
    Ok((endpoint, connection))
}

/// Sends bytes as a Hello on a connection of node 2, and returns the code of the close.
async fn said(node: &Node, cluster: &Cluster, hello: &[u8]) -> Option<ConnectionCloseReason> {
    ConnectionCloseReason::of(&close_after(node, cluster, hello).await)
}

async fn close_after(node: &Node, cluster: &Cluster, hello: &[u8]) -> quinn::ConnectionError {
    let credentials = cluster.credentials(peer(2, 1));
    let (_endpoint, connection) = raw(node, &credentials, tls::config::PEER_ALPN).await.unwrap();
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    send.write_all(&(hello.len() as u16).to_be_bytes()).await.unwrap();
    send.write_all(hello).await.unwrap();
    soon("a close", connection.closed()).await
}

/// Checks that honest nodes can still exchange frames after an attack.
async fn honest_traffic_flows(node: &Node, cluster: &Cluster) {
    let honest = cluster.start(peer(7, 1));
    honest.dial(node, 1);
    honest.expect(Incoming::Connected(peer(1, 1))).await;
    honest.transport.send(NodeId(1), "honest".into()).unwrap();
    node.expect(Incoming::Connected(peer(7, 1))).await;
    node.expect(Incoming::Message { from: peer(7, 1), frame: "honest".into() }).await;
}

#[tokio::test]
async fn a_node_of_another_authority_is_refused_by_both_ends() {
    let cluster = Cluster::new();
    let other_cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let intruder = other_cluster.start(peer(2, 1));
    intruder.dial(&node, 1);
    node.refuses(ConnectionCloseReason::Handshake).await;
    node.dial(&intruder, 2);
    intruder.refuses(ConnectionCloseReason::Handshake).await;
    honest_traffic_flows(&node, &cluster).await;
    assert_eq!(intruder.transport.send(NodeId(1), "x".into()), Err(SendError::NotConnected { peer: NodeId(1) }));
}

/// The same authority key signs for another cluster's name: the name alone has to decide.
#[tokio::test]
async fn a_name_of_another_cluster_is_refused_although_the_signature_is_good() {
    let cluster = Cluster::new();
    let other = ClusterId::from_bytes([0xdd; 16]);
    let certificate = cluster.authority.certificate_pem().to_owned();
    let key = cluster.authority.key_pem();
    let twisted = Authority::from_pem(other, &certificate, &key).unwrap();
    let twisted = twisted.issue(&subject(other, peer(2, 1))).unwrap();
    let node = cluster.start(peer(1, 1));
    let refused = match raw(&node, &twisted, tls::config::PEER_ALPN).await {
        Err(_) => true,
        Ok((_endpoint, connection)) => ConnectionCloseReason::of(&soon("a close", connection.closed()).await).is_some(),
    };
    assert!(refused);
    node.refuses(ConnectionCloseReason::Handshake).await;
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn dialling_a_member_without_an_identity_is_no_fault() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let empty = cluster.start(peer(0, 1));
    node.dial(&empty, 2);
    node.refuses(ConnectionCloseReason::Closing).await;
    assert!(!node.transport.refusals().into_keys().any(ConnectionCloseReason::is_fault));
}

#[tokio::test]
async fn the_dialler_refuses_another_node_than_the_expected_one() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let other = cluster.start(peer(3, 1));
    node.transport.set_peer(NodeId(2), Some(other.address()));
    // Node 1 asks for node 2 at the address of node 3, and node 3 responds truthfully.
    node.refuses(ConnectionCloseReason::UnexpectedNode).await;
    assert_eq!(node.transport.send(NodeId(2), "x".into()), Err(SendError::NotConnected { peer: NodeId(2) }));
}

#[tokio::test]
async fn dialling_a_replaced_member_is_no_fault_and_keeps_the_connection_to_its_successor() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let successor = cluster.start(peer(4, 1));
    node.dial(&successor, 4);
    node.expect(Incoming::Connected(peer(4, 1))).await;
    successor.expect(Incoming::Connected(peer(1, 1))).await;
    for dialler in [&node, &successor] {
        dialler.dial(&successor, 3);
        assert_eq!(failure(dialler, 3).await, format!("another node responds at {}", successor.address()));
    }
    node.transport.send(NodeId(4), "x".into()).expect("still connected");
    successor.expect(Incoming::Message { from: peer(1, 1), frame: "x".into() }).await;
    for refusals in [node.transport.refusals(), successor.transport.refusals()] {
        assert!(!refusals.keys().any(|refusal| refusal.is_fault()), "{refusals:?}");
    }
}

#[tokio::test]
async fn nodes_that_dial_each_other_at_once_blame_nobody() {
    let cluster = Cluster::new();
    let mut nodes = Vec::new();
    for round in 1..=20 {
        let one = cluster.start(peer(1, round));
        let other = cluster.start(peer(2, round));
        one.dial(&other, 2);
        other.dial(&one, 1);
        one.expect(Incoming::Connected(peer(2, round))).await;
        other.expect(Incoming::Connected(peer(1, round))).await;
        for node in [one, other] {
            let refusals = node.transport.refusals();
            assert!(!refusals.keys().any(|refusal| refusal.is_fault()), "round {round}: {refusals:?}");
            nodes.push(node);
        }
    }
    // Each close may take a second.
    JoinSet::from_iter(nodes.into_iter().map(|node| async move { node.transport.close().await })).join_all().await;
}

/// Both nodes dialled at once, and the other connection was faster: no error, and no warning.
#[tokio::test]
async fn a_dialler_that_needs_its_connection_no_more_is_not_blamed() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let credentials = cluster.credentials(peer(2, 1));
    let (_endpoint, connection) = raw(&node, &credentials, tls::config::PEER_ALPN).await.unwrap();
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    send.write_all(&[0]).await.unwrap();
    ConnectionCloseReason::Settled.close(&connection);
    node.refuses(ConnectionCloseReason::Settled).await;
    assert!(!node.transport.refusals().contains_key(&ConnectionCloseReason::MalformedHello));
}

/// The dialler closes one lane of an overtaken dial with a reason, and drops the other.
#[tokio::test]
async fn a_dialler_that_drops_its_connection_is_not_blamed() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let (_endpoint, connection) = raw(&node, &cluster.credentials(peer(2, 1)), tls::config::PEER_ALPN).await.unwrap();
    drop(connection);
    node.refuses(ConnectionCloseReason::Closing).await;
    assert!(!node.transport.refusals().contains_key(&ConnectionCloseReason::MalformedHello));
}

/// The ends of dropped streams may arrive before the close.
#[tokio::test]
async fn a_dialler_that_waits_for_the_response_no_more_is_not_blamed() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let credentials = cluster.credentials(peer(2, 1));
    let mut lanes = Vec::new();
    for _ in 0..2 {
        lanes.push(raw(&node, &credentials, tls::config::PEER_ALPN).await.unwrap());
    }
    for ((_, connection), lane) in lanes.iter().zip([ConnectionLane::Control, ConnectionLane::Bulk]) {
        let (mut send, receive) = connection.open_bi().await.unwrap();
        drop(receive);
        let hello = Hello::new(CLUSTER, peer(2, 1), lane, 1, &(1..=1)).encode();
        send.write_all(&[&(hello.len() as u16).to_be_bytes(), &hello[..]].concat()).await.unwrap();
    }
    node.refuses(ConnectionCloseReason::Closing).await;
    assert!(!node.transport.refusals().contains_key(&ConnectionCloseReason::MalformedHello));
}

#[tokio::test]
async fn a_single_lane_is_blamed_only_if_its_dialler_keeps_it_open() {
    let cluster = Cluster::new();
    let limits = limits();
    let bind = |server| endpoint::endpoint(loopback(), &ResetKey::from_bytes([9; 64]), server, &limits).unwrap().0;
    let server = tls::config::server(&cluster.credentials(peer(1, 1)), CLUSTER).unwrap();
    let server = bind(Some(endpoint::server_config(server, &limits).unwrap()));
    let dialler = bind(None);
    let tls = tls::config::client(&cluster.credentials(peer(2, 1)), CLUSTER, tls::config::PEER_ALPN).unwrap();
    let config = endpoint::client_config(tls, ConnectionPurpose::Bulk, &limits).unwrap();
    let settled = Some(ConnectionCloseReason::Settled.code());
    for (close, expected) in [
        (None, ConnectionCloseReason::MalformedHello),
        (settled, ConnectionCloseReason::Settled),
        (Some(0), ConnectionCloseReason::Closing),
    ] {
        let dialling = dialler.connect_with(config.clone(), server.local_addr().unwrap(), SERVER_NAME).unwrap();
        let accepting = async { server.accept().await.unwrap().await };
        let (dialled, connection) =
            soon("a connection", async { tokio::try_join!(dialling, accepting) }).await.unwrap();
        let mut streams = dialled.open_bi().await.unwrap();
        streams.0.write_all(&[0]).await.unwrap();
        let (send, receive) = soon("a stream", connection.accept_bi()).await.unwrap();
        if let Some(code) = close {
            dialled.close(code.into(), &[]);
            soon("a close", connection.closed()).await;
        }
        let half = LaneConnection {
            connection,
            send,
            receive,
            hello: Hello::new(CLUSTER, peer(2, 1), ConnectionLane::Bulk, 1, &(1..=1)),
        };
        assert_eq!(LanePairingTable::default().meet(half, Duration::ZERO).await.unwrap_err(), expected);
    }
}

#[tokio::test]
async fn a_clients_certificate_is_refused_on_the_peers_lane() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let credentials = cluster.client("mallory");
    let (_endpoint, connection) = raw(&node, &credentials, tls::config::PEER_ALPN).await.unwrap();
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    let hello = Hello::new(CLUSTER, peer(2, 1), ConnectionLane::Control, 1, &(1..=1)).encode();
    send.write_all(&(hello.len() as u16).to_be_bytes()).await.unwrap();
    send.write_all(&hello).await.unwrap();
    assert_eq!(
        ConnectionCloseReason::of(&soon("a close", connection.closed()).await),
        Some(ConnectionCloseReason::WrongRole)
    );
    node.refuses(ConnectionCloseReason::WrongRole).await;
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn a_nodes_certificate_is_refused_on_the_clients_lane() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let credentials = cluster.credentials(peer(2, 1));
    let (_endpoint, connection) = raw(&node, &credentials, tls::config::CLIENT_ALPN).await.unwrap();
    assert_eq!(
        ConnectionCloseReason::of(&soon("a close", connection.closed()).await),
        Some(ConnectionCloseReason::WrongRole)
    );
    node.refuses(ConnectionCloseReason::WrongRole).await;
}

/// A client's certificate must not pass for a node's at the dialling end.
#[tokio::test]
async fn a_server_with_a_clients_certificate_is_refused_by_who_dials_it() {
    let cluster = Cluster::new();
    let limits = limits();
    let tls = tls::config::server(&cluster.client("mallory"), CLUSTER).unwrap();
    let server = endpoint::server_config(tls, &limits).unwrap();
    let false_node = endpoint::endpoint(loopback(), &ResetKey::from_bytes([9; 64]), Some(server), &limits).unwrap().0;
    let address = false_node.local_addr().unwrap().into();
    let client = cluster.client("alice");
    let (accepted, refused) = tokio::join!(
        async { soon("a dial", false_node.accept()).await.unwrap().await },
        ClientConnection::connect(&address, &client, CLUSTER)
    );
    assert!(accepted.is_err());
    assert!(matches!(refused, Err(ConnectError::Handshake { .. })), "{refused:?}");
}

#[tokio::test]
async fn whoever_shows_no_certificate_is_refused() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let with = tls::config::client(&cluster.credentials(peer(2, 1)), CLUSTER, tls::config::PEER_ALPN).unwrap();
    let mut without = with.clone();
    without.client_auth_cert_resolver = Arc::new(NoCertificate);
    let config = endpoint::client_config(without, ConnectionPurpose::Control, &limits()).unwrap();
    if let Ok((_endpoint, connection)) = raw_with(&node, config).await {
        assert_eq!(
            ConnectionCloseReason::of(&soon("a close", connection.closed()).await),
            Some(ConnectionCloseReason::Handshake)
        );
    }
    node.refuses(ConnectionCloseReason::Handshake).await;
    honest_traffic_flows(&node, &cluster).await;
}

#[derive(Debug)]
struct NoCertificate;

impl rustls::client::ResolvesClientCert for NoCertificate {
    fn resolve(
        &self,
        _root_hint_subjects: &[&[u8]],
        _schemes: &[rustls::SignatureScheme],
    ) -> Option<Arc<rustls::sign::CertifiedKey>> {
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

#[tokio::test]
async fn a_certificate_is_refused_before_and_after_its_time() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let now = SystemTime::now();
    let hour = Duration::from_secs(3_600);
    let year = Duration::from_secs(365 * 86_400);
    let expired = CertificateValidity { from: now - year, until: now - hour };
    let future = CertificateValidity { from: now + hour, until: now + year };
    for (refusals, validity) in [(1, expired), (2, future)] {
        let credentials = cluster.authority.issue_for(&subject(CLUSTER, peer(2, 1)), validity).unwrap();
        if let Ok((_endpoint, connection)) = raw(&node, &credentials, tls::config::PEER_ALPN).await {
            assert_eq!(
                ConnectionCloseReason::of(&soon("a close", connection.closed()).await),
                Some(ConnectionCloseReason::Handshake)
            );
        }
        node.refuses(ConnectionCloseReason::Handshake).await;
        assert_eq!(node.transport.refusals().get(&ConnectionCloseReason::Handshake), Some(&refusals));
    }
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn another_protocol_is_refused() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    for protocol in [&b"h3"[..], b"blockraft-peer/2"] {
        let refused = raw(&node, &cluster.credentials(peer(2, 1)), protocol).await;
        assert!(refused.is_err());
    }
    node.refuses(ConnectionCloseReason::Handshake).await;
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn a_hello_that_disagrees_with_the_certificate_is_refused() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let of = |cluster, peer| Hello::new(cluster, peer, ConnectionLane::Control, 1, &(1..=1)).encode();
    let other_incarnation = Peer { incarnation: Incarnation::from_bytes([0xee; 16]), ..peer(2, 1) };
    for hello in
        [of(ClusterId::from_bytes([0xdd; 16]), peer(2, 1)), of(CLUSTER, peer(3, 1)), of(CLUSTER, other_incarnation)]
    {
        assert_eq!(said(&node, &cluster, &hello).await, Some(ConnectionCloseReason::HelloDisagrees));
    }
    assert_eq!(node.transport.refusals().get(&ConnectionCloseReason::HelloDisagrees), Some(&3));
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn a_hello_that_is_garbage_cut_or_too_large_is_refused() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let good = Hello::new(CLUSTER, peer(2, 1), ConnectionLane::Control, 1, &(1..=1)).encode();
    let mut later_version = good.clone();
    later_version[0] = 2;
    let trailing = [&good[..], &[0]].concat();
    for hello in [&[][..], &[0xff; 200], &good[..good.len() - 1], &trailing, &later_version, &[1; 5_000]] {
        assert_eq!(said(&node, &cluster, hello).await, Some(ConnectionCloseReason::MalformedHello));
    }
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn without_a_common_version_there_is_no_connection() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let hello = Hello::new(CLUSTER, peer(2, 1), ConnectionLane::Control, 1, &(2..=9)).encode();
    assert_eq!(said(&node, &cluster, &hello).await, Some(ConnectionCloseReason::NoCommonVersion));
    honest_traffic_flows(&node, &cluster).await;
}

/// Older releases don't know the number, and so show the error's text as the cause.
#[tokio::test]
async fn a_peer_with_only_older_versions_is_told_how_to_upgrade() {
    let cluster = Cluster::new();
    let node = start(QuicConfig { wire_versions: 14..=14, ..cluster.config(peer(1, 1)) });
    let hello = |versions| Hello::new(CLUSTER, peer(2, 1), ConnectionLane::Control, 1, &versions).encode();
    let close = close_after(&node, &cluster, &hello(1..=13)).await;
    assert_eq!(
        close.to_string(),
        "closed by peer: release too old: stop all members, and upgrade them together (code 17)"
    );
    node.refuses(ConnectionCloseReason::TooOld).await;
    // A rehearsal of a recovery offers version 0, and is no reason to stop the members.
    assert_eq!(said(&node, &cluster, &hello(0..=0)).await, Some(ConnectionCloseReason::NoCommonVersion));
}

#[derive(Debug)]
struct Knows {
    node: NodeId,
    incarnation: Incarnation,
    removed: NodeId,
}

impl IdentityPolicy for Knows {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        if peer.node == self.removed {
            return Err(IdentityRefusal::Removed);
        }
        if peer.node == self.node && peer.incarnation != self.incarnation {
            return Err(IdentityRefusal::OtherIncarnation);
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_wiped_and_a_removed_node_are_refused_by_policy_and_an_unknown_one_is_admitted() {
    let cluster = Cluster::new();
    let incarnation = Incarnation::from_bytes([0xaa; 16]);
    let mut config = cluster.config(peer(1, 1));
    config.policy = Arc::new(Knows { node: NodeId(2), incarnation, removed: NodeId(3) });
    let node = start(config);
    let wiped = cluster.start(peer(2, 1));
    let removed = cluster.start(peer(3, 1));
    wiped.dial(&node, 1);
    node.refuses(ConnectionCloseReason::OtherIncarnation).await;
    removed.dial(&node, 1);
    node.refuses(ConnectionCloseReason::Removed).await;
    let known = cluster.start(Peer { incarnation, ..peer(2, 2) });
    known.dial(&node, 1);
    node.expect(Incoming::Connected(Peer { incarnation, ..peer(2, 2) })).await;
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn a_removed_node_hears_of_its_removal_whatever_its_versions_and_key() {
    let cluster = Cluster::new();
    let policy = Arc::new(Knows { node: NodeId(3), incarnation: peer(3, 1).incarnation, removed: NodeId(2) });
    let config = |wire_versions| QuicConfig { wire_versions, policy: policy.clone(), ..cluster.config(peer(1, 1)) };
    let hello = |versions| Hello::new(CLUSTER, peer(2, 1), ConnectionLane::Control, 1, &versions).encode();
    let node = start(config(14..=14));
    for versions in [1..=13, 15..=16] {
        assert_eq!(said(&node, &cluster, &hello(versions)).await, Some(ConnectionCloseReason::Removed));
    }

    let credentials = cluster.credentials(peer(2, 1));
    node.transport.refuse_keys([key(&credentials)].into());
    let (reports, mut refusals) = tokio::sync::mpsc::unbounded_channel();
    let listens = Arc::new(Listens(reports));
    let revoked =
        start(QuicConfig { credentials, wire_versions: 14..=14, policy: listens, ..cluster.config(peer(2, 1)) });
    revoked.dial(&node, 1);
    assert_eq!(soon("a refusal", refusals.recv()).await, Some((NodeId(1), IdentityRefusal::Removed)));

    let rehearsal = start(config(0..=0));
    assert_eq!(said(&rehearsal, &cluster, &hello(14..=14)).await, Some(ConnectionCloseReason::NoCommonVersion));
}

#[cfg(mutations)]
#[test]
fn a_removal_that_a_version_hides_is_caught() {
    crate::mutations::choose(Some("VersionHidesRemoval"));
    assert!(std::panic::catch_unwind(a_removed_node_hears_of_its_removal_whatever_its_versions_and_key).is_err());
}

/// Admits all peers, and reports refusals by others.
#[derive(Debug)]
struct Listens(tokio::sync::mpsc::UnboundedSender<(NodeId, IdentityRefusal)>);

impl IdentityPolicy for Listens {
    fn admit(&self, _peer: Peer) -> Result<(), IdentityRefusal> {
        Ok(())
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        let _nobody_waits = self.0.send((node, reason));
    }
}

#[tokio::test]
async fn who_is_refused_by_policy_hears_by_whom_and_why() {
    let cluster = Cluster::new();
    let mut config = cluster.config(peer(1, 1));
    let incarnation = Incarnation::from_bytes([0xaa; 16]);
    config.policy = Arc::new(Knows { node: NodeId(2), incarnation, removed: NodeId(3) });
    let node = start(config);
    for (dialler, reason) in [(2, IdentityRefusal::OtherIncarnation), (3, IdentityRefusal::Removed)] {
        let (told, mut hears) = tokio::sync::mpsc::unbounded_channel();
        let mut config = cluster.config(peer(dialler, 1));
        config.policy = Arc::new(Listens(told));
        let refused = start(config);
        refused.dial(&node, 1);
        assert_eq!(soon("a judgement", hears.recv()).await, Some((NodeId(1), reason)));
    }
}

#[tokio::test]
async fn a_node_with_a_revoked_key_fences_nobody() {
    let cluster = Cluster::new();
    let credentials = cluster.credentials(peer(1, 1));
    let (reports, mut refusals) = tokio::sync::mpsc::unbounded_channel();
    let member = start(QuicConfig { policy: Arc::new(Listens(reports)), ..cluster.config(peer(2, 1)) });
    member.transport.refuse_keys([key(&credentials)].into());
    let policy = Arc::new(Knows { node: NodeId(3), incarnation: peer(3, 1).incarnation, removed: NodeId(2) });
    let revoked = start(QuicConfig { credentials, policy, ..cluster.config(peer(1, 1)) });
    member.dial(&revoked, 1);
    revoked.refuses(ConnectionCloseReason::Removed).await;
    let reason = failure(&member, 1).await;
    assert!(refusals.try_recv().is_err(), "{reason}");

    member.transport.refuse_keys([].into());
    assert_eq!(soon("a refusal", refusals.recv()).await, Some((NodeId(1), IdentityRefusal::Removed)));
}

#[cfg(mutations)]
#[test]
fn a_revoked_key_that_fences_is_caught() {
    crate::mutations::choose(Some("RevokedKeyFences"));
    assert!(std::panic::catch_unwind(a_node_with_a_revoked_key_fences_nobody).is_err());
}

#[tokio::test]
async fn policy_is_asked_by_the_dialler_too() {
    let cluster = Cluster::new();
    let mut config = cluster.config(peer(1, 1));
    config.policy =
        Arc::new(Knows { node: NodeId(2), incarnation: Incarnation::from_bytes([0xaa; 16]), removed: NodeId(9) });
    let node = start(config);
    let wiped = cluster.start(peer(2, 1));
    node.dial(&wiped, 2);
    node.refuses(ConnectionCloseReason::OtherIncarnation).await;
}

#[tokio::test]
async fn a_node_with_our_own_id_is_refused() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let double = cluster.start(peer(1, 2));
    double.transport.set_peer(NodeId(1), Some(node.address()));
    node.refuses(ConnectionCloseReason::Identity).await;
}

#[tokio::test]
async fn credentials_of_another_node_are_refused_before_listening() {
    let cluster = Cluster::new();
    let mut config = cluster.config(peer(1, 1));
    config.credentials = cluster.credentials(peer(2, 1));
    let refused = QuicTransport::bind(config).map(|_| ());
    assert!(
        matches!(refused, Err(BindError::Credentials { source: CredentialsError::OtherSubject { .. }, .. })),
        "{refused:?}"
    );
}

#[tokio::test]
async fn garbage_datagrams_are_dropped_and_honest_traffic_goes_on() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let socket = UdpSocket::bind(loopback()).unwrap();
    for number in 0..2_000u32 {
        let garbage: Vec<u8> = (0..number % 1_400).map(|at| (at * 131 + number * 7) as u8).collect();
        socket.send_to(&garbage, node.transport.local_address()).unwrap();
    }
    // The first byte of an Initial packet, then garbage.
    for byte in 0..=255 {
        let mut packet = vec![byte; 1_200];
        packet[..5].copy_from_slice(&[0xc0, 0, 0, 0, 1]);
        socket.send_to(&packet, node.transport.local_address()).unwrap();
    }
    honest_traffic_flows(&node, &cluster).await;
}

#[tokio::test]
async fn early_data_and_resumption_are_refused_on_a_second_connection_too() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let mut eager = tls::config::client(&cluster.credentials(peer(2, 1)), CLUSTER, tls::config::PEER_ALPN).unwrap();
    // A client that tries to resume and to send early data.
    eager.enable_early_data = true;
    eager.resumption = rustls::client::Resumption::in_memory_sessions(8);
    let config = endpoint::client_config(eager, ConnectionPurpose::Control, &limits()).unwrap();
    for _ in 0..2 {
        let limits = limits();
        let endpoint = endpoint::endpoint(loopback(), &ResetKey::from_bytes([9; 64]), None, &limits).unwrap().0;
        let connecting = endpoint.connect_with(config.clone(), node.transport.local_address(), SERVER_NAME).unwrap();
        let Err(connecting) = connecting.into_0rtt() else { panic!("early data was possible") };
        let connection = soon("a full handshake", connecting).await.unwrap();
        // After a round trip, a ticket would have arrived.
        let (mut send, _receive) = connection.open_bi().await.unwrap();
        send.write_all(&[0, 1, 0xff]).await.unwrap();
        soon("a close", connection.closed()).await;
    }
}

#[tokio::test]
async fn an_authority_read_back_from_its_pem_issues_for_the_same_cluster() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let certificate = cluster.authority.certificate_pem().to_owned();
    let key = cluster.authority.key_pem();
    let authority = Authority::from_pem(CLUSTER, &certificate, &key).unwrap();
    honest_traffic_flows(&node, &Cluster { id: CLUSTER, authority }).await;
}
