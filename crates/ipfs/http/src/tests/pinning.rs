//! The Pinning Service API over real sockets.

use std::collections::BTreeSet;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{DagCommand, DagNodeId, DagOutcome, Label, Notes, PinId, PinMode};
use blockraft_node::PinOptions;
use blockraft_transport::Network;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::TokenScope;
use crate::tests::client::{Ending, TestResponse, exchange, request};
use crate::tests::machine::Machine;
use crate::tests::secure::{Secure, token};
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;

/// Opens a pin by the command of release 0.1.0, which records no time.
pub(super) async fn open_old_pin(site: &Site, root: &Cid, name: Label, notes: Notes) -> PinId {
    let command = DagCommand::OpenPin { root: DagNodeId::of(root).unwrap(), mode: PinMode::Recursive, name, notes };
    match site.access.node.submit(None, command.into()).await.unwrap().dag {
        Some(DagOutcome::PinOpened { pin }) => pin,
        other => panic!("{other:?}"),
    }
}

pub(super) async fn send(site: &Site, method: &str, target: &str, body: &Value) -> TestResponse {
    let stream = TcpStream::connect(site.api).await.unwrap();
    exchange(stream, method, &with_body(method, target, &[], body)).await
}

/// Repeats a request until the response has another status.
pub(super) async fn outlast(site: &Site, method: &str, target: &str, body: &Value, status: u16) {
    let asked = async { while send(site, method, target, body).await.status == status {} };
    timeout(WATCHDOG, asked).await.unwrap();
}

pub(super) fn with_body(method: &str, target: &str, headers: &[&str], body: &Value) -> Vec<u8> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let length = format!("Content-Length: {}", body.len());
    [request(method, target, &[headers, &[&length]].concat()), body].concat().into_bytes()
}

#[track_caller]
pub(super) fn read(response: &TestResponse, status: u16) -> Value {
    assert_eq!(response.status, status, "{}", response.text());
    serde_json::from_slice(&response.body).unwrap()
}

pub(super) async fn request_pin(site: &Site, pin: Value) -> Value {
    read(&send(site, "POST", "/pins", &pin).await, 202)
}

pub(super) async fn get(site: &Site, target: &str) -> Value {
    read(&send(site, "GET", target, &Value::Null).await, 200)
}

/// The names on a page, and the number of matches.
async fn names(site: &Site, query: &str) -> (Vec<String>, u64) {
    let page = get(site, &format!("/pins?{query}")).await;
    let results = page["results"].as_array().unwrap();
    let names = results.iter().map(|result| result["pin"]["name"].as_str().unwrap().to_owned()).collect();
    (names, page["count"].as_u64().unwrap())
}

#[tokio::test]
async fn the_longest_identity_cid_is_ordered_replaced_and_listed() {
    let site = Site::new().await;
    let [old, new] = [1, 2].map(|byte| Cid::from_bytes(&[&[1, 0x55, 0, 0x80, 1][..], &[byte; 128]].concat()).unwrap());
    let first = request_pin(&site, json!({ "cid": old.to_string() })).await;
    assert_eq!((&first["status"], &first["pin"]["cid"]), (&json!("pinned"), &json!(old.to_string())));
    let target = format!("/pins/{}", first["requestid"].as_str().unwrap());
    let second = read(&send(&site, "POST", &target, &json!({ "cid": new.to_string() })).await, 202);
    assert_eq!((&second["status"], &second["pin"]["cid"]), (&json!("pinned"), &json!(new.to_string())));
    outlast(&site, "GET", &target, &Value::Null, 200).await;
    assert_eq!(get(&site, &format!("/pins?cid={new}")).await["results"], json!([second]));
}

