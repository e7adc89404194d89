//! All nodes refuse a revoked key until the revocation is undone.

use std::fs;

use serde_json::json;

use crate::harness::{Run, SingleNode};
use crate::trio::Trio;

/// Whether each node refuses the client with these credentials, and tells it why.
fn is_refused(trio: &Trio, client: &str) -> bool {
    (1..=3).all(|node| {
        let Run { code, stderr, .. } = trio.run(&["ls", "--client", client, "--node", &node.to_string()]);
        code == 5 && stderr.contains("reported as lost")
    })
}

#[test]
fn the_keys_of_a_stolen_laptop_are_refused_by_all_nodes_also_after_a_restart() {
    let mut trio = Trio::start();
    trio.done(&["client", "issue", "laptop", "--out", "laptop"]);
    let backup = trio.dir().join("backup");
    fs::create_dir(&backup).unwrap();
    for file in fs::read_dir(trio.dir().join("laptop")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), backup.join(file.file_name())).unwrap();
    }
    trio.done(&["client", "renew", "--client", "laptop"]);
    assert_eq!(trio.run(&["ls", "--client", "backup"]).code, 0, "the old key is good");

    let lost = trio.done(&["lost-key", "add", "laptop"]);
    assert_eq!(lost.len(), 2, "{lost:?}");
    assert!(lost.iter().all(|key| key["outcome"] == json!("refused") && key["holder"] == json!("client laptop")));
    trio.wait_until("refusing both keys", |trio| is_refused(trio, "laptop") && is_refused(trio, "backup"));
    let status = trio.run(&["status", "--client", "laptop"]);
    assert!(status.code == 5 && status.stderr.starts_with("access denied"), "{}", status.stderr);
    assert_eq!(trio.done(&["lost-key", "ls"]).len(), 2);
    assert_eq!(trio.done(&["lost-key", "add", "laptop"])[0]["outcome"], json!("already refused"));

    trio.stop(2);
    let kept = fs::read_to_string(trio.dir().join("blockraft-data/node-2/lost-keys")).unwrap();
    assert_eq!(kept.lines().count(), 3, "{kept}");
    trio.serve(2);
    let of_two = trio.run(&["ls", "--client", "laptop", "--node", "2"]);
    assert_eq!(of_two.code, 5, "{}", of_two.stderr);

    trio.done(&["client", "renew", "--client", "laptop"]);
    assert_eq!(trio.run(&["ls", "--client", "laptop"]).code, 0, "a new key under the old name");
    assert_eq!(trio.done(&["lost-key", "rm", "laptop"]).len(), 2);
    trio.wait_until("accepting the key again", |trio| trio.run(&["ls", "--client", "backup"]).code == 0);
    assert_eq!(trio.run(&["lost-key", "rm", "laptop"]).code, 3);
}

#[test]
fn nobody_is_locked_out_by_mistake() {
    let node = SingleNode::start();
    let own = node.run(&["lost-key", "add", "admin"]);
    assert!(own.code == 1 && own.stderr.contains("client renew"), "{}", own.stderr);
    let member = node.run(&["lost-key", "add", "--certificate", "blockraft-data/node-1/node.pem"]);
    assert!(member.code == 1 && member.stderr.contains("members renew"), "{}", member.stderr);
    let unknown = node.run(&["lost-key", "add", "nobody"]);
    assert!(unknown.code == 1 && unknown.stderr.contains("client list"), "{}", unknown.stderr);
    assert_eq!(node.run(&["lost-key", "add", "a/b"]).code, 2);
    assert_eq!(node.run(&["lost-key", "ls"]).text(), "");

    // With a new key, the same command refuses the earlier one alone.
    assert_eq!(node.run(&["client", "renew"]).code, 0);
    let earlier = node.run(&["lost-key", "add", "admin", "--json"]).objects();
    assert_eq!(earlier.len(), 1);
    assert_eq!(node.run(&["lost-key", "ls"]).text().lines().count(), 1);

    let other = node.run(&["client", "issue", "other", "--out", "other"]);
    assert_eq!(other.code, 0, "{}", other.stderr);
    let key = earlier[0]["key"].as_str().unwrap();
    let forbidden = node.run(&["lost-key", "rm", key, "--client", "other"]);
    assert_eq!(forbidden.code, 1, "only the client admin may do that: {}", forbidden.stderr);
}
