//! Replacement of expired certificates while nodes are connected.

use std::time::{Duration, SystemTime};

use blockraft_transport::{Incoming, Transport};
use blockraft_types::NodeId;

use crate::client::connection::{ClientConnection, ConnectError};
use crate::pki::authority::CertificateValidity;
use crate::pki::credentials::{Credentials, CredentialsError, certificate_with_key};
use crate::refusal::ConnectionCloseReason;
use crate::tests::harness::{CLUSTER, Cluster, Node, peer, soon, start, subject};
use crate::transport::{BindError, QuicConfig};

/// A node's certificate that expired a day ago.
fn ended(cluster: &Cluster, node: u64) -> Credentials {
    let ago = |days: u64| SystemTime::now() - Duration::from_secs(days * 86_400);
    cluster
        .authority
        .issue_for(&subject(CLUSTER, peer(node, 1)), CertificateValidity { from: ago(2), until: ago(1) })
        .unwrap()
}

async fn connect(cluster: &Cluster, node: &Node) -> Result<ClientConnection, ConnectError> {
    let address = node.address();
    let credentials = cluster.client("alice");
    soon("a connection", ClientConnection::connect(&address, &credentials, CLUSTER)).await
}

#[tokio::test]
async fn a_node_whose_certificate_ended_is_reached_again_once_it_shows_a_new_one() {
    let cluster = Cluster::new();
    let node = start(QuicConfig { credentials: ended(&cluster, 1), ..cluster.config(peer(1, 1)) });
    let refused = connect(&cluster, &node).await.unwrap_err();
    assert!(refused.is_certificate_outdated(), "{refused:?}");
    let other = cluster.start(peer(2, 1));
    node.dial(&other, 2);
    other.refuses(ConnectionCloseReason::Handshake).await;

    node.transport.renew(&cluster.credentials(peer(1, 1))).unwrap();
    let client = connect(&cluster, &node).await.unwrap();
    assert!(client.certificate_validity().unwrap().days_left() > 0);
    other.expect(Incoming::Connected(peer(1, 1))).await;
}

#[tokio::test]
async fn connections_that_live_outlast_a_renewal_and_new_ones_see_it() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    one.dial(&two, 2);
    two.expect(Incoming::Connected(peer(1, 1))).await;
    one.expect(Incoming::Connected(peer(2, 1))).await;
    let until = |connection: &ClientConnection| connection.certificate_validity().unwrap().until;
    let before = connect(&cluster, &one).await.unwrap();
    let short =
        cluster.authority.issue_for(&subject(CLUSTER, peer(1, 1)), CertificateValidity::starting_now(7)).unwrap();
    let told = one.transport.certificate_ends().unwrap();
    one.transport.renew(&short).unwrap();
    let told_now = one.transport.certificate_ends().unwrap();
    assert!(told_now.node < told.node && told_now.authority == told.authority, "{told:?} {told_now:?}");
    assert!(until(&connect(&cluster, &one).await.unwrap()) < until(&before));
    assert!(before.is_open());
    one.transport.send(NodeId(2), "still connected".into()).unwrap();
    two.expect(Incoming::Message { from: peer(1, 1), frame: "still connected".into() }).await;
}

#[tokio::test]
async fn a_certificate_of_another_node_is_not_taken() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let refused = node.transport.renew(&cluster.credentials(peer(2, 1)));
    assert!(matches!(refused, Err(BindError::Credentials { source: CredentialsError::OtherSubject { .. }, .. })));
    connect(&cluster, &node).await.unwrap();
}

#[test]
fn a_key_carries_its_certificate_and_a_key_alone_carries_none() {
    let credentials = Cluster::new().credentials(peer(1, 1));
    assert_eq!(certificate_with_key(&credentials.key_pem), None);
    let both = credentials.key_and_certificate_pem();
    let certificate = certificate_with_key(&both).unwrap();
    assert_eq!(certificate.trim(), credentials.certificate_pem.trim());
    assert!(!certificate.contains("PRIVATE"));
    let read = Credentials { certificate_pem: certificate, key_pem: both, ..credentials };
    read.parse().unwrap();
}