#[tokio::test]
async fn a_pin_is_ordered_told_listed_and_removed() {
    let site = Site::new().await;
    let file = site.add(b"a file of more than ten bytes, in several blocks").await;
    let pin = json!({ "cid": file.cid.to_string(), "name": "file", "meta": { "app_id": "x" } });
    let ordered = request_pin(&site, pin.clone()).await;
    assert_eq!((&ordered["status"], &ordered["pin"]), (&json!("pinned"), &pin));
    let id = ordered["requestid"].as_str().unwrap();
    assert_eq!(get(&site, &format!("/pins/{id}")).await, ordered);
    assert_eq!(get(&site, "/pins").await, json!({ "count": 1, "results": [ordered] }));
    assert_eq!(request_pin(&site, pin.clone()).await, ordered, "the same order is the same pin");
    let conflict = send(&site, "POST", "/pins", &json!({ "cid": file.cid.to_string(), "name": "file" })).await;
    assert!(read(&conflict, 400)["error"]["details"].as_str().unwrap().contains(id));

    // The pin is one of the cluster.
    assert_eq!(site.access.node.pin_set().of(&file.cid).await.unwrap().len(), 1);
    let removed = send(&site, "DELETE", &format!("/pins/{id}"), &Value::Null).await;
    assert_eq!((removed.status, removed.text()), (202, ""));
    assert!(site.access.node.pin_set().of(&file.cid).await.unwrap().is_empty());
    for method in ["GET", "DELETE"] {
        let gone = send(&site, method, &format!("/pins/{id}"), &Value::Null).await;
        assert_eq!(read(&gone, 404)["error"]["reason"], "NOT_FOUND");
    }
    assert_eq!(get(&site, "/pins").await, json!({ "count": 0, "results": [] }));
}

#[tokio::test]
async fn a_pin_without_its_blocks_fails_until_they_are_uploaded() {
    let site = Site::new().await;
    let block = Block::hash(HashCode::Sha2_256, b"uploaded later".to_vec());
    let cid = block.cid(Codec::RAW).to_string();
    let failed = request_pin(&site, json!({ "cid": cid })).await;
    assert_eq!((&failed["status"], &failed["info"]["missing"]), (&json!("failed"), &json!(cid)));
    assert!(failed["info"]["status_details"].as_str().unwrap().starts_with("1 blocks are missing"));
    assert_eq!(get(&site, "/pins").await["count"], 0, "only pinned ones are listed by default");
    assert_eq!(get(&site, "/pins?status=queued,failed").await["results"], json!([failed]));
    site.put(vec![block]).await;
    let id = failed["requestid"].as_str().unwrap();
    let pinned = get(&site, &format!("/pins/{id}")).await;
    assert_eq!((&pinned["status"], &pinned["requestid"]), (&json!("pinned"), &failed["requestid"]));
    assert_eq!(get(&site, "/pins").await["results"], json!([pinned]));
}

#[tokio::test]
async fn clients_of_kubo_see_the_mark_of_an_incomplete_pin() {
    let site = Site::new().await;
    let list = async |query: &str| send(&site, "POST", &format!("/api/v0/pin/ls?{query}"), &Value::Null).await;
    let cid = Block::hash(HashCode::Sha2_256, b"never uploaded".to_vec()).cid(Codec::RAW).to_string();
    request_pin(&site, json!({ "cid": cid, "name": "x" })).await;
    assert_eq!(read(&list("names").await, 200)["Keys"], json!({}));
    request_pin(&site, json!({ "cid": cid, "name": "public/x" })).await;
    assert_eq!(read(&list("names").await, 200)["Keys"][&cid], json!({ "Type": "incomplete", "Name": "public/x" }));
    assert_eq!(read(&list("type=recursive&names").await, 200)["Keys"], json!({}));
    assert!(read(&list(&format!("arg={cid}")).await, 500)["Message"].to_string().contains("public/x"));
}

