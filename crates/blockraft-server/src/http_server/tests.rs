use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use blockraft_blocks::{Cid, Codec, HashCode, MemoryStore, Multihash};
use blockraft_catalog::MemoryTable;
use blockraft_http::{ActiveDenylist, HttpConfig};
use blockraft_log::MemoryDisk;
use blockraft_node::{Identity, Node, NodeConfig, Parts};
use blockraft_transport::{Network, Peer};
use blockraft_transport_quic::{Authority, Subject};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use super::{HttpAddresses, HttpsCertificate, bind_free, check};
use crate::server::Server;
use crate::settings::ServiceSettings;
use crate::tests::settle::WATCHDOG;

/// Writes a new certificate, and its key for its owner alone.
fn write(dir: &Path) -> ServiceSettings {
    let cluster = ClusterId::from_bytes([1; 16]);
    let subject = Subject::Node { cluster, node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]) };
    let issued = Authority::generate(cluster).unwrap().issue(&subject).unwrap();
    let certificate = dir.join("cert.pem");
    let key = dir.join("key.pem");
    fs::write(&certificate, issued.certificate_pem).unwrap();
    fs::write(&key, issued.key_pem).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    ServiceSettings { http_certificate: Some(certificate), http_key: Some(key), ..ServiceSettings::default() }
}

#[test]
fn an_address_for_other_machines_needs_a_certificate_or_the_word_insecure() {
    let of = |api: &str, gateway: &str, http_insecure| {
        let http_api = api.parse().ok();
        let http_gateway = gateway.parse().ok();
        ServiceSettings { http_api, http_gateway, http_insecure, ..ServiceSettings::default() }
    };
    assert!(check(&of("127.0.0.1:1", "[::1]:2", false), false).is_ok());
    for beside in [of("0.0.0.0:1", "", false), of("127.0.0.1:1", "[::]:2", false)] {
        let refusal = check(&beside, false).unwrap_err().to_string();
        assert!(refusal.contains("http_certificate = ") && refusal.contains("http_insecure = true"), "{refusal}");
        assert!(check(&beside, true).is_ok());
    }
    assert!(check(&of("0.0.0.0:1", "", true), false).is_ok());
    assert!(check(&ServiceSettings { http_allow_plaintext: true, ..of("0.0.0.0:1", "", false) }, false).is_ok());
}

#[test]
fn a_certificate_is_read_again_and_a_bad_one_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let beside = write(dir.path());
    let mut certificate = HttpsCertificate::of(&beside).unwrap().unwrap();
    let old_key = fs::read(dir.path().join("key.pem")).unwrap();
    write(dir.path());
    let found = certificate.files.read().unwrap();
    assert!(found != certificate.shown);
    certificate.show(found).unwrap();
    // Another certificate's key, as between the replacements of both files.
    fs::write(dir.path().join("key.pem"), old_key).unwrap();
    let found = certificate.files.read().unwrap();
    assert!(certificate.show(found).is_err());
    assert!(certificate.files.read().unwrap() != certificate.shown);
}

#[test]
fn a_key_that_others_may_read_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let beside = write(dir.path());
    fs::set_permissions(dir.path().join("key.pem"), fs::Permissions::from_mode(0o644)).unwrap();
    assert!(format!("{:#}", HttpsCertificate::of(&beside).unwrap_err()).contains("key.pem"));
    assert!(
        HttpsCertificate::of(&ServiceSettings { http_key: None, ..beside }).is_err(),
        "a certificate needs its key"
    );
    assert!(HttpsCertificate::of(&ServiceSettings::default()).unwrap().is_none());
}

async fn single_node() -> Node {
    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([1; 16]);
    let boot = BootNonce(1);
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
    let parts = Parts {
        log: Box::new(MemoryDisk::new().open()),
        transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
        blocks: Arc::new(MemoryStore::new()),
        table: Arc::new(MemoryTable::new()),
    };
    let config = NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]));
    blockraft_node::start(config, parts).await.unwrap()
}

#[tokio::test]
async fn a_taken_port_costs_one_default_address() {
    let node = single_node().await;
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let denied = Multihash::of(HashCode::Sha2_256, b"denied");
    let denylist = ActiveDenylist::new(format!("/ipfs/{}", Cid::v1(Codec::RAW, denied)).parse().unwrap());
    let other_program = TcpListener::bind(any_port).unwrap();
    let taken = other_program.local_addr().unwrap();
    for (api, gateway) in [(any_port, any_port), (any_port, taken), (taken, any_port), (taken, taken)] {
        let server =
            bind_free(&node, HttpAddresses { api, gateway }, HttpConfig::new("0.7.0"), &denylist).await.unwrap();
        assert!(server.denylist().denies(&denied), "a default gateway obeys the swarm's list");
        let bound = (server.api_address().is_some(), server.gateway_address().is_some());
        assert_eq!(bound, (api == any_port, gateway == any_port));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_running_gateway_obeys_the_settings_and_a_changed_denylist() {
    let dir = tempfile::tempdir().unwrap();
    let list = dir.path().join("denied.txt");
    fs::write(&list, "").unwrap();
    let text = "http_gateway = '127.0.0.1:0'\nhttp_denylist = 'denied.txt'\nhttp_cors = true\n\
        http_subdomain_hosts = ['a.example']\nhttp_gateway_url = 'https://one.example'";
    let settings = dir.path().join("blockraft.toml");
    fs::write(&settings, text).unwrap();
    let builder = Server::builder(dir.path().join("data")).create_if_missing().settings_file(settings);
    let server = builder.start().await.unwrap();
    let get = |host: &str, target: &str| {
        let mut stream = TcpStream::connect(server.http_gateway().unwrap()).unwrap();
        let mut response = String::new();
        write!(stream, "GET {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();
        response
    };
    assert!(get("localhost", "/routing/v1/providers/bafkqaaa").contains("/dns/one.example/tcp/443/tls/http"));
    let served = get("bafkqaaton4.ipfs.a.example", "/");
    assert!(served.starts_with("HTTP/1.1 200") && served.contains("access-control-allow-origin"), "{served}");
    fs::write(&list, "/ipfs/bafkqaaton4").unwrap();
    let begun = Instant::now();
    while !get("bafkqaaton4.ipfs.a.example", "/").starts_with("HTTP/1.1 410") {
        assert!(begun.elapsed() < WATCHDOG, "the new list isn't obeyed");
    }
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_second_denylist_is_refused() {
    let mut config = HttpConfig::new("0.7.0");
    config.denylist = "/ipfs/bafkqaaa".parse().unwrap();
    let bound = blockraft_http::Server::bind_sharing(single_node().await, config, ActiveDenylist::default()).await;
    assert!(bound.unwrap_err().to_string().contains("one denylist"));
}

#[test]
fn a_refusal_names_the_source_of_the_value_and_no_other() {
    let dir = tempfile::tempdir().unwrap();
    for (key, value) in [("http_api", "0.0.0.0:1"), ("http_key", "key.pem")] {
        let checked = Server::builder(dir.path()).create_if_missing().set(key, value).check_settings();
        let said = format!("{:#}", checked.unwrap_err());
        assert!(said.contains(&format!("{key} (flag)")) && !said.contains(".toml"), "{said}");
    }
}

#[test]
fn api_and_gateway_share_no_port() {
    for (port, is_valid) in [(0, true), (1, false)] {
        let address = Some(SocketAddr::from(([127, 0, 0, 1], port)));
        let beside = ServiceSettings { http_api: address, http_gateway: address, ..ServiceSettings::default() };
        assert_eq!(check(&beside, false).is_ok(), is_valid);
    }
}
