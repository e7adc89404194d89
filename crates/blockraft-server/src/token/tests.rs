use core::time::Duration;

use blockraft_transport_quic::Authority;
use blockraft_transport_quic::pki::files::write_secret;
use blockraft_types::NodeId;

use super::{JoinError, JoinToken};
use crate::bootstrap_record::BootstrapRecord;
use crate::data_dir::{DataDir, DataDirError};
use crate::init::{self, InitOptions};

/// A new cluster of one, and a token for node 2.
fn invited(dir: &std::path::Path, lifetime: Duration) -> JoinToken {
    let dir = dir.join("cluster");
    let address = "127.0.0.1:4001".parse().unwrap();
    init::run(InitOptions { dir: dir.clone(), addresses: vec![address] }).unwrap();
    let bootstrap_record = BootstrapRecord::read(&dir).unwrap();
    let read = |name| std::fs::read_to_string(dir.join(name)).unwrap();
    let authority = Authority::from_pem(bootstrap_record.cluster, &read("ca.pem"), &read("ca.key")).unwrap();
    JoinToken::issue(&authority, &bootstrap_record, NodeId(2), "127.0.0.1:4002".parse().unwrap(), lifetime).unwrap()
}

#[test]
fn a_token_formats_one_directory_under_the_identity_that_was_made_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let token = invited(dir.path(), Duration::from_secs(60));
    let path = dir.path().join("token");
    write_secret(&path, token.to_text().as_bytes()).unwrap();
    let read = JoinToken::read(&path).unwrap();
    let data = dir.path().join("node-2");
    read.join(&data).unwrap();
    let opened = DataDir::open(&data).unwrap();
    let itself = opened.identity.itself().unwrap();
    assert_eq!((itself.node, itself.incarnation, itself.address), (NodeId(2), token.incarnation, token.address));
    assert_eq!(opened.identity.genesis().voters.len(), 1, "it was not there when the cluster was born");
    assert!(matches!(read.join(&data), Err(JoinError::Format(DataDirError::Exists { .. }))));
}

#[test]
fn an_expired_token_formats_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut token = invited(dir.path(), Duration::ZERO);
    token.expires -= 5;
    let data = dir.path().join("node-2");
    assert!(matches!(token.join(&data), Err(JoinError::Expired { node: NodeId(2), .. })));
    assert!(!data.exists());
}
