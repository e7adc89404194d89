use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_catalog::MemoryTable;
use blockraft_log::MemoryDisk;
use blockraft_node::{Identity, NodeConfig, Parts};
use blockraft_transport::{Network, Peer};
use blockraft_transport_quic::{Authority, Subject};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use super::{Addresses, Certificate, bind_free, check, denylist};
use crate::settings::Beside;

/// Writes a new certificate, and its key for its owner alone.
fn write(folder: &Path) -> Beside {
    let cluster = ClusterId::from_bytes([1; 16]);
    let subject = Subject::Node { cluster, node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]) };
    let issued = Authority::generate(cluster).unwrap().issue(&subject).unwrap();
    let (certificate, key) = (folder.join("cert.pem"), folder.join("key.pem"));
    fs::write(&certificate, issued.certificate_pem).unwrap();
    fs::write(&key, issued.key_pem).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    Beside { http_certificate: Some(certificate), http_key: Some(key), ..Beside::default() }
}

#[test]
fn an_address_for_other_machines_needs_a_certificate_or_the_word_insecure() {
    let of = |api: &str, gateway: &str, http_insecure| {
        let (http_api, http_gateway) = (api.parse().ok(), gateway.parse().ok());
        Beside { http_api, http_gateway, http_insecure, ..Beside::default() }
    };
    assert!(check(&of("127.0.0.1:1", "[::1]:2", false), false).is_ok());
    for beside in [of("0.0.0.0:1", "", false), of("127.0.0.1:1", "[::]:2", false)] {
        let refusal = check(&beside, false).unwrap_err().to_string();
        assert!(refusal.contains("http_certificate = ") && refusal.contains("http_insecure = true"), "{refusal}");
        assert!(check(&beside, true).is_ok());
    }
    assert!(check(&of("0.0.0.0:1", "", true), false).is_ok());
}

#[test]
fn a_certificate_is_read_again_and_a_bad_one_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let beside = write(folder.path());
    let mut certificate = Certificate::of(&beside).unwrap().unwrap();
    let old_key = fs::read(folder.path().join("key.pem")).unwrap();
    write(folder.path());
    let found = certificate.files.read().unwrap();
    assert!(found != certificate.shown);
    certificate.show(found).unwrap();
    // Another certificate's key, as between the replacements of both files.
    fs::write(folder.path().join("key.pem"), old_key).unwrap();
    let found = certificate.files.read().unwrap();
    assert!(certificate.show(found).is_err());
    assert!(certificate.files.read().unwrap() != certificate.shown);
}

#[test]
fn a_key_that_others_may_read_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let beside = write(folder.path());
    fs::set_permissions(folder.path().join("key.pem"), fs::Permissions::from_mode(0o644)).unwrap();
    assert!(format!("{:#}", Certificate::of(&beside).unwrap_err()).contains("key.pem"));
    assert!(Certificate::of(&Beside { http_key: None, ..beside }).is_err(), "a certificate needs its key");
    assert!(Certificate::of(&Beside::default()).unwrap().is_none());
}

#[tokio::test]
async fn a_taken_port_costs_one_default_address() {
    let (node, incarnation, boot) = (NodeId(1), Incarnation::from_bytes([1; 16]), BootNonce(1));
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
    let parts = Parts {
        log: Box::new(MemoryDisk::new().open()),
        transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
        blocks: Arc::new(MemoryStore::new()),
        table: Arc::new(MemoryTable::new()),
    };
    let config = NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]));
    let node = blockraft_node::start(config, parts).await.unwrap();

    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let other_program = TcpListener::bind(any_port).unwrap();
    let taken = other_program.local_addr().unwrap();
    for (api, gateway) in [(any_port, any_port), (any_port, taken), (taken, any_port), (taken, taken)] {
        let server = bind_free(&node, Addresses { api, gateway }, "0.7.0").await.unwrap();
        let bound = (server.api_address().is_some(), server.gateway_address().is_some());
        assert_eq!(bound, (api == any_port, gateway == any_port));
    }
}

#[test]
fn a_denylist_with_a_mistake_is_refused_by_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("denied.txt");
    let beside = Beside { http_denylist: Some(file.clone()), ..Beside::default() };
    let refusal = || format!("{:#}", denylist(&beside).unwrap_err());
    assert!(refusal().contains("denied.txt"), "the file is missing");
    fs::write(&file, "/ipfs/bafkqaaa\nnonsense\n").unwrap();
    assert!(refusal().contains("denied.txt") && refusal().contains("line 2"), "{}", refusal());
    fs::write(&file, b"\xff\xfe").unwrap();
    assert!(refusal().contains("denied.txt"), "the file is no text");
    assert!(denylist(&Beside::default()).unwrap().is_empty());
}
