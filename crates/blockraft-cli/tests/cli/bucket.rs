//! The commands about the bucket, with a directory as the bucket.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use xtask::live::signal::Signal;

use crate::harness::{Run, SingleNode, program};
use crate::trio::Trio;

#[test]
fn a_bucket_is_attached_filled_purged_and_detached() {
    let node = SingleNode::start();
    let bucket = new_bucket(node.dir());
    let secret = b"a block that has to go for good. ".repeat(1_000);
    let gone = node.put(&secret);
    let kept = node.put(&vec![7; 100_000]);
    assert_eq!(node.run(&["bucket", "status"]).text(), "the cluster has no bucket\n");
    assert!(!node.run(&["status"]).text().contains("bucket"));
    assert_eq!(node.done(&["status"])[0].get("bucket"), None);
    assert_refused(&node.run(&["bucket", "checkpoint"]), 1, "run `blockraft bucket attach`");
    assert_refused(&node.run(&["bucket", "attach", "cold"]), 2, "absolute path");
    assert_refused(&node.run(&["bucket", "attach", &format!("{bucket}/missing")]), 1, "node 1 can't use the bucket");

    let attached = node.run(&["bucket", "attach", &format!("{bucket}/")]);
    let prefix = attached.text().trim();
    assert!(attached.code == 0 && Path::new(prefix).parent() == Some(Path::new(&bucket)), "{}", attached.stderr);
    assert_eq!(node.done(&["bucket", "attach", &bucket]), [json!({ "folder": prefix })]);
    assert_refused(&node.run(&["bucket", "attach", node.dir().to_str().unwrap()]), 1, "detach that bucket first");

    assert_eq!(node.done(&["bucket", "checkpoint"]), [json!({ "outcome": "done", "folder": prefix })]);
    let [status] = node.done(&["bucket", "status"]).try_into().unwrap();
    assert_eq!((&status["cold_blocks"], &status["cold_bytes"]), (&json!(2), &json!(100_000 + secret.len())));
    assert_eq!((&status["backlog_blocks"], &status["checkpoint_under_way"]), (&json!(0), &json!(false)));
    assert_eq!(status["members"], json!([{ "node": 1, "ready": true, "trouble": null }]));
    let shown = node.run(&["bucket", "status"]);
    for part in [prefix, "2 blocks (129.9 KiB)", "0 damaged", "s ago", "node 1       ready", "keeps all blocks"] {
        assert!(shown.text().contains(part), "{part}: {}", shown.text());
    }
    assert!(node.run(&["status"]).text().contains(&format!("bucket {prefix}: attached, 129.9 KiB in packs")));
    assert_eq!(node.done(&["status"])[0]["bucket"]["folder"], json!(prefix));

    assert_refused(&node.run(&["bucket", "purge", &gone]), 1, &format!("{gone} is still present"));
    assert_eq!(node.done(&["bucket", "status"])[0]["purge_under_way"], json!(false));
    node.done(&["rm", &gone]);
    assert!(holds(Path::new(prefix), &secret[..99]));
    assert_eq!(node.done(&["bucket", "purge", &gone])[0]["outcome"], json!("done"));
    assert!(!holds(Path::new(prefix), &secret[..99]));

    let detached = node.run(&["bucket", "detach"]);
    assert!(detached.code == 0 && detached.stderr.contains(&format!("{prefix} stays")), "{}", detached.stderr);
    assert_eq!(node.done(&["bucket", "status"])[0]["phase"], json!("none"));
    assert!(!node.run(&["status"]).text().contains("bucket"));
    assert_eq!(node.done(&["bucket", "detach"])[0]["outcome"], json!("done"));
    assert_eq!(node.run(&["get", &kept]).stdout, vec![7; 100_000]);
}

#[test]
fn a_move_takes_the_address_of_the_copy_and_tells_when_nothing_moved() {
    let mut node = SingleNode::start();
    let bucket = new_bucket(node.dir());
    let other = node.dir().join("other").display().to_string();
    let copy = node.run(&["bucket", "attach", &bucket]).text().trim().replace(&bucket, &other);
    node.done(&["bucket", "checkpoint"]);
    assert_refused(&node.run(&["bucket", "move", &copy]), 1, "nothing was changed");
    // A pause would refuse this.
    node.done(&["bucket", "checkpoint"]);
    // The pause of the failed move keeps the copy complete.
    assert_refused(&node.run(&["bucket", "move", &copy, "--pause-first"]), 1, "uploads pause");
    node.kill();
    assert!(Command::new("cp").args(["-R", &bucket, &other]).status().unwrap().success());
    node.start_again();
    for (target, told) in [(&copy, "before you delete"), (&other, "nothing was moved")] {
        let moved = node.run(&["bucket", "move", target]);
        assert!(moved.code == 0 && moved.text().trim() == copy && moved.stderr.contains(told), "{}", moved.stderr);
    }
}

#[test]
fn every_client_sees_the_status_and_only_the_administrator_changes_the_bucket() {
    let node = SingleNode::start();
    let bucket = new_bucket(node.dir());
    node.done(&["client", "issue", "guest", "--out", "guest"]);
    for line in [&["attach", &bucket][..], &["checkpoint"], &["purge"], &["adopt", "--accept-data-loss"], &["detach"]] {
        assert_refused(&node.run(&[&["bucket"], line, &["--client", "guest"]].concat()), 1, "only the client `admin`");
        node.done(&["bucket", "status", "--client", "guest"]);
        node.done(&[&["bucket"], line].concat());
    }
}

