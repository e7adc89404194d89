//! A node whose output nobody reads, or whose files block.

use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use xtask::live::signal::Signal;

use crate::harness::{Fixture, PROGRAM, SingleNode, TEST_TIMEOUT, program, reserved_address};

/// A stream whose next write blocks, and its reading end.
fn blocked_stream() -> (Stdio, UnixStream) {
    let (mut writer, reader) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write(&[b'\n'; 4_096]).is_ok() {}
    writer.set_nonblocking(false).unwrap();
    (OwnedFd::from(writer).into(), reader)
}

#[test]
fn a_node_with_a_blocked_log_serves_and_stops_on_sigterm() {
    let (stderr, _unread) = blocked_stream();
    let mut node = SingleNode::start_by(Command::new(PROGRAM), Some(stderr), &[]);
    node.done(&["rm", &node.put(b"audited")]);
    assert_eq!(node.terminate().code(), Some(0));
}

#[test]
fn queued_audit_lines_appear_when_the_log_is_read_again() {
    let (stderr, reader) = blocked_stream();
    let node = SingleNode::start_by(Command::new(PROGRAM), Some(stderr), &[]);
    let cid = node.put(b"audited");
    node.done(&["rm", &cid]);
    reader.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("block/rm") && line.contains(&cid)));
}

#[test]
fn a_node_with_a_blocked_standard_output_serves_and_stops_on_sigterm() {
    let (stdout, _unread) = blocked_stream();
    let mut fixture = Fixture::new(tempfile::tempdir().unwrap());
    let settings = fixture.dir().join("settings.toml");
    std::fs::write(&settings, crate::http_client::HTTP_API).unwrap();
    let mut serve = program(fixture.dir());
    serve.args(["serve", "--threads", "1", "--listen", &reserved_address(), "--config"]).arg(settings).stdout(stdout);
    fixture.spawn(1, &mut serve, None);
    let metrics = fixture.http(1).request("GET /metrics", None);
    assert!(metrics.text().contains("blockraft_log_lines_dropped_total 0\n"));
    fixture.put(b"served");
    assert_eq!(fixture.end_by(1, Signal::Terminate).code(), Some(0));
}

/// A pipe in place of the file blocks its reader, as a hung disk does.
#[test]
fn status_does_not_wait_for_the_address_file() {
    let node = SingleNode::start_with(&["--threads", "1"]);
    node.put(b"started");
    let file = node.dir().join("blockraft-data/node-1/addresses.toml");
    assert!(Command::new("mkfifo").arg(file).status().unwrap().success());
    node.done(&["status"]);
    node.put(b"still served");
}
