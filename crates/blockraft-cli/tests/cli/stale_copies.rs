//! Puts of a block whose stored copy has rotted.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::harness::SingleNode;

/// Overwrites a byte of the first `text` in any segment below `path`. Returns whether the text was found.
fn rot(path: &Path, text: &[u8]) -> bool {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().any(|entry| rot(&entry.unwrap().path(), text));
    }
    if path.extension().is_none_or(|extension| extension != "segment") {
        return false;
    }
    let bytes = fs::read(path).unwrap();
    let Some(at) = bytes.windows(text.len()).position(|window| window == text) else { return false };
    OpenOptions::new().write(true).open(path).unwrap().write_all_at(b"?", at as u64).unwrap();
    true
}

#[test]
fn a_single_node_keeps_a_block_that_is_put_over_a_rotten_copy() {
    let node = SingleNode::start();
    let text = b"a stale copy";
    let bytes = text.repeat(2_000);
    let cid = node.put(&bytes);
    assert_eq!(node.run(&["rm", &cid]).code, 0);
    assert!(rot(node.dir(), text));
    assert_eq!(node.put(&bytes), cid);
    let got = node.run(&["get", &cid]);
    assert_eq!(got.code, 0, "{}", got.stderr);
    assert_eq!(got.stdout, bytes);
}

#[test]
fn a_put_by_name_does_not_rely_on_a_fresh_copy_that_has_rotted() {
    let node = SingleNode::start();
    let text = b"a fresh copy";
    let bytes = text.repeat(30_000);
    let cid = node.put(&bytes);
    assert!(rot(node.dir(), text));
    assert_eq!(node.put(&bytes), cid);
    let got = node.run(&["get", &cid]);
    assert!(got.stdout == bytes, "{}", got.stderr);
}
