//! The provider of cryptography that the crate's features select. With both it is ring, as in quinn.

use std::sync::Arc;

#[cfg(all(feature = "aws-lc-rs", not(feature = "ring")))]
pub(crate) use aws_lc_rs::{digest, hkdf, hmac, signature};
#[cfg(feature = "ring")]
pub(crate) use ring::{digest, hkdf, hmac, signature};
use rustls::crypto::CryptoProvider;
#[cfg(all(feature = "aws-lc-rs", not(feature = "ring")))]
use rustls::crypto::aws_lc_rs::{self as library, cipher_suite, kx_group};
#[cfg(feature = "ring")]
use rustls::crypto::ring::{self as library, cipher_suite, kx_group};

#[cfg(not(any(feature = "ring", feature = "aws-lc-rs")))]
compile_error!("blockraft-transport-quic needs one of its features `ring` and `aws-lc-rs`");

/// Offers the same ciphers and key exchanges with either library, whatever features of rustls the host enables.
///
/// AES-128-GCM comes first: rustls's own first choice, AES-256, costs more and protects no better here.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let cipher_suites = vec![
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS13_AES_256_GCM_SHA384,
        cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
    ];
    // A rustls server would insist on P-384 if both sides had it, at the cost of another round trip.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    #[cfg_attr(feature = "ring", expect(deprecated, reason = "ring has no post-quantum key exchange"))]
    let defaults = library::default_provider();
    Arc::new(CryptoProvider { cipher_suites, kx_groups, ..defaults })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::server::ServerConnection;
    use rustls::version::TLS13;
    use rustls::{ClientConfig, ClientConnection, HandshakeKind, RootCertStore, ServerConfig};

    use super::provider;

    #[test]
    fn a_server_accepts_the_key_share_of_the_first_message() {
        let own = rcgen::generate_simple_self_signed(["member".to_owned()]).unwrap();
        let server = ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).unwrap();
        let server = server.with_no_client_auth();
        let server = server.with_single_cert(vec![own.cert.der().clone()], own.signing_key.into()).unwrap();
        let mut server = ServerConnection::new(Arc::new(server)).unwrap();
        let client = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).unwrap();
        let client = client.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
        let mut client = ClientConnection::new(Arc::new(client), "member".try_into().unwrap()).unwrap();

        let mut hello = Vec::new();
        client.write_tls(&mut hello).unwrap();
        server.read_tls(&mut hello.as_slice()).unwrap();
        server.process_new_packets().unwrap();
        assert_eq!(server.handshake_kind(), Some(HandshakeKind::Full));
    }
}
