//! The gateway of a node, as the settings say.

use std::fs;

use crate::harness::SingleNode;

#[test]
fn a_gateway_can_be_public_for_marked_pins_alone() {
    let mut node = SingleNode::start();
    let [marked, other] = [&b"marked"[..], b"other"].map(|bytes| node.put(bytes));
    node.terminate();
    let settings = node.dir().join("blockraft-data/blockraft.toml");
    fs::write(settings, "http_gateway = \"127.0.0.1:0\"\nhttp_public_shared = true\n").unwrap();
    node.start_again();
    assert_eq!(node.run(&["pin", "add", "--name", "public/a", &marked]).code, 0);
    let http = node.http();
    for (cid, expected) in [(marked, 200), (other, 401)] {
        assert_eq!(http.request(&format!("GET /ipfs/{cid}"), None).status, expected, "{cid}");
    }
}

#[test]
fn content_on_the_denylist_is_refused_and_the_rest_is_served() {
    let mut node = SingleNode::start();
    let [chosen, legal, open] = [&b"unwanted"[..], b"forbidden", b"open"].map(|bytes| node.put(bytes));
    node.terminate();
    let data = node.dir().join("blockraft-data");
    fs::write(data.join("blockraft.toml"), "http_gateway = \"127.0.0.1:0\"\nhttp_denylist = \"denied.txt\"\n").unwrap();
    // As an editor on Windows writes the list.
    let list = format!("\u{feff}# orders\r\n/ipfs/{chosen}\r\n/ipfs/{legal} gateway_status=451\r\n");
    fs::write(data.join("denied.txt"), list).unwrap();
    node.start_again();
    let http = node.http();
    for (cid, expected) in [(chosen, 410), (legal, 451), (open, 200)] {
        assert_eq!(http.request(&format!("GET /ipfs/{cid}"), None).status, expected, "{cid}");
    }
}