#[tokio::test]
async fn a_pin_without_its_blocks_is_none_for_clients_of_kubo() {
    let site = Site::new().await;
    let ask = async |command: &str| send(&site, "POST", &format!("/api/v0/{command}"), &Value::Null).await;
    let absent = Block::hash(HashCode::Sha2_256, b"never uploaded".to_vec()).cid(Codec::DAG_PB).to_string();
    let partial = site.add(b"a file with one block missing").await.cid;
    site.delete(&Block::hash(HashCode::Sha2_256, b"a file wit".to_vec()).cid(Codec::RAW)).await;
    for (cid, name) in [(absent.clone(), ""), (absent.clone(), "x"), (partial.to_string(), "")] {
        assert_eq!(request_pin(&site, json!({ "cid": cid, "name": name })).await["status"], "failed");
    }
    let file = site.add(b"a file").await.cid.to_string();
    read(&ask(&format!("pin/add?arg={file}")).await, 200);

    let listed = ask("pin/ls").await;
    assert_eq!(listed.ending, Ending::Whole);
    assert_eq!(read(&listed, 200), json!({ "Keys": { &file: { "Type": "recursive", "Name": "" } } }));
    for kind in ["all", "recursive", "indirect"] {
        let refused = read(&ask(&format!("pin/ls?arg={absent}&type={kind}")).await, 500);
        assert_eq!(refused["Message"], format!("path '/ipfs/{absent}' is not pinned"));
    }
    let held = read(&ask(&format!("block/rm?arg={partial}")).await, 200);
    assert_eq!(held["Error"], "pinned: an unfinished pin holds the block");
    // The pins still exist, and can be removed.
    assert_eq!(read(&ask(&format!("pin/rm?arg={absent}")).await, 200), json!({ "Pins": [absent] }));
    assert_eq!(get(&site, "/pins?status=failed").await["count"], 1);
}

#[tokio::test]
async fn filters_choose_pins_and_pages_end() {
    let site = Site::new().await;
    let mut pins = Vec::new();
    for (number, name) in ["Alpha", "alpha", "alphabet", "beta", "gamma"].into_iter().enumerate() {
        let cid = site.add_block(Codec::RAW, name).await;
        pins.push(
            request_pin(
                &site,
                json!({ "cid": cid.to_string(), "name": name, "meta": { "odd": (number % 2).to_string() } }),
            )
            .await,
        );
    }
    let created: BTreeSet<&str> = pins.iter().map(|pin| pin["created"].as_str().unwrap()).collect();
    assert_eq!(created.len(), pins.len(), "created is unique");
    let alpha = &pins[1];
    let beta = &pins[3];
    let cid = |pin: &Value| pin["pin"]["cid"].as_str().unwrap().to_owned();
    let when = |pin: &Value| pin["created"].as_str().unwrap().to_owned();
    for (query, expected) in [
        (String::new(), vec!["gamma", "beta", "alphabet", "alpha", "Alpha"]),
        ("name=alpha".to_owned(), vec!["alpha"]),
        ("name=alpha&match=exact".to_owned(), vec!["alpha"]),
        ("name=alpha&match=iexact".to_owned(), vec!["alpha", "Alpha"]),
        ("name=alpha&match=partial".to_owned(), vec!["alphabet", "alpha"]),
        ("name=ALPHA&match=ipartial".to_owned(), vec!["alphabet", "alpha", "Alpha"]),
        (format!("cid={},{}", cid(alpha), cid(beta)), vec!["beta", "alpha"]),
        (format!("cid={}&cid={}", cid(alpha), cid(beta)), vec!["beta", "alpha"]),
        (format!("cid={}&name=beta", cid(alpha)), vec![]),
        ("status=pinned".to_owned(), vec!["gamma", "beta", "alphabet", "alpha", "Alpha"]),
        ("status=queued,pinning,failed".to_owned(), vec![]),
        (format!("before={}", when(beta)), vec!["alphabet", "alpha", "Alpha"]),
        (format!("after={}", when(beta)), vec!["gamma"]),
        (format!("after={}&before={}", when(alpha), when(beta)), vec!["alphabet"]),
        ("meta=%7B%22odd%22%3A%221%22%7D".to_owned(), vec!["beta", "alpha"]),
        ("meta=%7B%22even%22%3A%221%22%7D".to_owned(), vec![]),
    ] {
        assert_eq!(
            names(&site, &query).await,
            (expected.iter().map(ToString::to_string).collect(), expected.len() as u64),
            "{query}"
        );
    }

    let mut listed = Vec::new();
    let mut before = String::new();
    for count in [5, 3, 1] {
        let page = get(&site, &format!("/pins?limit=2{before}")).await;
        assert_eq!(page["count"], count);
        listed.extend(page["results"].as_array().unwrap().clone());
        before = format!("&before={}", when(listed.last().unwrap()));
    }
    pins.reverse();
    assert_eq!(listed, pins);
}

