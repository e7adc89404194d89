//! The round trips of a QUIC handshake, counted without sockets or a running clock.

use std::iter;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::BytesMut;
use quinn_proto::{Connection, DatagramEvent, Endpoint, EndpointConfig};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::crypto::CryptoProvider;
use rustls::version::TLS13;
use rustls::{CipherSuite, ClientConfig, NamedGroup, RootCertStore, ServerConfig};

use crate::endpoint::{self, ConnectionPurpose};
use crate::peer::handshake::SERVER_NAME;
use crate::pki::authority::{AUTHORITY_DAYS, Authority, CertificateValidity, SUBJECT_DAYS};
use crate::pki::credentials::{Credentials, ParsedCredentials};
use crate::provider::provider;
use crate::tests::harness::{CLUSTER, limits, peer, subject};
use crate::tls::config::{PEER_ALPN, client, server};
use crate::tls::verifier::{MemberVerifier, NodeVerifier};

/// Certificates are longest during a CA rotation.
#[test]
fn a_handshake_takes_one_round_trip_also_during_a_rotation() {
    let authority = Authority::generate(CLUSTER).unwrap();
    for authority in [authority.succeed().unwrap(), authority] {
        assert_eq!(round_trips(member(&authority, 1).0, member(&authority, 2).1), 1);
    }
}

/// Until the dialler has proved its address, QUIC sends it at most three times the bytes that it has sent.
#[test]
fn a_chain_beyond_the_amplification_limit_costs_a_round_trip() {
    let authority = Authority::generate(CLUSTER).unwrap();
    let mut credentials = authority.issue(&subject(CLUSTER, peer(2, 1))).unwrap();
    credentials.certificate_pem += &authority.certificate_pem().repeat(16);
    assert_eq!(round_trips(member(&authority, 1).0, server(&credentials, CLUSTER).unwrap()), 2);
}

#[test]
fn a_member_of_0_7_0_connects_in_both_directions_whatever_the_key_types() {
    let p256 = || KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let stored = Authority::with_key(CLUSTER, p256(), CertificateValidity::starting_now(AUTHORITY_DAYS)).unwrap();
    let validity = CertificateValidity::starting_now(SUBJECT_DAYS);
    let credentials = stored.certify(&p256(), &subject(CLUSTER, peer(1, 1)), validity).unwrap();
    let (old_client, old_server) = member_of_0_7_0(&credentials);
    for authority in [stored.succeed().unwrap(), stored] {
        let (client, server) = member(&authority, 2);
        assert_eq!(round_trips(old_client.clone(), server), 1);
        // With ring, the old member asks for another key share.
        assert!(round_trips(client, old_server.clone()) <= 2);
    }
}

fn member(authority: &Authority, id: u64) -> (ClientConfig, ServerConfig) {
    let credentials = authority.issue(&subject(CLUSTER, peer(id, 1))).unwrap();
    (client(&credentials, CLUSTER, PEER_ALPN).unwrap(), server(&credentials, CLUSTER).unwrap())
}

/// Release 0.7.0 offers AES-128 first, and only two key exchanges.
fn member_of_0_7_0(credentials: &Credentials) -> (ClientConfig, ServerConfig) {
    let mut provider = CryptoProvider::clone(&provider());
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider.kx_groups.retain(|group| [NamedGroup::X25519, NamedGroup::secp256r1].contains(&group.name()));
    let provider = Arc::new(provider);
    let ParsedCredentials { certificates, key, authorities } = credentials.parse().unwrap();
    let mut trusted = RootCertStore::empty();
    trusted.add_parsable_certificates(authorities);
    let authorities = Arc::new(trusted);

    let verifier = MemberVerifier::new(CLUSTER.into(), Arc::clone(&authorities), Arc::clone(&provider)).unwrap();
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(&[&TLS13]).unwrap();
    let server = server.with_client_cert_verifier(Arc::new(verifier));
    let mut server = server.with_single_cert(certificates.clone(), key.clone_key()).unwrap();
    server.alpn_protocols = vec![PEER_ALPN.to_vec()];

    let verifier = NodeVerifier { clusters: CLUSTER.into(), authorities, provider: Arc::clone(&provider) };
    let client = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13]).unwrap();
    let client = client.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut client = client.with_client_auth_cert(certificates, key).unwrap();
    client.alpn_protocols = vec![PEER_ALPN.to_vec()];
    (client, server)
}

/// The round trips until the dialler may send data. Panics unless each end accepts the other.
fn round_trips(client: ClientConfig, server: ServerConfig) -> usize {
    let now = Instant::now();
    let client = endpoint::client_config(client, ConnectionPurpose::Control, &limits()).unwrap();
    let mut dialler = End::new(None, now);
    let mut listener = End::new(Some(endpoint::server_config(server, &limits()).unwrap()), now);
    dialler.connection = Some(dialler.endpoint.connect(now, client, remote(), SERVER_NAME).unwrap().1);
    let count = (1..=4).find(|_| {
        dialler.send_all(&mut listener);
        listener.send_all(&mut dialler);
        dialler.is_established()
    });
    dialler.send_all(&mut listener);
    assert!(listener.is_established(), "the listener accepts the dialler");
    count.expect("the dialler accepts the listener")
}

struct End {
    endpoint: Endpoint,
    connection: Option<Connection>,
    now: Instant,
}

impl End {
    fn new(server: Option<quinn::ServerConfig>, now: Instant) -> Self {
        let endpoint = Endpoint::new(Arc::new(EndpointConfig::default()), server.map(Arc::new), false, None);
        Self { endpoint, connection: None, now }
    }

    fn is_established(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| !connection.is_handshaking() && !connection.is_closed())
    }

    fn send_all(&mut self, to: &mut Self) {
        let connection = self.connection.as_mut().expect("a connection");
        let datagrams = iter::from_fn(|| {
            let mut bytes = Vec::new();
            connection.poll_transmit(self.now, 1, &mut bytes).map(|sent| BytesMut::from(&bytes[..sent.size]))
        });
        for datagram in datagrams {
            to.receive(datagram);
        }
    }

    fn receive(&mut self, datagram: BytesMut) {
        match self.endpoint.handle(self.now, remote(), None, None, datagram, &mut Vec::new()) {
            Some(DatagramEvent::NewConnection(incoming)) => {
                self.connection = Some(self.endpoint.accept(incoming, self.now, &mut Vec::new(), None).unwrap().1);
            }
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().expect("a connection").handle_event(event);
            }
            Some(DatagramEvent::Response(_)) | None => panic!("the datagram belongs to no connection"),
        }
    }
}

/// Each end's name for the other. Nothing is sent there.
fn remote() -> SocketAddr {
    ([127, 0, 0, 1], 1).into()
}
