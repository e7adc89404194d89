//! Refusal of revoked keys, over loopback with certificates of a real authority.

use std::collections::BTreeSet;

use blockraft_transport::{Incoming, Transport};
use bytes::Bytes;

use crate::client::connection::ClientConnection;
use crate::pki::credentials::Credentials;
use crate::refusal::ConnectionCloseReason;
use crate::revoked_keys::{KeyFingerprint, ParseFingerprintError};
use crate::tests::harness::{CLUSTER, Cluster, Node, peer, soon, start};
use crate::transport::QuicConfig;

async fn connect(node: &Node, credentials: &Credentials) -> ClientConnection {
    soon("a connection", ClientConnection::connect(&node.address(), credentials, CLUSTER)).await.unwrap()
}

/// The node's reason to close the connection.
async fn closed(connection: &ClientConnection) -> Option<ConnectionCloseReason> {
    let asking = async { while connection.prove().await.is_ok() {} };
    soon("the connection is closed", asking).await;
    connection.refusal()
}

pub(super) fn key(credentials: &Credentials) -> KeyFingerprint {
    credentials.key_fingerprint().unwrap()
}

#[tokio::test]
async fn a_client_with_a_lost_key_is_refused_at_once_and_hears_why() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let lost = cluster.client("alice");
    let renewed = cluster.client("alice");
    let thief = connect(&node, &lost).await;
    let alice = connect(&node, &renewed).await;
    assert_eq!((thief.prove().await, alice.prove().await), (Ok(()), Ok(())));

    node.transport.refuse_keys(BTreeSet::from([key(&lost)]));
    assert_eq!(closed(&thief).await, Some(ConnectionCloseReason::LostKey));
    assert_eq!(closed(&connect(&node, &lost).await).await, Some(ConnectionCloseReason::LostKey));
    assert_eq!(node.transport.refusals().get(&ConnectionCloseReason::LostKey), Some(&2));
    assert_eq!(alice.prove().await, Ok(()), "a new key under the same name is another key");

    node.transport.refuse_keys(BTreeSet::new());
    assert_eq!(connect(&node, &lost).await.prove().await, Ok(()));
}

#[tokio::test]
async fn a_node_with_a_lost_key_is_cut_off_until_it_has_a_new_one() {
    let cluster = Cluster::new();
    let lost = cluster.credentials(peer(2, 1));
    let one = cluster.start(peer(1, 1));
    let two = start(QuicConfig { credentials: lost.clone(), ..cluster.config(peer(2, 1)) });
    one.dial(&two, 2);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    // Node 2 dials only once it is cut off. Of two dials at once, the slower could replace the first connection.
    two.dial(&one, 1);
    one.transport.refuse_keys(BTreeSet::from([key(&lost)]));
    one.expect(Incoming::Disconnected(peer(2, 1).node)).await;
    one.refuses(ConnectionCloseReason::LostKey).await;

    two.transport.renew(&cluster.credentials(peer(2, 1))).unwrap();
    one.expect(Incoming::Connected(peer(2, 1))).await;
    one.transport.send(peer(2, 1).node, Bytes::from_static(b"welcome back")).unwrap();
}

#[test]
fn a_fingerprint_is_that_of_openssl_and_survives_its_text() {
    // openssl pkey -pubin -outform DER | sha256sum, of the same key.
    let pem = include_str!("revoked_keys/certificate.pem").to_owned();
    let shown = Credentials { certificate_pem: pem, key_pem: String::new(), authority_pem: String::new() };
    let text = include_str!("revoked_keys/fingerprint.txt").trim();
    assert_eq!(key(&shown).to_string(), text);
    assert_eq!(text.to_uppercase().parse(), Ok(key(&shown)));
    for wrong in ["", "ab", "+1", &text[1..], &format!("{text}00"), &text.replace('a', "ä"), &text.replace('a', "+")] {
        assert_eq!(wrong.parse::<KeyFingerprint>(), Err(ParseFingerprintError), "{wrong:?}");
    }
}