#[tokio::test]
async fn ten_pins_are_a_page_by_default() {
    let site = Site::new().await;
    for number in 0..12 {
        let cid = site.add_block(Codec::RAW, vec![number]).await;
        request_pin(&site, json!({ "cid": cid.to_string() })).await;
    }
    let page = get(&site, "/pins").await;
    assert_eq!((&page["count"], page["results"].as_array().unwrap().len()), (&json!(12), 10));
}

#[tokio::test]
async fn a_replacement_has_a_new_id_and_the_old_pin_goes() {
    let site = Site::new().await;
    let old = site.add(b"the old file, with many bytes").await.cid;
    let new = site.add(b"the new file, with many bytes").await.cid;
    let known = request_pin(&site, json!({ "cid": old.to_string(), "name": "site" })).await;
    let mut pin = json!({ "cid": new.to_string(), "name": "site", "meta": {} });
    let mut replaced = read(&send(&site, "POST", &address_of(&known), &pin).await, 202);
    assert_eq!((&replaced["status"], &replaced["pin"]), (&json!("pinned"), &pin));
    assert_ne!(replaced["requestid"], known["requestid"]);
    // The old pin goes once the new one is complete.
    outlast(&site, "GET", &address_of(&known), &Value::Null, 200).await;
    assert_eq!(get(&site, "/pins").await["results"], json!([replaced]));

    // With the same root and name, only the metadata changes.
    pin["meta"] = (0..8).map(|key| (key.to_string(), "x".repeat(127))).collect();
    replaced["pin"] = pin.clone();
    assert_eq!(read(&send(&site, "POST", &address_of(&replaced), &pin).await, 202), replaced);
    assert_eq!(get(&site, "/pins").await["results"], json!([replaced]));
    let absent = send(&site, "POST", "/pins/99999.0", &json!({ "cid": new.to_string() })).await;
    assert_eq!(read(&absent, 404)["error"]["reason"], "NOT_FOUND");
}

#[tokio::test]
async fn a_replacement_without_its_blocks_leaves_the_old_pin() {
    let site = Site::new().await;
    let old = site.add(b"the old file, with many bytes").await.cid;
    let known = request_pin(&site, json!({ "cid": old.to_string() })).await;
    let id = known["requestid"].as_str().unwrap();
    let absent = "bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy";
    let ordered = read(&send(&site, "POST", &format!("/pins/{id}"), &json!({ "cid": absent })).await, 202);
    assert_eq!(ordered["status"], "failed");
    // The background work ends within a few of these requests.
    for _ in 0..100 {
        assert_eq!(get(&site, &format!("/pins/{id}")).await["status"], "pinned");
    }
}

