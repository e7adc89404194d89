//! The audit log and the request log of the native protocol.

use crate::harness::SingleNode;

#[test]
fn removals_and_administrative_changes_are_logged_by_default_and_nothing_else() {
    let node = SingleNode::start();
    let cid = node.put(b"a block");
    node.done(&["pin", "add", &cid]);
    node.done(&["stat", &cid]);
    assert_eq!(lines(&node, "audited"), [""; 0]);

    assert_ne!(node.run(&["rm", &cid]).code, 0);
    node.done(&["pin", "rm", &cid]);
    node.done(&["owner", "set", "alice", "--quota", "5"]);
    node.done(&["pin", "rm", &cid, "--owner", "alice"]);
    node.done(&["rm", &cid]);
    node.done(&["token", "add", "ci", "--scope", "read"]);
    node.done(&["token", "rm", "ci"]);
    node.done(&["gc", "--remove"]);
    node.done(&["client", "issue", "guest", "--out", "guest"]);
    assert_ne!(node.run(&["token", "add", "own", "--scope", "admin", "--client", "guest"]).code, 0);
    node.done(&["config", "set", "http_sites", "www.localhost=www"]);
    node.done(&["config", "unset", "http_sites"]);
    node.line_with(1, r#"action="config/unset""#);
    let audited = lines(&node, "audited");
    assert_eq!(audited.iter().filter(|line| line.contains("http_sites")).count(), 2, "{audited:#?}");
    for (action, object, outcome) in [
        ("block/rm", cid.as_str(), "refused: pinned"),
        ("pin/rm", &cid, "done"),
        ("block/rm", &cid, "done"),
        ("ref/set", "blockraft/token/ci", "done"),
        ("ref/rm", "blockraft/token/ci", "done"),
        ("config/set", "http_sites", "done"),
        ("config/unset", "http_sites", "done"),
        ("repo/gc", "0 blocks", "done"),
    ] {
        let line = format!("who=\"client:admin\" action={action:?} objects=[{object:?}] outcome={outcome:?}");
        assert!(audited.contains(&line), "{line} in {audited:#?}");
    }
    for objects in [r#""alice", "quota:5"] outcome="done""#, r#""owner:alice"] outcome="absent""#] {
        assert!(audited.iter().any(|line| line.ends_with(objects)), "{objects} in {audited:#?}");
    }
    let refused = |line: &String| {
        line.starts_with("who=\"client:guest\"")
            && line.ends_with("\"refused: the client is not authorized to send this request\"")
    };
    assert!(audited.iter().any(refused), "{audited:#?}");
    assert_eq!(lines(&node, "requested"), [""; 0]);
}

#[test]
fn a_flag_turns_the_request_log_on() {
    let node = SingleNode::start_with(&["--log-requests"]);
    let put = format!("action=\"block/put\" objects=[{:?}] outcome=\"done\" ms=", node.put(b"a block"));
    node.line_with(1, &put);
    let requested = lines(&node, "requested");
    assert!(requested.iter().any(|line| line.contains(&put)), "{requested:#?}");
}

/// The fields of an event's lines.
fn lines(node: &SingleNode, event: &str) -> Vec<String> {
    let log = node.traces();
    let event = format!(": {event} ");
    log.lines().filter_map(|line| Some(line.split_once(&event)?.1.to_owned())).collect()
}
