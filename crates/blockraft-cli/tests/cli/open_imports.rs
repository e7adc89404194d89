//! The imports of uploads that never finish, and how GC treats them.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGKILL, SIGTERM};

use crate::harness::{SingleNode, TEST_TIMEOUT, program, wait_until};
use crate::uploads::{START_BYTES, file};

#[test]
fn sigint_and_sigterm_end_the_import_of_add_and_of_import() {
    let node = SingleNode::start();
    let (bytes, first_leaf) = file(1);
    let car = car_of(&node, &bytes);
    for (command, input) in [("add", &bytes), ("import", &car)] {
        for signal in [SIGINT, SIGTERM] {
            interrupt(&node, command, input, &first_leaf, signal);
            assert!(!survives_gc(&node, &first_leaf), "{command} after signal {signal}");
            assert_eq!(node.done(&["imports", "ls"]).len(), 0);
        }
    }
}

#[test]
fn a_broken_upload_ends_its_import() {
    let (node, http) = SingleNode::start_with_http();
    let (bytes, first_leaf) = file(1);
    let car = car_of(&node, &bytes);
    for (command, input) in [("add?cid-version=1", &bytes), ("dag/import", &car)] {
        let mut upload = http.begin_upload(command, input.len());
        upload.send(&input[..START_BYTES]);
        wait_until("the first put", TEST_TIMEOUT, || node.run(&["has", &first_leaf]).code == 0);
        assert!(survives_gc(&node, &first_leaf), "{command} is under way");
        drop(upload);
        wait_until(command, LESS_THAN_A_LEASE, || !survives_gc(&node, &first_leaf));
        assert_eq!(node.done(&["pin", "ls"]).len(), 0);
        assert_eq!(node.done(&["imports", "ls"]).len(), 0);
    }
}

#[test]
fn gc_names_the_import_of_a_killed_add_and_the_operator_ends_the_import() {
    let node = SingleNode::start();
    let (bytes, first_leaf) = file(1);
    node.done(&["gc", "--remove"]);
    let older = node.run_with(&["add", "--quiet"], b"an older file").text().trim().to_owned();
    interrupt(&node, "add", &bytes, &first_leaf, SIGKILL);
    node.done(&["pin", "rm", &older]);

    let held = node.run(&["gc", "--remove"]);
    assert_eq!((held.code, held.text()), (0, "removed: 0  0 B\n"));
    assert!(held.stderr.contains("spared: ") && held.stderr.contains("blockraft imports end"), "{}", held.stderr);
    let [import] = node.done(&["imports", "ls"]).try_into().unwrap();
    let id = import["id"].as_str().unwrap();
    assert_eq!(import["holder"], "client");
    assert!(held.stderr.contains(&format!("since import {id} began")), "{}", held.stderr);
    let sums = node.done(&["gc", "--remove"]).remove(0);
    let blocks = sums["spared_blocks"].as_u64().unwrap();
    let bytes = sums["spared_bytes"].as_u64().unwrap();
    assert_eq!(bytes, ((blocks - 1) << 18) + 13, "whole chunks, and the older file");

    assert_eq!(node.run(&["imports", "end", id]).text(), format!("{id}  ended\n"));
    assert_eq!(node.run(&["imports", "end", id]).code, 3);
    assert!(!survives_gc(&node, &first_leaf) && !survives_gc(&node, &older));
}

#[test]
fn a_first_gc_that_an_import_holds_up_says_how_to_end_the_import() {
    let node = SingleNode::start();
    let (bytes, first_leaf) = file(1);
    interrupt(&node, "add", &bytes, &first_leaf, SIGKILL);
    let held = node.run(&["gc", "--remove", "--wait", "0"]);
    assert!(held.stderr.contains("blockraft imports end"), "{}", held.stderr);
    assert_eq!(node.done(&["imports", "end", "--all"]).len(), 1);
    assert!(!survives_gc(&node, &first_leaf));
}

/// Feeds a command the start of its input, and ends the command by a signal after its first put.
fn interrupt(node: &SingleNode, name: &str, input: &[u8], first_leaf: &str, signal: i32) {
    let mut command = program(node.dir());
    let mut process = command.arg(name).stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    // `wait` would close the pipe, and so let the command finish.
    let mut stdin = process.stdin.take().unwrap();
    stdin.write_all(&input[..START_BYTES]).unwrap();
    wait_until("the first put", TEST_TIMEOUT, || node.run(&["has", first_leaf]).code == 0);
    assert!(Command::new("kill").args([format!("-{signal}"), process.id().to_string()]).status().unwrap().success());
    assert_eq!(process.wait().unwrap().signal(), Some(signal));
}

/// Makes a CAR file, and leaves the node empty.
fn car_of(node: &SingleNode, bytes: &[u8]) -> Vec<u8> {
    let added = node.run_with(&["add", "--quiet", "--no-pin"], bytes);
    let car = node.run(&["export", added.text().trim()]).stdout;
    assert!(!survives_gc(node, added.text().trim()));
    car
}

fn survives_gc(node: &SingleNode, cid: &str) -> bool {
    node.done(&["gc", "--remove", "--wait", "0"]);
    let found = node.run(&["has", cid]);
    assert!(matches!(found.code, 0 | 3), "{}", found.stderr);
    found.code == 0
}

/// The import of a node expires after 30 s, and expiry must not pass for an end.
const LESS_THAN_A_LEASE: Duration = Duration::from_secs(20);