#[tokio::test]
async fn cids_come_back_as_they_were_and_pins_of_other_commands_are_listed() {
    let site = Site::new().await;
    let block = Block::hash(HashCode::Sha2_256, vec![]);
    site.put(vec![block.clone()]).await;
    let v0 = Cid::v0(*block.multihash()).unwrap();
    let v1 = block.cid(Codec::DAG_PB);
    for (cid, name) in [(&v0, "v0"), (&v1, "v1")] {
        assert_eq!(
            request_pin(&site, json!({ "cid": cid.to_string(), "name": name })).await["pin"]["cid"],
            cid.to_string()
        );
    }
    let raw = site.add_block(Codec::RAW, "x").await;
    site.access.node.pin_set().add(&raw, &PinOptions::default().named("other")).await.unwrap();
    assert_eq!(names(&site, "name=other&after=2020-01-01T00:00:00Z").await.1, 1);
    let older = open_old_pin(&site, &raw, Label::new("older").unwrap(), Notes::default()).await;
    site.access.node.pin_set().fill(older).await.unwrap();
    let listed = get(&site, "/pins").await["results"][3].clone();
    assert_eq!(listed["pin"]["name"], "older");
    assert!(listed["created"].as_str().unwrap().starts_with("1970-01-01T"));
}

#[tokio::test]
async fn bad_requests_say_what_is_wrong() {
    let site = Site::new().await;
    let cids = ["bafkqaaa"; 11].join(",");
    for (target, reason) in [
        ("/pins?cid=x", "\"x\" is not a valid CID"),
        (&format!("/pins?cid={cids}"), "at most 10 CIDs"),
        ("/pins?match=regex", "exact, iexact, partial or ipartial"),
        ("/pins?status=lost", "queued, pinning, pinned, failed"),
        ("/pins?before=today", "not a timestamp"),
        ("/pins?limit=0", "1 to 1000"),
        ("/pins?limit=1001", "1 to 1000"),
        ("/pins?meta=x", "JSON object"),
        ("/pins?nam=x", "no filter"),
    ] {
        let refused = read(&send(&site, "GET", target, &Value::Null).await, 400);
        assert_eq!(refused["error"]["reason"], "BAD_REQUEST");
        assert!(refused["error"]["details"].as_str().unwrap().contains(reason), "{target}: {refused}");
    }
    let cid = site.add_block(Codec::RAW, "x").await.to_string();
    let many: serde_json::Map<String, Value> = (0..9).map(|key| (key.to_string(), json!("x"))).collect();
    for (body, reason) in [
        (json!({}), "missing field `cid`"),
        (json!({ "cid": "x" }), "not a valid CID"),
        (json!({ "cid": cid, "name": "x".repeat(256) }), "at most 255 bytes"),
        (json!({ "cid": cid, "meta": { "x": "y".repeat(256) } }), "at most 255 bytes"),
        (json!({ "cid": cid, "meta": many }), "at most 8 keys"),
        (json!({ "cid": cid, "meta": { "blockraft.order": "x" } }), "reserved"),
        (json!({ "cid": cid, "name": "x".repeat(70_000) }), "at most 65536 bytes"),
    ] {
        let refused = read(&send(&site, "POST", "/pins", &body).await, 400);
        assert!(refused["error"]["details"].as_str().unwrap().contains(reason), "{refused}");
    }
    for id in ["x", "1", "1.2.3", "01.0", "1.-1"] {
        assert_eq!(send(&site, "GET", &format!("/pins/{id}"), &Value::Null).await.status, 404, "{id}");
    }
    assert_eq!(read(&send(&site, "PUT", "/pins", &Value::Null).await, 405)["error"]["reason"], "METHOD_NOT_ALLOWED");
    assert_eq!(get(&site, "/pins?status=queued,pinning,pinned,failed").await["count"], 0);
}

#[tokio::test]
async fn programs_on_this_machine_may_send_a_placeholder_token_and_pages_may_not_ask() {
    let site = Site::new().await;
    let status = async |headers: &[&str]| {
        let stream = TcpStream::connect(site.api).await.unwrap();
        exchange(stream, "GET", &with_body("GET", "/pins", headers, &Value::Null)).await.status
    };
    for (token, expected) in [("none", 200), ("blockraft_x_0", 401)] {
        assert_eq!(status(&[&format!("Authorization: Bearer {token}")]).await, expected, "{token}");
    }
    assert_eq!(status(&["Origin: https://example.org"]).await, 403);
    assert_eq!(status(&["Host: example.org"]).await, 403);
    assert_eq!(status(&["X-Forwarded-For: 10.1.2.3"]).await, 401);
}

