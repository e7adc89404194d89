//! Nodes with new addresses, host names and IPv6 addresses.

use std::fs;
use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use blockraft_blocks::{Block, HashCode};
use blockraft_client::{Client, ClientConfig};
use serde_json::{Value, json};

use crate::harness::run_in;
use crate::trio::{Trio, free_addresses};

/// Clients that put blocks without a pause until told to end.
struct Load {
    is_over: Arc<AtomicBool>,
    clients: Vec<JoinHandle<u64>>,
}

impl Load {
    /// Starts one long-lived client, and a loop with a new client per put. Both panic at the first failed put.
    fn start(dir: &Path) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let over = Arc::clone(&is_over);
        let work_dir = dir.to_owned();
        let lasting = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
            runtime.block_on(async {
                let config = ClientConfig::load(&work_dir.join("blockraft-data/client")).unwrap();
                let client = Client::connect(config).await.unwrap();
                let mut puts = 0_u64;
                while !over.load(Ordering::Relaxed) {
                    let block = Block::hash(HashCode::Sha2_256, format!("lasting {puts}"));
                    client.put(block).await.expect("every put is done");
                    puts += 1;
                }
                client.close().await;
                puts
            })
        });
        let over = Arc::clone(&is_over);
        let work_dir = dir.to_owned();
        let passing = std::thread::spawn(move || {
            let mut puts = 0_u64;
            while !over.load(Ordering::Relaxed) {
                let put = run_in(&work_dir, &["put", "--quiet"], format!("passing {puts}").as_bytes());
                assert_eq!(put.code, 0, "put {puts}: {}", put.stderr);
                puts += 1;
            }
            puts
        });
        Self { is_over, clients: vec![lasting, passing] }
    }

    /// Ends the load, and returns the number of successful puts per client.
    fn end(self) -> Vec<u64> {
        self.is_over.store(true, Ordering::Relaxed);
        self.clients.into_iter().map(|client| client.join().unwrap()).collect()
    }
}

fn addresses(trio: &Trio) -> Vec<Value> {
    trio.done(&["members", "list"]).iter().map(|member| member["address"].clone()).collect()
}

#[test]
fn all_members_move_one_after_the_other_and_no_put_fails() {
    let mut trio = Trio::start();
    let load = Load::start(trio.dir());
    let moved = free_addresses(3);
    for (node, address) in (1..=3).zip(&moved) {
        let data = format!("blockraft-data/node-{node}");
        trio.done(&["members", "move", "--data", &data, "--address", address, "--timeout", "60"]);
        trio.stop(node);
        trio.serve(node);
        trio.done(&["status", "--wait", "60"]);
    }
    let puts = load.end();
    assert!(puts.iter().all(|puts| *puts > 3), "{puts:?}");
    assert_eq!(addresses(&trio), moved);
    trio.put(b"after");
}

#[test]
fn all_members_move_at_once_while_stopped_with_one_command_each() {
    let mut trio = Trio::start();
    let cid = trio.put(b"before");
    // After this change, the log has the address of node 3, not only the data directories.
    let once = free_addresses(1).remove(0);
    trio.done(&["members", "move", "--data", "blockraft-data/node-3", "--address", &once]);
    (1..=3).for_each(|node| trio.stop(node));

    let moved = free_addresses(3);
    let moves: Vec<String> = (1..=3).zip(&moved).map(|(node, address)| format!("{node}={address}")).collect();
    let relocate = |dir: [&str; 2]| {
        let command = ["members", "relocate"].into_iter().chain(dir);
        trio.done(&command.chain(moves.iter().map(String::as_str)).collect::<Vec<_>>())
    };
    for (node, address) in (1..=3).zip(&moved) {
        let data = format!("blockraft-data/node-{node}");
        assert_eq!(relocate(["--data", &data]), [json!({ "data_dir": data, "node": node, "address": address })]);
    }
    relocate(["--client", "blockraft-data/client"]);
    (1..=3).for_each(|node| trio.serve(node));
    trio.done(&["status", "--wait", "60"]);
    assert_eq!(trio.run(&["get", &cid]).stdout, b"before");

    // The nodes report their addresses to the cluster, and then delete the file.
    trio.wait_until("telling the cluster of new addresses", |trio| {
        let is_told = |node| !trio.dir().join(format!("blockraft-data/node-{node}/addresses.toml")).exists();
        (1..=3).all(is_told)
    });
    assert_eq!(addresses(&trio), moved);
    // Whichever node fails, the other two find each other.
    for node in 1..=3 {
        trio.kill(node);
        trio.put(format!("without {node}").as_bytes());
        trio.serve(node);
        trio.done(&["status", "--wait", "60"]);
    }
}

