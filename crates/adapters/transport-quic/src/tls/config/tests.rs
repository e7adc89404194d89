use blockraft_types::{ClusterId, Incarnation, NodeId};
#[cfg(not(feature = "ring"))]
use rustls::crypto::aws_lc_rs::{DEFAULT_CIPHER_SUITES, DEFAULT_KX_GROUPS};
#[cfg(feature = "ring")]
use rustls::crypto::ring::{DEFAULT_CIPHER_SUITES, DEFAULT_KX_GROUPS};
use rustls::{ClientConfig, ServerConfig};

use crate::pki::authority::Authority;
use crate::subject::Subject;
use crate::tls::config::{PEER_ALPN, client, server};

fn both_ends() -> (ServerConfig, ClientConfig) {
    let cluster = ClusterId::from_bytes([1; 16]);
    let subject = Subject::Node { cluster, node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]) };
    let credentials = Authority::generate(cluster).unwrap().issue(&subject).unwrap();
    (server(&credentials, cluster).unwrap(), client(&credentials, cluster, PEER_ALPN).unwrap())
}

#[test]
fn early_data_tickets_and_resumption_are_off_at_both_ends() {
    let (server, client) = both_ends();
    assert_eq!((server.max_early_data_size, server.send_tls13_tickets), (0, 0));
    assert!(!server.session_storage.can_cache());
    assert!(!client.enable_early_data);
    assert_eq!(format!("{:?}", client.resumption).matches("NoClientSessionStorage").count(), 1);
}

#[test]
fn both_ends_offer_the_default_cipher_suites_and_key_exchanges_of_rustls() {
    let (server, client) = both_ends();
    for provider in [server.crypto_provider(), client.crypto_provider()] {
        assert_eq!(provider.cipher_suites, DEFAULT_CIPHER_SUITES);
        assert_eq!(
            Vec::from_iter(provider.kx_groups.iter().map(|group| group.name())),
            Vec::from_iter(DEFAULT_KX_GROUPS.iter().map(|group| group.name()))
        );
    }
}