#[tokio::test]
async fn other_machines_need_a_token_with_the_right_scope() {
    let secure = Secure::new(|_| {}).await;
    let site = &secure.site;
    let node = &secure.site.access.node;
    let pin = json!({ "cid": site.add_block(Codec::RAW, "x").await.to_string() });
    let ask = async |method: &str, target: &str, token: &str| {
        let header = format!("Authorization: Bearer {token}");
        let headers: &[&str] = if token.is_empty() { &[] } else { &[&header] };
        let body = if method == "POST" { &pin } else { &Value::Null };
        let stream = secure.connect(site.api, "http/1.1").await;
        exchange(stream, method, &with_body(method, target, headers, body)).await
    };
    for token in ["", "blockraft_x_0"] {
        let refused = ask("GET", "/pins", token).await;
        refused.assert_headers(&[("www-authenticate", "Bearer"), ("content-type", "application/json")]);
        assert_eq!(read(&refused, 401)["error"]["reason"], "UNAUTHORIZED");
    }
    for (scope, changes) in
        [(TokenScope::Read, 403), (TokenScope::Write, 403), (TokenScope::Pin, 202), (TokenScope::Admin, 202)]
    {
        let token = token(node, &scope.to_string(), scope, None, None).await;
        assert_eq!(ask("GET", "/pins", &token).await.status, 200);
        let ordered = ask("POST", "/pins", &token).await;
        let id = read(&ordered, changes)["requestid"].as_str().unwrap_or("1.0").to_owned();
        assert_eq!(ask("POST", &format!("/pins/{id}"), &token).await.status, changes);
        let id = read(&ask("GET", "/pins", &token).await, 200)["results"][0]["requestid"]
            .as_str()
            .unwrap_or("1.0")
            .to_owned();
        assert_eq!(ask("DELETE", &format!("/pins/{id}"), &token).await.status, changes);
    }
}

#[tokio::test]
async fn all_nodes_tell_the_same_pin_also_after_a_restart() {
    let network = Network::new();
    let machines = [1, 2, 3].map(Machine::new);
    let [first, second, third] = &machines;
    let sites = [first.start(&network, 1).await, second.start(&network, 1).await, third.start(&network, 1).await];
    let cid = sites[0].add_block(Codec::RAW, "x").await;
    let pin = json!({ "cid": cid.to_string(), "name": "x" });
    // Until all members are connected, a member could be too old for the command.
    outlast(&sites[0], "POST", "/pins", &pin, 503).await;
    let ordered = request_pin(&sites[0], pin).await;
    let target = format!("/pins/{}", ordered["requestid"].as_str().unwrap());
    for site in &sites {
        assert_eq!(get(site, &target).await, ordered);
        assert_eq!(get(site, "/pins").await["results"], json!([ordered]));
    }
    let [stopped, ..] = sites;
    stopped.access.node.shutdown().await;
    drop(stopped);
    assert_eq!(get(&first.start(&network, 2).await, &target).await, ordered);
}

#[tokio::test]
async fn a_pin_request_outlasts_a_failed_pin_of_the_same_root() {
    let site = Site::new().await;
    let absent = Block::hash(HashCode::Sha2_256, b"never uploaded".to_vec()).cid(Codec::DAG_PB).to_string();
    let ordered = request_pin(&site, json!({ "cid": absent })).await;
    assert_eq!(send(&site, "POST", &format!("/api/v0/pin/add?arg={absent}"), &Value::Null).await.status, 500);
    assert_eq!(get(&site, &format!("/pins/{}", ordered["requestid"].as_str().unwrap())).await, ordered);
}

fn address_of(pin: &Value) -> String {
    format!("/pins/{}", pin["requestid"].as_str().unwrap())
}

