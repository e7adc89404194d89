//! Connections between nodes and clients of two authorities, while one succeeds the other.

use crate::client::connection::ClientConnection;
use crate::pki::authority::Authority;
use crate::pki::credentials::Credentials;
use crate::tests::harness::{CLUSTER, Cluster, Node, peer, soon, start};
use crate::transport::QuicConfig;

fn cluster(authority: Authority) -> Cluster {
    Cluster { id: CLUSTER, authority }
}

/// A node with the given credentials.
fn node(credentials: Credentials) -> Node {
    start(QuicConfig { credentials, ..Cluster::new().config(peer(1, 1)) })
}

/// Whether node and client accept each other.
async fn meet(node: &Node, client: &Credentials) -> bool {
    let Ok(connection) = soon("a connection", ClientConnection::connect(&node.address(), client, CLUSTER)).await else {
        return false;
    };
    // The node checks the certificate last, and reports the result over the connection.
    soon("an answer", connection.prove()).await.is_ok()
}

#[tokio::test]
async fn each_authority_in_a_bundle_is_trusted_by_both_ends_and_an_unknown_one_isnt() {
    let one = Cluster::new();
    let two = Cluster::new();
    let other_cluster = Cluster::new();
    let pem = |cluster: &Cluster| cluster.authority.certificate_pem().replace('\n', "\r\n");
    let bundle = format!("\u{feff}one:\r\n{}and two:\r\n{}", pem(&one), pem(&two));
    let trusting = |credentials: Credentials| Credentials { authority_pem: bundle.clone(), ..credentials };
    for (nodes, clients, expected) in [
        (&one, &two, true),
        (&two, &one, true),
        (&two, &two, true),
        (&one, &other_cluster, false),
        (&other_cluster, &one, false),
    ] {
        let node = node(trusting(nodes.credentials(peer(1, 1))));
        assert_eq!(meet(&node, &trusting(clients.client("alice"))).await, expected);
    }
}

#[tokio::test]
async fn whoever_trusts_the_old_authority_alone_gets_on_with_all_that_its_successor_issues() {
    let old = Cluster::new();
    let new = cluster(old.authority.succeed().unwrap());
    let of_old = node(old.credentials(peer(1, 1)));
    let of_new = node(new.credentials(peer(1, 1)));
    assert!(meet(&of_old, &new.client("alice")).await);
    assert!(meet(&of_new, &old.client("alice")).await);

    // Without the old authority's voucher, the certificate is refused.
    let alone = new.authority.without_predecessor(&new.client("alice"));
    assert!(!meet(&of_old, &alone).await);
    assert!(meet(&of_new, &alone).await);
}

#[tokio::test]
async fn a_running_node_goes_over_to_the_successor_and_drops_the_old_authority_at_last() {
    let old = Cluster::new();
    let mut new = cluster(old.authority.succeed().unwrap());
    let node = old.start(peer(1, 1));
    let before = old.client("alice");
    let between = new.client("alice");
    node.transport.renew(&new.credentials(peer(1, 1))).unwrap();
    assert!(meet(&node, &before).await);
    assert!(meet(&node, &between).await);

    new.authority.drop_predecessor();
    node.transport.renew(&new.credentials(peer(1, 1))).unwrap();
    assert!(!meet(&node, &before).await);
    assert!(meet(&node, &between).await);
    assert!(meet(&node, &new.client("alice")).await);
}
