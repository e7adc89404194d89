//! The RPC of a node over TLS, with tokens from the command line.

use std::fs;
use std::io::{BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use xtask::live::reply::{Reply, connect, request_head};

use crate::harness::{SingleNode, TEST_TIMEOUT};

/// The response to a request such as `GET /ready`.
pub(crate) fn request(port: u16, trusted: &CertificateDer<'static>, line: &str, token: Option<&str>) -> Reply {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).unwrap();
    #[expect(deprecated, reason = "the IPFS node uses ring, although it has no post-quantum key exchange")]
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config =
        builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots).with_no_client_auth();
    let connection = ClientConnection::new(Arc::new(config), ServerName::try_from("localhost").unwrap()).unwrap();
    let server = ([127, 0, 0, 1], port).into();
    let mut stream = StreamOwned::new(connection, connect(server, TEST_TIMEOUT).unwrap());
    let token = token.map(|token| format!(" | Authorization: Bearer {token}")).unwrap_or_default();
    stream.write_all(request_head(server, &format!("{line} | Host: localhost{token}"), 0).as_bytes()).unwrap();
    Reply::next(&mut BufReader::new(stream)).unwrap()
}

#[test]
fn a_token_opens_its_scope_over_tls_until_it_is_removed() {
    let mut node = SingleNode::start();
    node.terminate();
    let data = node.dir().join("blockraft-data");
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    fs::write(data.join("https.pem"), cert.pem()).unwrap();
    fs::write(data.join("https.key"), signing_key.serialize_pem()).unwrap();
    fs::set_permissions(data.join("https.key"), fs::Permissions::from_mode(0o600)).unwrap();
    // A loopback address would have neither TLS nor tokens.
    let settings = "http_api = '0.0.0.0:0'\nhttp_certificate = 'https.pem'\nhttp_key = 'https.key'\n";
    fs::write(data.join("blockraft.toml"), format!("{settings}http_kubo_version = '0.40.1'\n")).unwrap();
    node.start_again();
    let port = node.http().address.port();
    let ask = |command: &str, token: Option<&str>| request(port, cert.der(), &format!("POST /api/v0/{command}"), token);

    let added = node.run(&["token", "add", "ci", "--scope", "read"]);
    let token = Some(added.text().trim());
    assert_eq!(ask("version", None).status, 401);
    let version = ask("version", token);
    assert!(version.status == 200 && version.text().contains("\"0.40.1\""), "{}", version.text());
    assert_eq!(ask("repo/gc", token).status, 403);
    assert_eq!(node.run(&["token", "rm", "ci"]).code, 0);
    assert_eq!(ask("version", token).status, 401);
}
