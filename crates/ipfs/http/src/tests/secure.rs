//! A server that other machines could reach, and a client with TLS and a token.

use std::net::SocketAddr;
use std::sync::Arc;

use blockraft_catalog::ReferenceChange;
use blockraft_node::{Consistency, Node};
use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustls::crypto::ring;
use rustls::{ClientConfig, DEFAULT_VERSIONS, RootCertStore, SupportedProtocolVersion};
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::caller::AddressScope;
use crate::tests::client::{TestResponse, exchange, request};
use crate::tests::site::Site;
use crate::{HttpConfig, TlsCertificate, Token, TokenName, TokenScope};

pub(crate) struct Secure {
    pub(crate) site: Site,
    pub(crate) tls: TlsCertificate,
    pub(crate) trusted: CertificateDer<'static>,
}

/// A certificate for `node.example`, and the PEM texts of certificate and key.
pub(crate) fn certificate() -> (CertificateDer<'static>, String, String) {
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["node.example".to_owned()]).unwrap();
    (cert.der().clone(), cert.pem(), signing_key.serialize_pem())
}

impl Secure {
    pub(crate) async fn new(change: impl FnOnce(&mut HttpConfig)) -> Self {
        let (trusted, certificate, key) = certificate();
        let tls = TlsCertificate::new(&certificate, &key).unwrap();
        let mut config = HttpConfig::new("1.2.3");
        config.tls = Some(tls.clone());
        change(&mut config);
        Self { site: Site::reached_from(AddressScope::Elsewhere, 1, config).await, tls, trusted }
    }

    pub(crate) async fn connect(&self, address: SocketAddr, protocol: &str) -> TlsStream<TcpStream> {
        connect(address, &self.trusted, protocol).await
    }

    /// Sends a request with headers such as `Accept: text/html`.
    pub(crate) async fn ask(&self, address: SocketAddr, method: &str, target: &str, headers: &[&str]) -> TestResponse {
        let stream = self.connect(address, "http/1.1").await;
        exchange(stream, method, request(method, target, headers).as_bytes()).await
    }

    /// Posts a command with the token, and with `file` as the upload.
    pub(crate) async fn post(&self, token: &str, command: &str, file: &[u8]) -> TestResponse {
        let stream = self.connect(self.site.api, "http/1.1").await;
        exchange(stream, "POST", &upload(command, &[&format!("Authorization: Bearer {token}")], file)).await
    }

    /// The bytes of all blocks.
    pub(crate) async fn bytes(&self) -> u64 {
        self.site.access.node.count(Consistency::Linearizable).await.unwrap().value.bytes
    }
}

/// A request with one file.
pub(crate) fn upload(command: &str, headers: &[&str], file: &[u8]) -> Vec<u8> {
    let head = b"--line\r\nContent-Disposition: form-data; name=\"file\"; filename=\"\"\r\n\r\n";
    let body = [head, file, b"\r\n--line--\r\n"].concat();
    let length = format!("Content-Length: {}", body.len());
    let form = "Content-Type: multipart/form-data; boundary=line";
    let headers = [headers, &[&length, form]].concat();
    [request("POST", &format!("/api/v0/{command}"), &headers).into_bytes(), body].concat()
}

pub(crate) async fn connect(
    address: SocketAddr,
    trusted: &CertificateDer<'static>,
    protocol: &str,
) -> TlsStream<TcpStream> {
    connect_with(DEFAULT_VERSIONS, address, trusted, protocol).await
}

pub(crate) async fn connect_with(
    versions: &[&'static SupportedProtocolVersion],
    address: SocketAddr,
    trusted: &CertificateDer<'static>,
    protocol: &str,
) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).unwrap();
    #[expect(deprecated, reason = "the IPFS node uses ring, although it has no post-quantum key exchange")]
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_protocol_versions(versions).unwrap();
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("node.example").unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap()
}

/// Makes a token as the command line does, and returns its text.
pub(crate) async fn token(node: &Node, name: &str, scope: TokenScope, quota: Option<u64>, end: Option<u64>) -> String {
    let name: TokenName = name.parse().unwrap();
    let (token, text) = Token::issue(&name, [7; 32], scope, quota, end);
    let change = ReferenceChange { name: name.token_label(), expected: None, target: Some(token.to_target()) };
    node.change_reference(change).await.unwrap();
    text
}
