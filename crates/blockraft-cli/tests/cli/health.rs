//! Damage and full disks as an operator meets them: `status`, `scrub` and `members can-stop`.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde_json::{Value, json};

use crate::harness::{Run, SingleNode, TEST_TIMEOUT, wait_until};
use crate::http_client::HTTP_API;
use crate::migration::serve_rpc;
use crate::trio::Trio;

/// Changes a byte of the block that consists of `byte`, in the segments below `path`; whether there was such a block.
pub(crate) fn damage(path: &Path, byte: u8) -> bool {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().any(|entry| damage(&entry.unwrap().path(), byte));
    }
    if path.extension().is_none_or(|extension| extension != "segment") {
        return false;
    }
    let Some(chunk_index) = fs::read(path).unwrap().chunks(1_024).position(|chunk| chunk == [byte; 1_024]) else {
        return false;
    };
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[!byte], chunk_index as u64 * 1_024).unwrap();
    true
}

#[track_caller]
fn assert_says(run: &Run, code: i32, words: &str) {
    let said = format!("{}{}", run.text(), run.stderr);
    assert!(run.code == code && said.contains(words), "{}: {said}", run.code);
}

fn health(trio: &Trio, node: usize) -> Value {
    trio.done(&["status"])[node - 1]["health"].clone()
}

#[test]
fn status_begins_with_a_verdict_that_sets_the_exit_code_only_with_check() {
    let mut trio = Trio::start();
    let healthy = trio.run(&["status", "--check", "--wait", "60"]);
    assert!(healthy.code == 0 && healthy.stderr.starts_with("healthy: all 3 members"), "{}", healthy.stderr);
    assert!(healthy.text().starts_with("cluster "));
    for (node, code, verdict) in [(3, 8, "degraded: node 3 does not respond"), (2, 9, "no quorum: too few voters")] {
        trio.stop(node);
        trio.wait_until(verdict, |trio| {
            let checked = trio.run(&["status", "--check"]);
            checked.code == code && checked.stderr.starts_with(verdict)
        });
        assert_eq!(trio.run(&["status"]).code, 0);
    }
    assert_eq!(trio.done(&["status"])[0]["verdict"], "no quorum");
    assert_says(&trio.run(&["members", "can-stop", "3"]), 1, "no: node 3 does not respond");
    let refused = trio.run(&["ls", "--consistency", "linearizable", "--timeout", "3"]);
    assert_says(&refused, 1, "no quorum: too few voters respond");
    assert_says(&refused, 1, "blockraft recover");
    assert_eq!(trio.run(&["status", "--check", "--wait", "1"]).code, 9);
}

#[test]
fn a_scrub_repairs_a_copy_and_fails_for_a_member_that_is_away() {
    let mut trio = Trio::start();
    trio.wait_until("the first pass", |trio| health(trio, 3)["last_scrub"].is_u64());
    trio.put(&[7; LENGTH]);
    trio.wait_until("the third copy", |trio| trio.done(&["status"])[2]["blocks"] == 1);
    trio.done(&["members", "can-stop", "1", "--wait", "60"]);
    assert_says(&trio.run(&["scrub"]), 0, "node 3: 1 checked, 0 repaired");
    assert!(damage(&trio.dir().join("blockraft-data/node-3"), 7));
    let repaired = json!({ "node": 3, "checked": 1, "repaired": 1, "unrepairable": 0, "error": null });
    assert_eq!(trio.done(&["scrub", "--node", "3"]), [repaired]);
    assert_says(&trio.run(&["status"]), 0, "1/1/0");
    assert_says(&trio.run(&["scrub", "--node", "9"]), 2, "not a member");

    trio.stop(3);
    trio.done(&["members", "can-stop", "3", "--wait", "60"]);
    assert_says(&trio.run(&["members", "can-stop", "1"]), 1, "node 3 does not respond");
    assert_says(&trio.run(&["members", "can-stop", "9"]), 2, "not a member");
    assert_says(&trio.run(&["scrub"]), 1, "not finished");
}

