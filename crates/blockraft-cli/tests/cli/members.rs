use std::fs;

use serde_json::{Value, json};

use crate::trio::{Trio, free_addresses};

/// The ids and kinds of the members.
fn members(trio: &Trio) -> Vec<(u64, String)> {
    let word = |value: &Value| value.as_str().unwrap().to_owned();
    let listed = trio.done(&["members", "list"]);
    listed.iter().map(|member| (member["node"].as_u64().unwrap(), word(&member["kind"]))).collect()
}

fn voters<const N: usize>(nodes: [u64; N]) -> Vec<(u64, String)> {
    nodes.map(|node| (node, "voter".to_owned())).to_vec()
}

#[test]
fn one_command_replaces_a_dead_node_by_one_that_joined_with_a_token() {
    let mut trio = Trio::start();
    let cid = trio.put(b"before");
    trio.kill(3);

    let (node, token) = trio.invite();
    assert_eq!(node, 4);
    trio.done(&["join", "--token", &token, "--data", "blockraft-data/node-4"]);
    assert!(!trio.dir().join(&token).exists(), "a token is used once");
    trio.serve(4);
    assert_eq!(
        trio.done(&["members", "replace", "3", "--with", "4", "--timeout", "60"])[0]["outcome"],
        json!("changed")
    );
    assert_eq!(trio.done(&["members", "replace", "3", "--with", "4"])[0]["outcome"], json!("already so"));
    assert_eq!(members(&trio), voters([1, 2, 4]));

    // The removed node no longer counts, and all clients and members find node 4.
    trio.done(&["status", "--wait", "60"]);
    let nodes: Vec<Value> = trio.done(&["status"]).iter().map(|node| node["node"].clone()).collect();
    assert_eq!(nodes, [1, 2, 4]);
    let known = fs::read_to_string(trio.dir().join("blockraft-data/client/client.toml")).unwrap();
    assert!(!known.contains("node = 3") && known.contains("node = 4"), "{known}");
    let got = trio.run(&["get", &cid, "--node", "4", "--consistency", "local"]);
    assert_eq!((got.code, got.stdout.as_slice()), (0, b"before".as_slice()), "{}", got.stderr);

    // Node 3 comes back, and has missed its own removal.
    trio.serve(3);
    let (code, said) = trio.end(3);
    assert_eq!(code, Some(6), "{said}");
    assert!(said.contains("node 3 was removed from the cluster, as node "), "{said}");
    trio.put(b"after");
}

#[test]
fn the_list_says_what_each_member_lacks_as_the_leader_knows_it() {
    let trio = Trio::start();
    trio.put(&[1; 50_000]);
    let nobody_lacks_anything = |trio: &Trio| {
        let members = trio.done(&["members", "list"]);
        members.len() == 3 && members.iter().all(|member| member["payload_lag_bytes"] == json!(0))
    };
    trio.wait_until("telling what members lack", nobody_lacks_anything);
    // During an election, no member knows the lags.
    trio.wait_until("printing the lag", |trio| trio.run(&["members", "list"]).text().contains("lacks 0 B"));
    trio.wait_until("a status in which the leader alone knows who is far behind", |trio| {
        let far: Vec<Value> = trio.done(&["status"]).iter().map(|node| node["far"].clone()).collect();
        far.contains(&json!([])) && far.contains(&json!(null))
    });
}

#[test]
fn a_member_moves_to_another_address() {
    let mut trio = Trio::start();
    let cid = trio.put(b"before");
    let address = free_addresses(1).remove(0);
    let to = |address| ["members", "move", "--data", "blockraft-data/node-3", "--address", address];
    for nowhere in ["0.0.0.0:4001", "[::]:4001", "127.0.0.1:0"] {
        assert_eq!(trio.run(&to(nowhere)).code, 2);
    }
    assert_eq!(trio.done(&to(&address))[0]["outcome"], json!("changed"));
    assert_eq!(trio.done(&to(&address))[0]["outcome"], json!("already so"));
    assert_eq!(trio.done(&["members", "list"])[2]["address"], json!(address));

    // The other members find node 3 at the new address while they run.
    trio.kill(3);
    trio.serve(3);
    trio.done(&["status", "--wait", "60"]);

    // After a restart of all nodes at once, the members find each other too.
    (1..=3).for_each(|node| trio.kill(node));
    (1..=3).for_each(|node| trio.serve(node));
    trio.done(&["status", "--wait", "60"]);
    let got = trio.run(&["get", &cid, "--node", "3"]);
    assert_eq!((got.code, got.stdout.as_slice()), (0, b"before".as_slice()), "{}", got.stderr);
}