#[tokio::test]
async fn a_pin_request_without_a_name_leaves_the_pin_of_the_operator_alone() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "x").await;
    let pins = site.access.node.pin_set();
    pins.add(&cid, &PinOptions::default()).await.unwrap();
    let own = pins.of(&cid).await.unwrap().remove(0).id.unwrap();
    let ordered = request_pin(&site, json!({ "cid": cid.to_string() })).await;
    assert!(ordered["pin"]["name"].is_null());
    assert_eq!(get(&site, "/pins?status=queued,pinning,pinned").await["count"], 1);
    assert_eq!(send(&site, "DELETE", &address_of(&ordered), &Value::Null).await.status, 202);
    assert_eq!(send(&site, "DELETE", &format!("/pins/{own}"), &Value::Null).await.status, 404);
    assert!(pins.of(&cid).await.unwrap().iter().any(|pin| pin.id == Some(own)));
}

#[tokio::test]
async fn replaced_pins_go_when_the_blocks_of_the_last_replacement_come() {
    let site = Site::new().await;
    let old = request_pin(&site, json!({ "cid": site.add_block(Codec::RAW, "old").await.to_string() })).await;
    let mut pins = vec![address_of(&old)];
    for bytes in ["never", "later"] {
        let pin = json!({ "cid": Block::hash(HashCode::Sha2_256, bytes).cid(Codec::RAW).to_string() });
        let new = read(&send(&site, "POST", pins.last().unwrap(), &pin).await, 202);
        pins.push(address_of(&new));
    }
    site.add_block(Codec::RAW, "later").await;
    let pinned = async { while get(&site, &pins[2]).await["status"] != "pinned" {} };
    timeout(WATCHDOG, pinned).await.unwrap();
    for replaced in &pins[..2] {
        outlast(&site, "GET", replaced, &Value::Null, 200).await;
    }
}

#[tokio::test]
async fn a_pin_request_of_a_malformed_block_is_listed_as_failed() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::DAG_PB, "no protobuf").await;
    assert_eq!(request_pin(&site, json!({ "cid": cid.to_string() })).await["status"], "failed");
    assert_eq!(get(&site, "/pins?status=failed").await["count"], 1);
    assert_eq!(get(&site, "/pins?status=queued,pinning").await["count"], 0);
}

#[tokio::test]
async fn a_pin_that_is_ordered_again_outlasts_its_replacement() {
    let site = Site::new().await;
    let first = json!({ "cid": site.add_block(Codec::RAW, "old").await.to_string() });
    let second = json!({ "cid": Block::hash(HashCode::Sha2_256, "later").cid(Codec::RAW).to_string() });
    let old = address_of(&request_pin(&site, first.clone()).await);
    let new = address_of(&read(&send(&site, "POST", &old, &second).await, 202));
    for address in ["/pins", &old] {
        assert_eq!(address_of(&read(&send(&site, "POST", address, &first).await, 202)), old);
    }
    site.add_block(Codec::RAW, "later").await;
    let pinned = async { while get(&site, &new).await["status"] != "pinned" {} };
    timeout(WATCHDOG, pinned).await.unwrap();
    assert_eq!(get(&site, &old).await["status"], "pinned");
    assert_eq!(address_of(&read(&send(&site, "POST", &new, &first).await, 202)), old, "the way back stays open");
}

#[tokio::test]
async fn a_failed_pin_gets_other_metadata() {
    let site = Site::new().await;
    let cid = Block::hash(HashCode::Sha2_256, "absent").cid(Codec::RAW).to_string();
    let old = request_pin(&site, json!({ "cid": cid, "name": "x" })).await;
    let pin = json!({ "cid": cid, "name": "x", "meta": { "version": "2" } });
    assert_eq!(read(&send(&site, "POST", &address_of(&old), &pin).await, 202)["pin"], pin);
    let alone = async { while names(&site, "status=queued,pinning,failed").await.0 != ["x"] {} };
    timeout(WATCHDOG, alone).await.unwrap();
}