#[test]
fn a_start_repairs_a_truncated_segment_and_an_older_copy_of_the_blocks() {
    let mut trio = Trio::start();
    let blocks = trio.dir().join("blockraft-data/node-3/blocks");
    let older = trio.dir().join("older");
    let settings = "log_seconds_max = 1\nscrub_period_seconds = 0\ndisk_reserve_bytes = 0\n\
                    election_min_ms = 600\nelection_max_ms = 1200\n";
    fs::write(trio.dir().join("short-log.toml"), [settings, HTTP_API].concat()).unwrap();
    let serve = |trio: &mut Trio| trio.serve_with(3, 3, &["--config", "short-log.toml"]);
    let assert_repairs = |trio: &mut Trio, count: u64| {
        serve(trio);
        trio.done(&["members", "can-stop", "1", "--wait", "60"]);
        assert_eq!(health(trio, 3)["repaired"], count);
        assert_says(&trio.run(&["scrub", "--node", "3"]), 0, "3 checked, 0 repaired");
        trio.stop(3);
    };
    trio.stop(3);
    trio.copy("blockraft-data/node-3/blocks", "older");
    serve(&mut trio);
    for byte in 1..=3 {
        trio.put(&[byte; LENGTH]);
    }
    trio.wait_until("an empty log", |trio| {
        let status = &trio.done(&["status"])[2];
        status["blocks"] == 3 && status["log_last"].as_u64() < status["log_first"].as_u64()
    });
    trio.stop(3);

    let segment = fs::File::options().write(true).open(blocks.join("0000000000000001.segment")).unwrap();
    segment.set_len(LENGTH as u64 * 3 / 2).unwrap();
    assert_repairs(&mut trio, 2);
    fs::remove_dir_all(&blocks).unwrap();
    fs::rename(older, &blocks).unwrap();
    assert_repairs(&mut trio, 3);
}

#[test]
fn a_lost_block_is_listed_with_its_pins_and_references_and_heals_when_added_again() {
    let node = SingleNode::start();
    for (name, byte) in [("hit", 7), ("sound", 8)] {
        fs::write(node.dir().join(name), [byte; LENGTH]).unwrap();
    }
    let add = |name| {
        let added = node.done(&["add", "--wrap-with-directory", name]);
        added.last().unwrap()["cid"].as_str().unwrap().to_owned()
    };
    let root = add("hit");
    let intact = add("sound");
    node.done(&["pin", "add", "--name", "photos", &root]);
    node.done(&["ref", "set", "--no-pin", "site", &root]);
    node.done(&["ref", "set", "other", &intact]);
    assert!(damage(node.dir(), 7));

    assert_says(&node.run(&["scrub"]), 1, "no good copy at any member");
    let [_, lost] = node.run(&["scrub", "--json"]).objects().try_into().unwrap();
    let pins = ["", "blockraft/ref/site", "photos"].map(|name| json!({ "cid": root, "name": name }));
    assert_eq!(lost["pins"], json!(pins));
    assert_eq!((&lost["references"], &lost["lost"]), (&json!(["site"]), &json!(true)));
    assert_says(&node.run(&["status"]), 0, "no good copy of 1 ");
    assert_says(&node.run(&["status", "--check"]), 8, "degraded: node 1 finds no good copy");

    add("hit");
    node.done(&["scrub"]);
    wait_until("the end of the listing", TEST_TIMEOUT, || node.done(&["status"])[0]["health"]["unrepairable"] == 0);
    node.put(b"without a pin");
    assert_says(&node.run(&["gc", "--remove"]), 0, "The space returns");
    node.done(&["client", "issue", "app", "--out", "app"]);
    assert_says(&node.run(&["scrub", "--client", "app"]), 1, "only the client `admin`");
}

