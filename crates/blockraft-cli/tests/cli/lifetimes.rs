//! Pins that expire, references that keep versions, and deploys over HTTP.

use std::fs;

use serde_json::{Value, json};

use crate::harness::{SingleNode, TEST_TIMEOUT, wait_until};
use crate::http_client::HttpClient;
use crate::trio::Trio;

fn pinned(node: &SingleNode) -> Vec<String> {
    node.run(&["pin", "ls", "--quiet"]).text().lines().map(str::to_owned).collect()
}

#[test]
fn a_pin_goes_at_its_expiry_with_a_line_in_the_audit_log() {
    let (node, http) = SingleNode::start_with_http();
    let [brief, called, ordered] = [&b"brief"[..], b"called", b"ordered"].map(|bytes| node.put(bytes));
    node.done(&["pin", "add", "--expires", "1d", &brief]);
    for (time, statuses) in [("2001-01-01", [400, 400]), ("soon", [400, 400]), ("2999-01-01", [200, 202])] {
        let pin_request = json!({ "cid": ordered, "name": "order", "meta": { "blockraft.expires": time } });
        let call = http.rpc(&format!("pin/add?arg={called}&expire-at={time}"));
        assert_eq!([call.status, http.request("POST /pins", Some(&pin_request)).status], statuses, "{time}");
    }
    assert_eq!(http.rpc(&format!("pin/add?arg={ordered}&name=order&expire-at=3000-01-01")).status, 200);
    let pin_requests = String::from_utf8(http.request("GET /pins", None).body).unwrap();
    assert!(pin_requests.contains(r#""expires":"3000-01-01T00:00:00Z""#), "{pin_requests}");
    assert_eq!(http.upload("block/put?expire-at=2999-01-01", b"without a pin").status, 400);
    let listed = node.done(&["pin", "ls", "--long"]);
    assert_eq!(listed.iter().filter(|pin| !pin["expires"].is_null()).count(), 3, "{listed:?}");

    assert_eq!(node.run(&["pin", "expire", "1ms", "--name", "other", &brief]).code, 3);
    node.done(&["pin", "expire", "1ms", &brief]);
    let line = format!("who=\"cluster\" action=\"pin/expire\" objects=[{brief:?}");
    wait_until("the expiry", TEST_TIMEOUT, || node.traces().contains(&line));
    assert_eq!(pinned(&node), [called, ordered]);
}

#[test]
fn every_route_renews_an_unnamed_request_in_place_without_quota() {
    let (node, local) = SingleNode::start_with_http();
    let cid = node.put(b"lease");
    let until = |year: u32| json!({ "cid": cid, "meta": { "blockraft.expires": format!("{year}-01-01") } });
    let id = local.request("POST /pins", Some(&until(2100))).done().remove(0)["requestid"].take();
    wait_until("the pin", TEST_TIMEOUT, || local.request("GET /pins", None).done()[0]["count"] == 1);
    let token = node.run(&["token", "add", "laptop", "--owner", "alice"]);
    let alice = HttpClient::at(local.address).with_token(token.text().trim());
    node.done(&["pin", "edit", "--set-owner", "alice", &cid]);
    node.done(&["owner", "set", "alice", "--quota", "1"]);
    let assert_ends = |year: u32| {
        let pin = alice.request("GET /pins", None).done().remove(0)["results"][0].take();
        assert_eq!((&pin["requestid"], &pin["info"]["expires"]), (&id, &json!(format!("{year}-01-01T00:00:00Z"))));
        assert_eq!(node.done(&["pin", "ls", "--long"]).len(), 1);
    };
    alice.request(&format!("POST /pins/{}", id.as_str().unwrap()), Some(&until(2099))).done();
    assert_ends(2099);
    alice.request("POST /pins", Some(&until(2101))).done();
    assert_ends(2101);
    alice.rpc(&format!("pin/add?arg={cid}&expire-at=2102-01-01T01:00:00+01:00")).done();
    assert_ends(2102);
    alice.rpc(&format!("pin/update?arg={cid}&arg={cid}&expire-at=2103-01-01")).done();
    alice.rpc(&format!("pin/add?arg={cid}&expire-in=1h")).done();
    assert_ends(2103);
    let said = node.run(&["pin", "expire", "2104-01-01", "--owner", "alice", &cid]).stderr;
    assert!(said.contains("at 2104-01-01T00:00:00Z"), "{said}");
    assert_ends(2104);

    node.done(&["config", "set", "pin_expiry_paused", "true"]);
    node.done(&["pin", "expire", "1ms", "--owner", "alice", &cid]);
    node.done(&["pin", "expire", "2105-01-01", "--overdue"]);
    node.done(&["pin", "edit", "--set-meta", "app=wiki", "--owner", "alice", &cid]);
    assert_ends(2105);
    assert_eq!(node.done(&["pin", "ls", &cid])[0]["meta"], json!({ "app": "wiki" }));
}

#[test]
fn a_restored_root_has_its_owners_and_expiries_and_a_plain_pin_for_a_removed_owner() {
    let node = SingleNode::start();
    let cid = node.put(b"five!");
    for owner in ["alice", "bob"] {
        node.done(&["owner", "set", owner]);
        node.done(&["pin", "add", "--owner", owner, "--expires", "1d", &cid]);
    }
    let facts =
        || Vec::from_iter(node.done(&["pin", "ls", "--long"]).iter().map(|pin| json!([pin["owner"], pin["expires"]])));
    let of_bob = facts().remove(0);
    node.done(&["backup", "create", "safe"]);
    for owner in ["alice", "bob"] {
        node.done(&["pin", "rm", "--owner", owner, &cid]);
    }
    node.done(&["owner", "rm", "alice"]);
    node.done(&["backup", "restore", "safe", "--root", &cid, "--owner", "bob"]);
    let restored = node.run(&["backup", "restore", "safe", "--root", &cid, "--owner", "alice"]);
    assert!(restored.code == 1 && restored.stderr.contains("of alice was refused"), "{}", restored.stderr);
    assert_eq!(facts(), [json!([null, null]), of_bob]);
}

#[test]
fn a_root_restore_sets_only_one_owners_missing_pins_and_publishes_on_request() {
    let node = SingleNode::start();
    let cid = node.put(b"common");
    for owner in ["alice", "bob"] {
        node.done(&["owner", "set", owner]);
        node.done(&["pin", "add", "--owner", owner, "--name", owner, &cid]);
    }
    node.done(&["pin", "add", "--name", "public/page", &cid]);
    let first = node.done(&["backup", "create", "safe"]);
    let listed = node.done(&["backup", "ls", "safe", "--long", "--id", first[0]["id"].as_str().unwrap()]);
    assert!(listed.iter().any(|pin| pin["owner"] == "alice"), "{listed:?}");
    node.done(&["pin", "rm", "--owner", "alice", &cid]);
    node.done(&["pin", "rm", "--name", "public/page", &cid]);
    node.done(&["backup", "create", "safe"]);
    node.done(&["pin", "expire", "1d", "--owner", "bob", "--name", "bob", &cid]);

    let mut expected = vec![json!(["bob", true])];
    for (options, code, words, added) in [
        (&[][..], 2, "(no owner), alice, bob", None),
        (&["--owner", "carol"], 3, "carol has no pin", None),
        (&["--owner", "bob"], 0, "left unchanged: recursive, owner bob, name \"bob\", expires in", None),
        (&["--owner", "alice"], 0, "pin set: recursive, owner alice", Some("alice")),
        (&["--no-owner"], 0, "--publish", Some("hidden/page")),
        (&["--no-owner", "--publish"], 0, "public/page", Some("public/page")),
    ] {
        let run = node.run(&[&["backup", "restore", "safe", "--root", &cid][..], options].concat());
        assert!(run.code == code && run.stderr.contains(words), "{options:?}: {}", run.stderr);
        expected.extend(added.map(|name| json!([name, false])));
        let pins = node.done(&["pin", "ls", "--long"]);
        assert_eq!(
            Vec::from_iter(pins.iter().rev().map(|pin| json!([pin["name"], pin["expires"].is_u64()]))),
            expected
        );
    }
}

#[test]
fn a_root_restore_does_not_take_a_stuck_pin_for_a_restored_one() {
    let (node, http) = SingleNode::start_with_http();
    let token = node.run(&["token", "add", "laptop", "--owner", "alice"]);
    let cid = node.put(&[7; 5_000]);
    let alice = HttpClient::at(http.address).with_token(token.text().trim());
    node.done(&["pin", "add", "--owner", "alice", "--name", "file", &cid]);
    node.done(&["backup", "create", "safe"]);
    node.done(&["pin", "rm", "--owner", "alice", &cid]);
    node.done(&["rm", &cid]);
    node.done(&["owner", "set", "alice", "--quota", "2KiB"]);
    alice.request("POST /pins", Some(&json!({ "cid": cid, "name": "file" }))).done();
    let restored = node.run(&["backup", "restore", "safe", "--root", &cid]);
    assert!(restored.code == 1 && restored.stderr.contains("a plain pin keeps the blocks"), "{}", restored.stderr);
}

#[test]
fn overdue_pins_can_be_listed_and_renewed_during_a_pause() {
    let (node, http) = SingleNode::start_with_http();
    let [renewed, dropped] = [&b"renewed"[..], b"dropped"].map(|bytes| node.put(bytes));
    node.done(&["config", "set", "pin_expiry_paused", "true"]);
    assert!(http.request("GET /metrics", None).text().contains("\nblockraft_pin_expiry_paused 1\n"));
    for (owner, cid) in [("alice", &renewed), ("bob", &dropped)] {
        node.done(&["owner", "set", owner]);
        node.done(&["pin", "add", "--owner", owner, "--name", "lease", cid]);
        node.done(&["pin", "expire", "1ms", "--owner", owner, "--name", "lease", cid]);
    }
    let missed = node.run(&["pin", "expire", "never", &renewed]);
    assert!(missed.code == 3 && missed.stderr.contains("--owner alice --name lease"), "{}", missed.stderr);
    assert_eq!(node.done(&["pin", "expire", "1d", "--overdue", "--owner", "alice"]).len(), 1);
    assert_eq!(node.run(&["pin", "ls", "--overdue", "--quiet"]).text().trim(), dropped);
    node.done(&["config", "set", "pin_expiry_paused", "false"]);
    wait_until("the expiry", TEST_TIMEOUT, || pinned(&node) == [renewed.as_str()]);
    assert!(!node.run(&["status"]).stderr.contains("paused"));
}

#[test]
fn a_restore_and_a_recovery_pause_expiry_if_pins_expire() {
    let mut trio = Trio::start();
    let cid = trio.put(b"lease");
    trio.done(&["config", "set", "pin_expiry_paused", "false"]);
    for (expiry, is_paused) in [("never", false), ("1d", true)] {
        trio.done(&["pin", "add", "--node", "1", "--name", expiry, "--expires", expiry, &cid]);
        trio.done(&["backup", "create", "safe"]);
        let restored = trio.done(&["backup", "restore", "safe", "--data", expiry, "--address", "127.0.0.1:0"]);
        assert_eq!(restored[0]["pin_expiry_paused"], is_paused);
    }
    // A kill leaves the last entries out of the catalog on disk.
    (1..=3).for_each(|node| trio.kill(node));
    let recovered = trio.run(&["recover", "--data", "blockraft-data/node-1", "--lost", "2,3", "--accept-data-loss"]);
    assert!(recovered.code == 0 && recovered.stderr.contains("pin expiry is paused"), "{}", recovered.stderr);
    trio.serve(1);
    trio.done(&["status", "--wait", "60", "--node", "1"]);
    assert_eq!(trio.done(&["config", "get", "pin_expiry_paused", "--node", "1"])[0]["value"], "true");
    assert_eq!(trio.done(&["status", "--node", "1"])[0]["pin_expiry_paused"], true);
}

#[test]
fn deploys_free_older_versions_and_a_site_keeps_the_current_one() {
    let node = SingleNode::start();
    let deploy = |text: &str, keep: &[&str]| {
        let run = node.run_with(&[&["add", "--quiet", "--ref", "www"][..], keep].concat(), text.as_bytes());
        assert_eq!(run.code, 0, "{}", run.stderr);
        run.text().trim().to_owned()
    };
    let [_, two, three] = [deploy("one", &["--keep", "2"]), deploy("two", &[]), deploy("three", &["--keep", "2"])];
    node.done(&["ref", "set", "www", &two]);
    assert_eq!(pinned(&node), [two.clone(), three]);

    node.done(&["config", "set", "http_sites", "www.localhost=www"]);
    wait_until("the site", TEST_TIMEOUT, || node.done(&["ref", "keep", "www"])[0]["site"] == true);
    assert_eq!(node.run(&["ref", "keep", "www", "0"]).text(), "www  keeps 1, site\n");
    for refused in [node.run(&["pin", "rm", &two]), node.run(&["rm", &two])] {
        assert!(refused.code == 1 && refused.stderr.contains("blockraft ref keep"), "{}", refused.stderr);
    }
    node.done(&["config", "unset", "http_sites"]);
    wait_until("the end of the site", TEST_TIMEOUT, || node.done(&["ref", "keep", "www"])[0]["site"] == false);
    assert_eq!(pinned(&node), [two]);
    assert_eq!(node.run(&["ref", "keep", "www", "0"]).text(), "www  keeps 1\n");
    node.done(&["ref", "rm", "www"]);
    assert_eq!(pinned(&node), [""; 0]);
}

#[test]
fn an_owner_deploys_complete_content_to_a_granted_reference() {
    let (node, local) = SingleNode::start_with_http();
    let token =
        node.run(&["token", "add", "ci", "--owner", "web", "--scope", "write", "--ref", "www", "--quota", "1MiB"]);
    let ci = HttpClient::at(local.address).with_token(token.text().trim());
    node.done(&["ref", "keep", "www", "1"]);
    let [one, two] = [&b"one"[..], b"second"].map(|bytes| node.put(bytes));
    let absent = node.run_with(&["add", "--quiet", "--only-hash"], b"absent");
    for (target, status) in [
        (format!("other?cid={one}"), 403),
        (format!("www?cid={}", absent.text().trim()), 409),
        (format!("www?cid={one}&expected=none"), 400),
        (format!("www?cid={one}&expect=none"), 200),
        (format!("www?cid={two}&expect=none"), 412),
        (format!("www?cid={two}&expect={one}"), 200),
        (format!("www?cid={two}"), 200),
    ] {
        let reply = ci.request(&format!("PUT /references/{target}"), None);
        assert_eq!(reply.status, status, "{target}: {}", reply.text());
    }
    let admin = node.run(&["token", "add", "admin", "--scope", "admin"]);
    let admin = local.with_token(admin.text().trim());
    assert_eq!(admin.request(&format!("PUT /references/blockraft/token/ci?cid={one}"), None).status, 403);
    let listed = node.done(&["pin", "ls", "--long"]);
    let facts = Vec::from_iter(listed.iter().map(|pin| [&pin["cid"], &pin["owner"], &pin["expires"]]));
    assert_eq!(facts, [[&json!(two), &json!("web"), &Value::Null]]);
    assert_eq!(node.done(&["owner", "ls"])[0]["pinned_bytes"], 6);
    node.line_with(1, &format!("action=\"PUT /references/www\" objects=[\"www\", {two:?}] outcome=\"done\""));
}

#[test]
fn add_makes_one_pin_per_path_with_the_name_and_the_expiry() {
    let node = SingleNode::start();
    for name in ["a", "b"] {
        fs::write(node.dir().join(name), name).unwrap();
    }
    for option in ["--pin-name=logs", "--expires=1d"] {
        for other in ["--no-pin", "--only-hash", "--ref=www", "--keep=2"] {
            assert_eq!(node.run(&["add", "a", option, other]).code, 2, "{option} {other}");
        }
    }
    assert_eq!(node.run(&["add", "a", "--pin-name="]).code, 2);
    node.done(&["add", "a", "b", "--pin-name=logs", "--expires=1d"]);
    let pins = node.done(&["pin", "ls", "--long"]);
    assert!(pins.len() == 2 && pins.iter().all(|pin| pin["name"] == "logs" && pin["expires"].is_u64()), "{pins:?}");
    let again = node.run(&["add", "a", "--pin-name=logs", "--expires=1h"]);
    assert!(again.code == 0 && again.stderr.contains("blockraft pin expire"), "{}", again.stderr);
    for cid in pinned(&node) {
        node.done(&["pin", "rm", "--name", "logs", &cid]);
    }
    wait_until("two unpinned blocks", TEST_TIMEOUT, || node.done(&["gc"])[0]["blocks"] == 2);
}
