//! Over HTTP, the CIDv0 and the CIDv1 of one root have separate pins.

use blockraft_blocks::{Cid, Codec};
use serde_json::{Value, json};

use crate::harness::{SingleNode, TEST_TIMEOUT, wait_until};
use crate::http_client::HttpClient;

#[test]
fn an_added_file_stays_while_its_other_cid_version_is_pinned() {
    let (_node, http) = SingleNode::start_with_http();
    for (first, second) in [("", ""), ("&pin-name=first", "&name=second")] {
        let [v0, v1] = add(&http, first);
        http.rpc(&format!("pin/add?arg={v1}{second}")).done();
        http.rpc(&format!("pin/rm?arg={v0}")).done();
        assert_eq!(after_gc(&http, &v1), CONTENT);
        http.rpc(&format!("pin/rm?arg={v1}")).done();
        assert!(after_gc(&http, &v1).contains("could not find"));
    }
}

#[test]
fn the_long_listing_shows_a_root_as_it_was_pinned() {
    let (node, http) = SingleNode::start_with_http();
    let [v0, v1] = add(&http, "");
    assert_eq!(node.done(&["pin", "ls", "--long"])[0]["cid"], v0);
    assert_eq!(node.done(&["pin", "ls"])[0]["cid"], v1);
}

#[test]
fn a_directory_added_with_version_1_is_listed_with_version_1() {
    let (_node, http) = SingleNode::start_with_http();
    let dir = http.upload("add?cid-version=1&wrap-with-directory=true", b"wanted").done().pop().unwrap();
    let [pin] = http.rpc("pin/ls?type=recursive&stream=true").done().try_into().unwrap();
    assert_eq!(pin["Cid"], dir["Hash"]);
    assert!(pin["Cid"].as_str().unwrap().starts_with("bafybei"), "{pin}");
}

#[test]
fn the_pinning_service_keeps_two_cid_versions_apart_and_lists_them_as_given() {
    let (_node, http) = SingleNode::start_with_http();
    let [v0, v1] = add(&http, "&pin=false");
    let [first, second] = [&v0, &v1].map(|cid| {
        let status = http.request("POST /pins", Some(&json!({ "cid": cid, "name": "same" }))).done().remove(0);
        assert_eq!(status["pin"]["cid"], *cid);
        let path = format!("/pins/{}", status["requestid"].as_str().unwrap());
        wait_until("the pin", TEST_TIMEOUT, || {
            http.request(&format!("GET {path}"), None).done()[0]["status"] == "pinned"
        });
        path
    });
    assert_ne!(first, second);
    let listed = |query: &str| -> Vec<Value> {
        let page = http.request(&format!("GET /pins{query}"), None).done().remove(0);
        page["results"].as_array().unwrap().iter().map(|status| status["pin"]["cid"].clone()).collect()
    };
    assert_eq!(listed(""), [v1.as_str(), v0.as_str()]);
    for cid in [v0.as_str(), v1.as_str()] {
        assert_eq!(listed(&format!("?cid={cid}")), [cid]);
    }

    http.request(&format!("DELETE {first}"), None).done();
    assert_eq!(listed(""), [v1.as_str()]);
    assert_eq!(after_gc(&http, &v1), CONTENT);
    http.request(&format!("DELETE {second}"), None).done();
    assert!(after_gc(&http, &v1).contains("could not find"));
}

/// Adds [`CONTENT`] with further options, and returns both CID versions of the root.
pub(crate) fn add(http: &HttpClient, options: &str) -> [String; 2] {
    let added = http.upload(&format!("add?quieter=true{options}"), CONTENT.as_bytes()).done();
    cid_versions(added[0]["Hash"].as_str().unwrap())
}

/// The CIDv0 and the CIDv1 of a dag-pb block.
pub(crate) fn cid_versions(cid: &str) -> [String; 2] {
    let multihash = *cid.parse::<Cid>().unwrap().multihash().unwrap();
    [Cid::v0(multihash).unwrap(), Cid::v1(Codec::DAG_PB, multihash)].map(|cid| cid.to_string())
}

/// Runs GC, and returns the response to `cat`.
pub(crate) fn after_gc(http: &HttpClient, cid: &str) -> String {
    http.rpc("repo/gc").done();
    http.rpc(&format!("cat?arg={cid}")).text().to_owned()
}

pub(crate) const CONTENT: &str = "keep\n";