#[test]
fn pin_verify_names_a_lost_block_until_it_is_added_again() {
    let (node, http) = SingleNode::start_with_http();
    let add = |name: &str, byte: u8| {
        fs::write(node.dir().join(name), [byte; LENGTH]).unwrap();
        let added = node.done(&["add", "--wrap-with-directory", name]);
        added.last().unwrap()["cid"].clone()
    };
    let broken = add("hit", 7);
    let intact = add("intact", 8);
    let leaf = node.put(&[7; LENGTH]);
    assert!(damage(node.dir(), 7));
    assert_says(&node.run(&["scrub"]), 1, "no good copy at any member");

    let [pin] = http.rpc("pin/verify").done().try_into().unwrap();
    assert_eq!((&pin["Cid"], &pin["Ok"]), (&broken, &json!(false)));
    let [bad] = pin["BadNodes"].as_array().unwrap().as_slice() else { panic!("{pin}") };
    assert_eq!(bad["Cid"], leaf);
    assert!(bad["Err"].as_str().unwrap().contains("copy"), "{bad}");
    assert_eq!(http.rpc("pin/verify?quiet=true").done(), [json!({ "Cid": broken, "Ok": false, "BadNodes": [] })]);
    assert!(http.rpc("pin/verify?verbose=true").done().contains(&json!({ "Cid": intact, "Ok": true, "BadNodes": [] })));

    add("hit", 7);
    wait_until("an intact pin", TEST_TIMEOUT, || http.rpc("pin/verify").done().is_empty());
}

#[test]
fn a_lost_block_is_neither_present_nor_pinned_until_it_is_added_again() {
    let (node, http) = SingleNode::start_with_http();
    let add = |name: &str, byte: u8| {
        fs::write(node.dir().join(name), [byte; LENGTH]).unwrap();
        let added = node.done(&["add", "--wrap-with-directory", name]);
        added.last().unwrap()["cid"].as_str().unwrap().to_owned()
    };
    let request_pin = |cid: &str| {
        let reply = http.request("POST /pins", Some(&json!({ "cid": cid, "name": "remote" })));
        serde_json::from_str::<Value>(reply.text()).unwrap()["requestid"].as_str().unwrap().to_owned()
    };
    let get = |path: &str| serde_json::from_str::<Value>(http.request(&format!("GET {path}"), None).text()).unwrap();
    let root = add("hit", 7);
    let intact = add("intact", 8);
    let leaf = node.put(&[7; LENGTH]);
    assert!(damage(node.dir(), 7));
    assert_says(&node.run(&["scrub"]), 1, "no good copy at any member");

    assert_eq!(node.run(&["has", &leaf]).code, 3);
    assert_says(&node.run(&["stat", &leaf]), 3, "absent");
    assert_ne!(http.rpc(&format!("block/stat?arg={leaf}")).status, 200);
    assert_ne!(http.rpc(&format!("pin/add?arg={root}")).status, 200);
    assert_says(&node.run(&["pin", "add", "--name", "again", &root]), 3, &leaf);
    assert!(!node.run(&["pin", "ls"]).text().contains("again"));
    let failed = format!("/pins/{}", request_pin(&root));
    let pinned = format!("/pins/{}", request_pin(&intact));
    wait_until("a failed request", TEST_TIMEOUT, || get(&failed)["status"] == "failed");
    wait_until("an intact pin", TEST_TIMEOUT, || get(&pinned)["status"] == "pinned");
    assert_eq!(get(&failed)["info"]["missing"], leaf);
    assert_eq!(get("/pins?status=failed")["count"], 1);

    add("hit", 7);
    node.done(&["has", &leaf]);
    node.done(&["pin", "add", "--name", "again", &root]);
    assert_eq!(get(&failed)["status"], "pinned");
}

#[test]
fn a_repeated_migration_repairs_a_lost_block() {
    let (source, address) = serve_rpc();
    let node = SingleNode::start();
    fs::write(source.dir().join("hit"), [7; LENGTH]).unwrap();
    let added = source.done(&["add", "--wrap-with-directory", "hit"]);
    let file = format!("{}/hit", added.last().unwrap()["cid"].as_str().unwrap());
    node.done(&["import", "--from", &address]);
    assert!(damage(node.dir(), 7));
    assert_says(&node.run(&["scrub"]), 1, "no good copy at any member");

    assert_eq!(node.done(&["import", "--from", &address]).last().unwrap()["blocks"], 1);
    assert!(node.run(&["cat", &file]).stdout == [7; LENGTH]);
}