#[test]
fn a_wait_names_the_problem_and_outlasts_the_leader() {
    let mut trio = Trio::start();
    let bucket = new_bucket(trio.dir());
    trio.done(&["bucket", "attach", &bucket]);
    let away = format!("{bucket}-away");
    fs::rename(&bucket, &away).unwrap();
    // Replace it with a file, since a write would recreate the directory.
    fs::write(&bucket, "").unwrap();
    trio.put(&vec![1; 50_000]);
    let leader = trio.leader();

    begin(&mut trio, &["bucket", "checkpoint", "--node", &leader.to_string()], "has trouble with the bucket");
    trio.wait_until("the warning", |trio| trio.run(&["status"]).stderr.contains("has trouble with the bucket"));
    trio.kill(leader);
    fs::remove_file(&bucket).unwrap();
    fs::rename(&away, &bucket).unwrap();
    let (code, said) = trio.end(COMMAND);
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(status(&trio)["cold_blocks"], json!(1));
}

#[test]
fn a_detachment_outlasts_its_command_and_is_cancelled_by_an_attachment() {
    let mut trio = Trio::start();
    let bucket = new_bucket(trio.dir());
    trio.done(&["bucket", "attach", &bucket]);
    trio.kill(3);
    assert_eq!(trio.done(&["bucket", "detach", "--no-wait"])[0]["outcome"], json!("under way"));

    begin(&mut trio, &["bucket", "detach"], "node 3");
    let end = trio.end_by(COMMAND, Signal::Interrupt);
    let said = trio.traces(COMMAND);
    assert!(end.signal() == Some(2) && said.contains("the detachment continues"), "{said}");
    assert_eq!(status(&trio)["phase"], json!("detaching"));

    begin(&mut trio, &["bucket", "detach"], "node 3");
    trio.done(&["bucket", "attach", &bucket]);
    let (code, said) = trio.end(COMMAND);
    assert!(code == Some(1) && said.contains("has cancelled it") && !said.contains("continues in"), "{said}");

    // Without a quorum, a wait ends, and `status` still tells of the bucket.
    begin(&mut trio, &["bucket", "detach", "--timeout", "5"], "node 3");
    // Node 1 catches up before the quorum goes.
    trio.done(&["bucket", "status", "--node", "1"]);
    trio.kill(2);
    let (code, said) = trio.end(COMMAND);
    assert!(code == Some(4) && said.contains("the detachment continues"), "{said}");
    assert!(trio.run(&["status"]).text().contains(": detaching"));
}

#[test]
fn a_promotion_says_that_it_waits_for_the_bucket() {
    let trio = Trio::start();
    trio.done(&["bucket", "attach", &new_bucket(trio.dir())]);
    let (node, _) = trio.invite();
    let promoted = trio.run(&["members", "promote", &node.to_string(), "--timeout", "2"]);
    assert!(promoted.code != 0 && promoted.stderr.contains("node 4 becomes a voter only after"), "{}", promoted.stderr);
    assert!(trio.run(&["bucket", "status"]).text().contains("node 4       hasn't used the bucket yet"));
}

#[test]
fn an_adoption_needs_a_confirmation() {
    let mut trio = Trio::start();
    trio.done(&["bucket", "attach", &new_bucket(trio.dir())]);
    trio.done(&["bucket", "checkpoint"]);
    // A spare checkpoint follows the first one. This waits for it.
    trio.done(&["bucket", "checkpoint"]);
    trio.done(&["bucket", "status", "--node", "1"]);
    (1..=3).for_each(|node| trio.kill(node));
    trio.done(&["recover", "--data", "blockraft-data/node-1", "--lost", "2,3", "--accept-data-loss"]);
    trio.serve(1);
    trio.run(&["status", "--wait", "60"]);
    // A status is a local read, and only the purge waits until the node has applied its log.
    assert_refused(&trio.run(&["bucket", "purge"]), 1, "run `blockraft bucket adopt` first");
    let told = trio.run(&["status"]);
    assert!(told.text().contains("bucket") && told.stderr.contains("blockraft bucket adopt"));

    assert_refused(&trio.run(&["bucket", "adopt"]), 2, "add --accept-data-loss");
    assert_eq!(status(&trio)["awaits_adoption"], json!(true));
    for outcome in ["adopted", "nothing to adopt"] {
        assert_eq!(trio.done(&["bucket", "adopt", "--accept-data-loss"])[0]["outcome"], json!(outcome));
    }
    trio.done(&["bucket", "purge"]);
}

/// Starts a command beside the test, as process [`COMMAND`], and waits until it prints `text`.
fn begin(trio: &mut Trio, arguments: &[&str], text: &str) {
    let mut command = program(trio.dir());
    trio.spawn(COMMAND, command.args(arguments).stdout(Stdio::null()), None);
    trio.wait_until(text, |trio| trio.traces(COMMAND).contains(text));
}

/// Creates a directory in `parent`, and returns its absolute path.
pub(crate) fn new_bucket(parent: &Path) -> String {
    let bucket = parent.join("cold");
    fs::create_dir(&bucket).unwrap();
    bucket.to_str().unwrap().to_owned()
}

fn status(trio: &Trio) -> Value {
    trio.done(&["bucket", "status"]).remove(0)
}

#[track_caller]
fn assert_refused(run: &Run, code: i32, said: &str) {
    assert!(run.code == code && run.stderr.contains(said), "{}: {}", run.code, run.stderr);
}

/// Whether a file at or below `path` contains `bytes`.
fn holds(path: &Path, bytes: &[u8]) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| holds(&entry.unwrap().path(), bytes)),
        Err(_) => fs::read(path).is_ok_and(|content| content.windows(bytes.len()).any(|window| window == bytes)),
    }
}

/// A process number that no node has.
const COMMAND: u64 = 0;
