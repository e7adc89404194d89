use std::fs;

use serde_json::json;

use crate::harness::{SingleNode, TEST_TIMEOUT, wait_until};
use crate::http_client::{HTTP_API, HttpClient};

#[test]
fn the_pins_of_an_owner_outlast_its_tokens_and_a_plain_removal() {
    let node = SingleNode::start();
    let cid = node.put(b"five!");
    let run = |line: &str, code, said: &str| {
        let run = node.run(&Vec::from_iter(line.replace("CID", &cid).split(' ')));
        let all = format!("{}{}", run.text(), run.stderr);
        assert!(run.code == code && all.contains(said), "{line}: {} {all}", run.code);
        all
    };
    run("token add a --owner alice --scope admin", 2, "scope admin");
    assert!(!run("token add a --owner alice --quota 4 --ref site", 0, "blockraft_a_owned_").contains("no owner"));
    run("token add a --owner alice --quota 100", 1, "already");
    run("token ls", 0, "a  pin  owner alice  never ends");
    assert!(
        run("pin add CID --owner alice", 1, "quota is too small")
            .contains("(it needs at least 5 B, and 0 B of 4 B are used)")
    );
    run("pin add CID --owner bob", 1, "owner set");
    assert_eq!(run("owner set alice --quota 5", 0, ""), "alice  set\n");
    run("pin ls --owner alic", 3, "no owner alic");
    run("token add b --owner alic --ref www", 0, "alic is new, and has no quota");
    run("owner set a --quota 1", 0, "a is new.");
    run("token add c --owner a --quota 2", 0, "changed from 1 B to 2 B");
    assert!(!run("token add d --owner a --quota 2", 0, "").contains("changed"));
    assert!(!run("owner set alic --no-ref www --no-ref typo", 0, "had no reference typo").contains("www"));
    run("pin add CID --owner alice", 0, "  pinned");
    run("pin add CID", 0, "  pinned");
    run("pin rm CID", 0, "stays pinned for alice");
    run("owner rm alice", 1, "token rm a");
    run("token rm a", 0, "removed");
    run("owner ls", 0, "alice  5 B of 5 B used  1 pins  ref site\n");
    run("owner rm alice", 1, "still has pins");
    run("pin rm CID --owner alice", 0, "unpinned");
    run("owner rm alice", 0, "removed");
    run("owner rm alice", 3, "no such owner");
}

#[test]
fn an_owner_is_listed_with_its_garbage_and_a_refused_pin_with_the_usage() {
    let (node, http) = SingleNode::start_with_http();
    let token = node.run(&["token", "add", "laptop", "--owner", "alice", "--quota", "8"]);
    let alice = HttpClient::at(http.address).with_token(token.text().trim());
    alice.upload("block/put?pin=true", b"five!").done();
    let refused = alice.rpc(&format!("pin/add?arg={}", node.put(b"four")));
    assert!(
        refused.status == 507 && refused.text().contains("(it needs at least 4 B, and 5 B of 8 B are used)"),
        "{}",
        refused.text()
    );
    let pinned = node.run(&["pin", "ls", "--quiet", "--owner", "alice"]);
    node.done(&["pin", "rm", "--owner", "alice", pinned.text().trim()]);
    wait_until("the garbage", TEST_TIMEOUT, || node.done(&["owner", "ls"])[0]["garbage_bytes"] == 5);
    assert_eq!(node.run(&["owner", "ls"]).text(), "alice  0 B of 8 B used  0 pins  5 B garbage\n");
}

#[test]
fn loopback_needs_a_token_from_the_first_one_on_even_after_its_removal_and_a_restart() {
    let (mut node, http) = SingleNode::start_with_http();
    assert_eq!(node.run(&["token", "rm", "absent"]).code, 3);
    assert_eq!(http.rpc("repo/gc").status, 200);
    let added = node.run(&["token", "add", "dashboard", "--scope", "read"]);
    let reader = HttpClient::at(http.address).with_token(added.text().trim());
    assert_eq!([reader.rpc("pin/ls").status, reader.rpc("repo/gc").status], [200, 403]);
    let refused = http.rpc("pin/ls");
    assert!(refused.status == 401 && refused.text().contains("blockraft token add"), "{}", refused.text());

    node.done(&["token", "rm", "dashboard"]);
    assert_eq!([reader.rpc("pin/ls").status, http.rpc("pin/ls").status], [401, 401]);
    assert!(node.terminate().success());
    fs::write(node.dir().join("http.toml"), HTTP_API).unwrap();
    node.start_again_with(&["--config", "http.toml"]);
    assert_eq!(node.http().rpc("repo/gc").status, 401);
}

#[test]
fn a_token_is_shown_once_and_listed_until_it_is_removed() {
    let node = SingleNode::start();
    let added = node.run(&["token", "add", "ci", "--scope", "write", "--quota", "10GiB", "--expires", "90d"]);
    let token = added.text().trim();
    assert!(added.code == 0 && token.starts_with("blockraft_ci_") && token.len() == 77, "{token} {}", added.stderr);
    assert!(added.stderr.contains("has no owner"), "{}", added.stderr);
    let twice = node.run(&["token", "add", "ci", "--scope", "read"]);
    assert!(twice.code == 1 && twice.stderr.contains("token rm ci"), "{}", twice.stderr);
    let open = node.run(&["token", "add", "backup", "--scope", "read", "--json"]).objects();
    assert_eq!((&open[0]["scope"], &open[0]["quota"], &open[0]["end"]), (&json!("read"), &json!(null), &json!(null)));

    let listed = node.run(&["token", "ls"]);
    let lines = "backup  read  no quota  never ends\nci  write  0 B of 10.0 GiB used  ends in 89 days\n";
    assert_eq!(listed.text().replace("in 90 days", "in 89 days"), lines);
    assert_eq!(node.run(&["token", "rm", "ci"]).text(), "ci  removed\n");
    assert_eq!(node.run(&["token", "rm", "ci"]).code, 3);
    assert_eq!(node.run(&["token", "ls", "--json"]).objects().len(), 1);
    for wrong in [["a_b", "read", "1d"], ["ab", "all", "1d"], ["ab", "read", "soon"]] {
        let [name, scope, expires] = wrong;
        assert_eq!(node.run(&["token", "add", name, "--scope", scope, "--expires", expires]).code, 2, "{wrong:?}");
    }
}