#[test]
fn an_unknown_node_is_not_moved_into_the_cluster() {
    let trio = Trio::start();
    let other = Trio::start();
    let data = other.dir().join("blockraft-data/node-2");
    let address = free_addresses(1).remove(0);
    let refused = trio.run(&["members", "move", "--data", data.to_str().unwrap(), "--address", &address]);
    assert_eq!(refused.code, 1);
    assert!(refused.stderr.contains("is not a member of this cluster"), "{}", refused.stderr);
    assert_eq!(members(&trio), voters([1, 2, 3]));
}

#[test]
fn with_no_change_under_way_there_is_nothing_to_give_up_and_asking_again_is_safe() {
    let trio = Trio::start();
    for _ in 0..2 {
        assert_eq!(trio.done(&["members", "revert"])[0]["outcome"], json!("already so"));
    }
    assert_eq!(members(&trio), voters([1, 2, 3]));
}

#[test]
fn the_leader_is_removed_and_ends_and_does_not_start_again() {
    let mut trio = Trio::start();
    let (node, token) = trio.invite();
    trio.done(&["join", "--token", &token, "--data", "blockraft-data/node-4"]);
    trio.serve(node);
    trio.done(&["members", "promote", "4", "--timeout", "60"]);
    let leader = trio.leader();

    trio.done(&["members", "remove", &leader.to_string(), "--timeout", "60"]);
    for again in [false, true] {
        if again {
            trio.serve(leader);
        }
        let (code, said) = trio.end(leader);
        assert_eq!(code, Some(6), "{said}");
        assert!(said.contains(&format!("node {leader} was removed from the cluster")), "{said}");
    }
    assert!(!members(&trio).iter().any(|(node, _)| *node == leader));
    let refused = trio.run(&["members", "promote", &leader.to_string()]);
    assert_eq!(refused.code, 1, "ids are never given twice");
    trio.put(b"after");
}

#[test]
fn a_node_that_lost_its_directory_is_refused_under_its_old_id() {
    let mut trio = Trio::start();
    let token = fs::read_to_string(trio.dir().join(trio.invite().1)).unwrap();
    trio.kill(2);
    fs::remove_dir_all(trio.dir().join("blockraft-data/node-2")).unwrap();
    let refused = trio.run(&["serve", "--data", "blockraft-data/node-2"]);
    assert_eq!(refused.code, 1);
    assert!(refused.stderr.contains("must not come back under its old id"), "{}", refused.stderr);
    let refused = trio.run(&["join", "--token", "node.token", "--data", "blockraft-data/node-1"]);
    assert_eq!(refused.code, 1, "another node lives there");
    assert_eq!(fs::read_to_string(trio.dir().join("node.token")).unwrap(), token, "it can still be used");
    trio.put(b"two of three go on");
}

/// A member that doesn't lead.
fn follower(trio: &Trio) -> u64 {
    let follows = |member: &&Value| member["leads"] == json!(false);
    trio.done(&["members", "list"]).iter().find(follows).unwrap()["node"].as_u64().unwrap()
}

