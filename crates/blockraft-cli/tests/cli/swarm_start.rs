//! The start of a node with a swarm.

use std::fs;
use std::net::TcpListener;

use crate::harness::{SingleNode, program, reserved_address, run_in};

#[test]
fn a_node_prints_its_peer_id_and_addresses_and_keeps_the_id() {
    let mut node = SingleNode::start();
    let data_dir = node.dir().join("blockraft-data/node-1");
    assert!(node.announced.get("swarm").is_none() && data_dir.is_dir() && !data_dir.join("swarm").exists());
    fs::write(data_dir.join("blockraft.toml"), "swarm_listen = '127.0.0.1:0'").unwrap();
    let ids = [(); 2].map(|()| {
        assert!(node.terminate().success());
        node.start_again();
        let swarm = &node.announced["swarm"];
        let id = swarm["id"].as_str().unwrap();
        let address = swarm["addresses"][0].as_str().unwrap();
        let port = address.strip_prefix("/ip4/127.0.0.1/tcp/").unwrap().strip_suffix(&format!("/p2p/{id}")).unwrap();
        assert_ne!(port, "0");
        id.to_owned()
    });
    assert_eq!(ids[0], ids[1]);
}

#[test]
fn a_wrong_or_taken_address_for_peers_fails_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let refusal = |address: &str| {
        fs::write(dir.path().join("swarm.toml"), format!("swarm_listen = '{address}'")).unwrap();
        let run = run_in(dir.path(), &["serve", "--listen", &reserved_address(), "--config", "swarm.toml"], b"");
        assert!(run.code == 1 && run.stdout.is_empty(), "{}", run.stderr);
        run.stderr
    };
    assert!(refusal("nonsense").contains("nonsense"));
    assert!(!dir.path().join("blockraft-data").exists());
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let said = refusal(&taken.local_addr().unwrap().to_string());
    assert!(said.contains("joining the IPFS network") && !said.contains("stores_still_open"), "{said}");
}

#[test]
fn an_unused_swarm_key_gets_a_warning_and_fails_under_kubos_guard() {
    let dir = tempfile::tempdir().unwrap();
    let key = format!("/key/swarm/psk/1.0.0/\n/base16/\n{}\n", "5e".repeat(32));
    fs::write(dir.path().join("swarm.key"), key).unwrap();
    let check = |settings: &str, guard: &str| {
        fs::write(dir.path().join("swarm.toml"), settings).unwrap();
        let mut command = program(dir.path());
        command.args(["config", "check", "--config", "swarm.toml"]).env("LIBP2P_FORCE_PNET", guard);
        let ran = command.output().unwrap();
        (ran.status.success(), String::from_utf8_lossy(&ran.stderr).contains("set swarm_key_file"))
    };
    let public = "swarm_listen = '127.0.0.1:0'";
    assert_eq!(check(public, "0"), (true, true));
    assert_eq!(check(public, "1"), (false, true));
    assert_eq!(check(&format!("{public}\nswarm_key_file = 'swarm.key'"), "1"), (true, false));
    assert_eq!(check("", "1"), (true, false));
}