#[test]
fn a_move_that_makes_no_sense_changes_nothing_and_says_what_to_type() {
    let mut trio = Trio::start();
    let relocate = |trio: &Trio, arguments: &[&str]| {
        let run = trio.run(&[&["members", "relocate"], arguments].concat());
        (run.code, run.stderr)
    };
    let data = ["--data", "blockraft-data/node-1"];
    for (moves, code, said) in [
        (vec!["10.0.0.1:4001"], 2, "such as 1=10.0.0.1:4001"),
        (vec!["0=10.0.0.1:4001"], 2, "such as 1=10.0.0.1:4001"),
        (vec!["1=::1:4001"], 2, "[::1]:4001"),
        (vec!["1=0.0.0.0:4001"], 2, "name its own address"),
        (vec!["1=10.0.0.1:1", "1=10.0.0.2:1"], 2, "two addresses"),
        (vec!["1=10.0.0.1:1", "2=10.0.0.1:1"], 2, "can't both listen"),
        (vec!["1=10.0.0.1:1"], 1, "stop the node first"),
    ] {
        let (found, stderr) = relocate(&trio, &[&data, moves.as_slice()].concat());
        assert_eq!(found, code, "{moves:?}: {stderr}");
        assert!(stderr.contains(said), "{moves:?}: {stderr}");
    }
    let (code, stderr) = relocate(&trio, &["1=10.0.0.1:1"]);
    assert!(code == 2 && stderr.contains("--data"), "{stderr}");
    trio.stop(1);
    let (code, stderr) = relocate(&trio, &[&data[..], &["1=10.0.0.1:1", "7=10.0.0.7:1"]].concat());
    assert!(code == 1 && stderr.contains("node 7 is not a member"), "{stderr}");
    assert!(!trio.dir().join("blockraft-data/node-1/addresses.toml").exists());
    trio.serve(1);
    trio.done(&["status", "--wait", "60"]);
}

/// A host name that resolves on every machine: the standard library doesn't parse the address, and the resolver turns
/// it into 127.0.0.1.
fn named(address: &str) -> String {
    address.replace("127.0.0.1", "0x7f.1")
}

#[test]
fn members_have_host_names_from_the_beginning_when_invited_and_after_a_move() {
    let names: Vec<String> = free_addresses(3).iter().map(|address| named(address)).collect();
    let mut trio = Trio::start_at(&names);
    let known = |trio: &Trio| fs::read_to_string(trio.dir().join("blockraft-data/client/client.toml")).unwrap();
    assert!(names.iter().all(|name| known(&trio).contains(name)), "{}", known(&trio));
    assert_eq!(addresses(&trio), names);

    let name = named(&free_addresses(1)[0]);
    trio.done(&["members", "invite", "--address", &name, "--out", "node.token"]);
    trio.done(&["join", "--token", "node.token", "--data", "blockraft-data/node-4"]);
    trio.serve(4);
    trio.done(&["members", "replace", "3", "--with", "4", "--timeout", "60"]);
    trio.kill(3);
    assert!(names[..2].iter().all(|name| known(&trio).contains(name)), "names stay: {}", known(&trio));
    assert!(known(&trio).contains(&name), "the invited member keeps its name: {}", known(&trio));

    let moved = named(&free_addresses(1)[0]);
    trio.done(&["members", "move", "--data", "blockraft-data/node-4", "--address", &moved]);
    trio.stop(4);
    trio.serve(4);
    trio.done(&["status", "--wait", "60"]);
    trio.stop(1);
    trio.put(b"nodes 2 and 4 go on");
}

#[test]
fn members_have_ipv6_addresses() {
    // Some containers have no IPv6.
    if UdpSocket::bind("[::1]:0").is_err() {
        return;
    }
    let mut free = Vec::from_iter(free_addresses(4).iter().map(|address| address.replace("127.0.0.1", "[::1]")));
    let moved = free.pop().unwrap();
    let mut trio = Trio::start_at(&free);
    trio.done(&["members", "move", "--data", "blockraft-data/node-3", "--address", &moved]);
    trio.stop(3);
    trio.serve(3);
    trio.done(&["status", "--wait", "60"]);
    assert_eq!(addresses(&trio)[2], json!(moved));
    trio.kill(1);
    trio.put(b"nodes 2 and 3 go on");
}