#[test]
fn a_member_that_may_have_the_last_good_copy_is_removed_only_if_the_loss_is_accepted() {
    let mut trio = Trio::start();
    trio.put(&[7; LENGTH]);
    trio.wait_until("three copies", |trio| trio.done(&["status"]).iter().take(3).all(|node| node["blocks"] == 1));
    trio.stop(3);
    for node in [1, 2] {
        assert!(damage(&trio.dir().join(format!("blockraft-data/node-{node}")), 7));
    }
    assert_says(&trio.run(&["scrub"]), 1, "no good copy at");

    let refused = trio.run(&["members", "remove", "3"]);
    assert_says(&refused, 1, "node 3 may have the last good copy of 1 block");
    assert_says(&refused, 1, "--accept-data-loss");
    assert_eq!(trio.done(&["members", "list"]).len(), 3);
    trio.done(&["members", "remove", "3", "--accept-data-loss", "--timeout", "60"]);
    trio.wait_until("two members", |trio| trio.done(&["members", "list"]).len() == 2);
}

#[test]
fn add_with_a_cache_repairs_a_lost_block() {
    let node = SingleNode::start();
    fs::write(node.dir().join("hit"), [7; LENGTH]).unwrap();
    let add = ["add", "--cache", "cache", "hit"];
    wait_until("a cached file", TEST_TIMEOUT, || node.run(&add).stderr.contains("Unchanged files: 1"));
    assert!(damage(node.dir(), 7));
    assert_says(&node.run(&["scrub"]), 1, "no good copy at any member");
    let added = node.run(&[&add[..], &["--quiet"]].concat());
    assert_says(&added, 0, "--cache is ignored");
    assert!(node.run(&["cat", added.text().trim()]).stdout == [7; LENGTH]);
}

#[test]
fn a_full_follower_is_shown_and_is_no_voter_to_spare() {
    let mut trio = Trio::start();
    let shows = |trio: &Trio, node, value: u8| {
        trio.http(node).request("GET /metrics", None).text().contains(&format!("\nblockraft_voter_to_spare {value}"))
    };
    let spares = |trio: &Trio, value| (1..=3).any(|node| shows(trio, node, value));
    trio.wait_until("a voter to spare", |trio| spares(trio, 1));
    trio.stop(3);
    trio.wait_until("a stopped voter isn't one to spare", |trio| (1..=2).any(|node| shows(trio, node, 0)));
    trio.put(&[7; LENGTH]);
    fs::write(trio.dir().join("full.toml"), [NO_SPACE, HTTP_API].concat()).unwrap();
    trio.serve_with(3, 3, &["--config", "full.toml"]);
    trio.wait_until("a full disk", |trio| health(trio, 3)["store"] == "full");
    trio.wait_until("no voter to spare", |trio| spares(trio, 0));
    assert_says(&trio.run(&["status"]), 0, "node 3 cannot write: its disk is full");
    assert_says(&trio.run(&["members", "can-stop", "1"]), 1, "node 3 cannot write: its disk is full");
    trio.done(&["members", "can-stop", "3", "--wait", "60"]);

    let (learner, _) = trio.invite();
    let promotion = trio.run(&["members", "promote", &learner.to_string(), "--timeout", "3"]);
    assert!(
        promotion.code != 0 && promotion.stderr.contains("node 3 cannot write: its disk is full"),
        "{}",
        promotion.stderr
    );
    assert!(!promotion.text().contains("not yet") || promotion.stderr.contains("repeat this command"));
}

#[test]
fn a_start_finds_a_full_disk_without_an_upload() {
    let node = SingleNode::start_with_settings(NO_SPACE);
    wait_until("a full disk", TEST_TIMEOUT, || node.done(&["status"])[0]["health"]["store"] == "full");
}

#[test]
fn an_upload_to_a_full_disk_names_the_node() {
    let node = SingleNode::start_with_settings(NO_SPACE);
    for command in [&["put", "--timeout", "3"][..], &["add", "--no-pin", "--timeout", "3"]] {
        let run = node.run_with(command, &[7; LENGTH]);
        assert!(run.code != 0 && run.stderr.contains("error: node 1 cannot write: its disk is full"), "{}", run.stderr);
    }
}

/// Too long to ride in the log.
const LENGTH: usize = 100_000;

pub(crate) const NO_SPACE: &str =
    "disk_reserve_bytes = 1000000000000000\nelection_min_ms = 600\nelection_max_ms = 1200\n";
