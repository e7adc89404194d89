//! Talks HTTP to real processes, without restic.
#![cfg(test)]

#[path = "acceptance/group.rs"]
mod group;

use serde_json::{Value, json};

use crate::group::Group;

#[test]
fn a_file_is_stored_listed_read_in_ranges_and_deleted() {
    let group = Group::create();
    let send = |method: &str, headers: &str| group.send(0, &format!("{method} /data/{HELLO_SHA256}{headers}"), b"");
    assert_eq!(group.send(0, "POST /?create=true", b"").status, 200);
    for _attempt in 0..2 {
        assert_eq!(group.send(0, &format!("POST /data/{HELLO_SHA256}"), b"hello").status, 200);
    }
    assert_eq!(list(&group, "data"), json!([{ "name": HELLO_SHA256, "size": 5 }]));
    assert_eq!(list(&group, "keys"), json!([]));
    assert_eq!(send("HEAD", "").header("content-length"), "5");
    for (range, status, content_range, text) in [
        ("1-2", 206, "bytes 1-2/5", "el"),
        ("3-", 206, "bytes 3-4/5", "lo"),
        ("-1", 206, "bytes 4-4/5", "o"),
        ("2-18446744073709551615", 206, "bytes 2-4/5", "llo"),
        ("0-0,2-3", 200, "", "hello"),
    ] {
        let reply = send("GET", &format!(" | Range: bytes={range}"));
        assert_eq!((reply.status, reply.header("content-range"), reply.text().as_str()), (status, content_range, text));
    }
    for range in ["5-", "3-1", "3-2", "-0"] {
        assert_eq!(send("GET", &format!(" | Range: bytes={range}")).status, 416, "{range}");
    }
    let statuses = ["GET", "DELETE", "DELETE", "GET", "HEAD"].map(|method| send(method, "").status);
    assert_eq!(statuses, [200, 200, 200, 404, 404]);
}

#[test]
fn a_wrong_hash_and_a_second_config_are_refused() {
    let group = Group::create();
    let reply = group.send(0, &format!("POST /data/{HELLO_SHA256}"), b"other bytes");
    assert!(reply.status == 400 && reply.text().contains("SHA-256"), "{reply:?}");
    assert_eq!(list(&group, "data"), json!([]));
    assert_eq!(group.send(0, &format!("GET /data/{}", "a".repeat(2000)), b"").status, 400);

    assert_eq!(group.send(0, "POST /config", b"first").status, 200);
    assert_eq!(group.send(0, "POST /config", b"second").status, 403);
    assert_eq!(group.send(0, "GET /config", b"").text(), "first");
}

fn list(group: &Group, kind: &str) -> Value {
    let reply = group.send(0, &format!("GET /{kind}/"), b"");
    assert_eq!(reply.header("content-type"), "application/vnd.x.restic.rest.v2");
    serde_json::from_slice(&reply.body).unwrap()
}

const HELLO_SHA256: &str = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
