//! The start of a node with a swarm.

use std::fs;
use std::net::TcpListener;
use std::process::Stdio;

use crate::harness::{LoneNode, run_in};

#[test]
fn a_node_prints_its_peer_id_and_addresses_and_keeps_the_id() {
    let mut node = LoneNode::start();
    let data_dir = node.folder().join("blockraft-data/node-1");
    assert!(node.announced.get("swarm").is_none() && data_dir.is_dir() && !data_dir.join("swarm").exists());
    fs::write(data_dir.join("blockraft.toml"), "swarm_listen = '127.0.0.1:0'").unwrap();
    let ids = [(); 2].map(|()| {
        assert!(node.terminate().success());
        node.start_again_with(Stdio::null());
        let swarm = &node.announced["swarm"];
        let (id, address) = (swarm["id"].as_str().unwrap(), swarm["addresses"][0].as_str().unwrap());
        let port = address.strip_prefix("/ip4/127.0.0.1/tcp/").unwrap().strip_suffix(&format!("/p2p/{id}")).unwrap();
        assert_ne!(port, "0");
        id.to_owned()
    });
    assert_eq!(ids[0], ids[1]);
}

#[test]
fn a_wrong_or_taken_address_for_peers_fails_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let refusal = |address: &str| {
        fs::write(folder.path().join("swarm.toml"), format!("swarm_listen = '{address}'")).unwrap();
        let run = run_in(folder.path(), &["serve", "--listen", "127.0.0.1:0", "--config", "swarm.toml"], b"");
        assert!(run.code == 1 && run.stdout.is_empty(), "{}", run.stderr);
        run.stderr
    };
    assert!(refusal("nonsense").contains("nonsense"));
    assert!(!folder.path().join("blockraft-data").exists());
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let said = refusal(&taken.local_addr().unwrap().to_string());
    assert!(said.contains("joining the IPFS network") && !said.contains("stores_still_open"), "{said}");
}