#[test]
fn a_node_restored_from_a_copy_that_lacks_what_it_promised_does_not_start() {
    let mut trio = Trio::start();
    let node = follower(&trio);
    trio.back_up(node);
    for bytes in [b"one", b"two", b"six"] {
        let cid = trio.put(bytes);
        trio.done(&["stat", &cid, "--node", &node.to_string(), "--consistency", "linearizable"]);
    }
    trio.restore(node);
    trio.serve(node);
    let (code, said) = trio.end(node);
    assert_eq!(code, Some(7), "{said}");
    assert!(said.contains(&format!("node {node} is behind its own past: node ")), "{said}");
    trio.put(b"two of three go on");
}

#[test]
fn a_restored_node_that_started_alone_ends_when_one_who_remembers_comes_later_and_restarted_too() {
    let mut trio = Trio::start();
    let node = follower(&trio);
    trio.back_up(node);
    let [_, _, cid] = [b"one", b"two", b"six"].map(|bytes| trio.put(bytes));
    trio.done(&["stat", &cid, "--node", &node.to_string(), "--consistency", "linearizable"]);
    let leader = trio.leader();
    let last = row(&trio.done(&["status"]), node)["log_last"].as_u64().unwrap();
    trio.wait_until("keeping what was seen", |trio| last <= trio.kept_of(leader, node).index.0);
    (1..=3).filter(|other| *other != node).for_each(|other| trio.kill(other));
    trio.restore(node);

    trio.serve(node);
    let is_reachable = |trio: &Trio| row(&trio.run(&["status", "--json"]).objects(), node)["reachable"] == json!(true);
    trio.wait_until("starting alone", is_reachable);
    trio.serve(leader);
    for again in [false, true] {
        if again {
            // Now no running member knows the missing state.
            trio.kill(leader);
            trio.serve(node);
        }
        let (code, said) = trio.end(node);
        assert_eq!(code, Some(7), "{said}");
        assert!(said.contains(&format!("node {node} is behind its own past: node {leader} has seen it")), "{said}");
    }

    // If no other node is left, the operator may continue with the restored one.
    let data = format!("blockraft-data/node-{node}");
    let lost: Vec<_> = (1..=3).filter(|other| *other != node).map(|other| other.to_string()).collect();
    let other = lost.iter().find(|other| **other != leader.to_string()).unwrap();
    let refused = trio.run(&["recover", "--data", &data, "--lost", other, "--accept-data-loss"]);
    assert_eq!(refused.code, 1);
    assert!(refused.stderr.contains(&format!("node {leader} has seen this node further")), "{}", refused.stderr);
    trio.done(&["recover", "--data", &data, "--lost", &lost.join(","), "--accept-data-loss"]);
    trio.serve(node);
    trio.wait_until("starting after a recovery", is_reachable);
}

fn row(status: &[Value], node: u64) -> Value {
    status.iter().find(|row| row["node"] == json!(node)).cloned().unwrap_or_default()
}

/// An operator tries out an old backup of a node, and the original node keeps running.
#[test]
fn a_node_outlives_whoever_serves_an_old_copy_of_its_data_directory() {
    let mut trio = Trio::start();
    let node = follower(&trio);
    trio.back_up(node);
    for bytes in [b"one", b"two"] {
        let cid = trio.put(bytes);
        trio.done(&["stat", &cid, "--node", &node.to_string(), "--consistency", "linearizable"]);
    }
    let copy = 9;
    let listen = free_addresses(1).remove(0);
    trio.serve_with(copy, node, &["--listen", &listen]);
    let (code, said) = trio.end(copy);
    assert_eq!(code, Some(1), "{said}");
    trio.done(&["status", "--wait", "60"]);
}

#[test]
fn a_clone_exits_and_says_why_and_the_member_stays() {
    let mut trio = Trio::start();
    let node = follower(&trio);
    trio.back_up(node);
    let listen = free_addresses(1).remove(0);
    trio.serve_with(9, node, &["--listen", &listen]);
    let (code, said) = trio.end(9);
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains(&format!("already runs as node {node}, so this data directory is a copy")), "{said}");
    let cid = trio.put(b"all three continue");
    trio.done(&["stat", &cid, "--node", &node.to_string(), "--consistency", "linearizable"]);
    trio.stop(node);
}
