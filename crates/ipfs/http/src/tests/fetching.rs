//! Pin requests at `/pins` that fetch their blocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use blockraft_blocks::Codec;
use blockraft_catalog::PinId;
use blockraft_node::Consistency;
use blockraft_transport::Network;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::TokenScope;
use crate::tests::client::exchange;
use crate::tests::fake_swarm::{FakeSwarm, remote};
use crate::tests::machine::Machine;
use crate::tests::pinning::{get, outlast, read, request_pin, send, with_body};
use crate::tests::secure::{Secure, token};
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;

fn target(told: &Value) -> String {
    format!("/pins/{}", told["requestid"].as_str().unwrap())
}

fn details(told: &Value) -> &str {
    told["info"]["status_details"].as_str().unwrap_or_default()
}

/// Polls a pin until the response passes a test. No earlier response may say `failed`.
async fn until(site: &Site, pin: &Value, passes: impl Fn(&Value) -> bool) -> Value {
    let asked = async {
        loop {
            let told = get(site, &target(pin)).await;
            if passes(&told) {
                return told;
            }
            assert_ne!(told["status"], "failed", "{told}");
        }
    };
    timeout(WATCHDOG, asked).await.unwrap()
}

#[tokio::test]
async fn a_pin_request_is_fetched_and_every_member_tells_how_far() {
    let network = Network::new();
    let machines = [1, 2, 3].map(Machine::new);
    let site = machines[0].start(&network, 1).await;
    let other = machines[1].start(&network, 1).await;
    outlast(&site, "GET", "/pins", &Value::Null, 503).await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let cid = remote("far").to_string();
    swarm.state.lock().status.addresses = (0..21).map(|port| format!("/ip4/192.0.2.1/tcp/{port}")).collect();
    let first = request_pin(&site, json!({ "cid": cid, "origins": [ORIGIN] })).await;
    assert!(["queued", "pinning"].contains(&first["status"].as_str().unwrap()), "{first}");
    assert!(first["info"]["ignored"].is_null(), "{first}");
    assert_eq!(first["delegates"][0], "/ip4/192.0.2.1/tcp/0/p2p/Own");
    assert_eq!(first["delegates"].as_array().unwrap().len(), 20);

    let stuck = until(&other, &first, |told| details(told).contains("asked")).await;
    assert_eq!(details(&stuck), format!("waiting for block {cid}; asked Alice: lacks the block"));
    assert_eq!((&stuck["status"], &stuck["info"]["missing"]), (&json!("pinning"), &json!(cid)));
    assert_eq!((swarm.origins(), &stuck["delegates"]), (vec![ORIGIN.to_owned()], &json!([])));
    assert_eq!(get(&other, "/pins?status=pinning").await["results"], json!([stuck]));
    assert_eq!(get(&other, "/pins?status=failed").await["count"], 0);
    swarm.supply("far");
    until(&other, &first, |told| told["status"] == "pinned").await;
}

#[tokio::test]
async fn a_bad_origin_opens_no_pin_and_present_blocks_need_no_fetch() {
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let cid = site.add_block(Codec::RAW, "here").await.to_string();
    for origins in [json!(["nonsense"]), json!(ORIGIN), json!([1])] {
        let refused = send(&site, "POST", "/pins", &json!({ "cid": cid, "origins": origins })).await;
        assert!(refused.status == 400 && refused.text().contains("origins"), "{}", refused.text());
    }
    assert_eq!(get(&site, "/pins?status=queued,pinning,pinned,failed").await["count"], 0);
    until(&site, &request_pin(&site, json!({ "cid": cid })).await, |told| told["status"] == "pinned").await;
    assert_eq!(request_pin(&site, json!({ "cid": cid, "origins": [ORIGIN] })).await["status"], "pinned");
    assert_eq!(site.access.node.fetch_counts().blocks, 0);
    assert_eq!(swarm.origins(), [""; 0]);
}

#[tokio::test]
async fn a_pin_request_names_the_first_origins_that_its_fetch_has_no_capacity_for() {
    let site = Site::new().await;
    let _swarm = FakeSwarm::attach(&site.access.node);
    let origin = |port: usize| format!("/ip4/192.0.2.7/tcp/{port}/p2p/Alice");
    let ignored = async |count: usize, other: Value| {
        let origins: Vec<String> = (0..count).chain(0..count).map(origin).collect();
        let pin = json!({ "cid": remote("far").to_string(), "origins": origins, "other": other });
        request_pin(&site, pin).await["info"]["ignored"].as_str().map(str::to_owned)
    };
    assert_eq!(ignored(20, Value::Null).await, None);
    let reason = "too many origins for one fetch";
    assert_eq!(ignored(21, Value::Null).await, Some(format!("{}: {reason}", origin(20))));
    let told = ignored(100, json!(1)).await.unwrap();
    let named = [20, 21, 22, 23, 24].map(origin).join(", ");
    assert!(told.starts_with("other: ") && told.ends_with(&format!("; {named} and 75 more: {reason}")), "{told}");
}

#[tokio::test]
async fn a_swarm_that_does_not_fetch_changes_no_pin_request() {
    let site = Site::new().await;
    let _swarm = FakeSwarm::attach_with(&site.access.node, |config| config.fetch = false);
    let told = request_pin(&site, json!({ "cid": remote("far").to_string(), "origins": ["nonsense"] })).await;
    assert_eq!((&told["status"], &told["delegates"]), (&json!("failed"), &json!([])));
    assert!(details(&told).contains("swarm_fetch") && told["info"]["ignored"].is_string(), "{told}");
}

#[tokio::test]
async fn a_failed_fetch_tells_its_reason_and_the_same_pin_request_restarts_it() {
    let site = Site::new().await;
    let is_denied = Arc::new(AtomicBool::new(true));
    let flag = Arc::clone(&is_denied);
    let swarm = FakeSwarm::attach_with(&site.access.node, |config| {
        config.is_denied = Arc::new(move |_| flag.load(Ordering::Relaxed));
    });
    let pin = json!({ "cid": remote("far").to_string() });
    let first = request_pin(&site, pin.clone()).await;
    let failed = until(&site, &first, |told| told["status"] == "failed").await;
    assert!(details(&failed).contains("is on the denylist"), "{failed}");
    assert_eq!(get(&site, "/pins?status=failed").await["results"], json!([failed]));
    is_denied.store(false, Ordering::Relaxed);
    assert_eq!(request_pin(&site, pin).await["status"], "pinning");
    swarm.supply("far");
    until(&site, &first, |told| told["status"] == "pinned").await;
}

#[tokio::test]
async fn a_replaced_pin_goes_soon_after_the_fetch_without_a_request() {
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let old = site.add_block(Codec::RAW, "here").await;
    let first = request_pin(&site, json!({ "cid": old.to_string() })).await;
    let pins = site.access.node.pin_set();
    let id: PinId = pins.of(&old).await.unwrap()[0].id.unwrap();
    let second = read(&send(&site, "POST", &target(&first), &json!({ "cid": remote("far").to_string() })).await, 202);
    assert_ne!(second["status"], "failed");
    assert_eq!(get(&site, &target(&first)).await["status"], "pinned");
    swarm.supply("far");
    let gone = async { while pins.get(id, Consistency::Linearizable).await.unwrap().is_some() {} };
    timeout(BEFORE_NEXT_SWEEP, gone).await.unwrap();
    assert_eq!(get(&site, &target(&second)).await["status"], "pinned");
}

#[tokio::test]
async fn a_replaced_pin_without_a_block_goes_at_once_unless_it_is_the_new_one() {
    let site = Site::new().await;
    let _swarm = FakeSwarm::attach(&site.access.node);
    let [one, two] = ["one", "two"].map(|text| json!({ "cid": remote(text).to_string() }));
    let first = request_pin(&site, one.clone()).await;
    assert_eq!(target(&read(&send(&site, "POST", &target(&first), &one).await, 202)), target(&first));
    let second = read(&send(&site, "POST", &target(&first), &two).await, 202);
    assert_eq!(send(&site, "GET", &target(&first), &Value::Null).await.status, 404);
    assert_ne!(get(&site, &target(&second)).await["status"], "failed");
}

#[tokio::test]
async fn going_back_to_a_pin_that_still_fetches_ends_its_replacement() {
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let root = site.add_block(Codec::DAG_JSON, format!(r#"{{"/":"{}"}}"#, remote("one"))).await;
    let one = json!({ "cid": root.to_string() });
    let two = json!({ "cid": remote("two").to_string() });
    let first = request_pin(&site, one.clone()).await;
    let second = read(&send(&site, "POST", &target(&first), &two).await, 202);
    assert_eq!(target(&read(&send(&site, "POST", &target(&second), &one).await, 202)), target(&first));
    assert_eq!(send(&site, "GET", &target(&second), &Value::Null).await.status, 404);
    swarm.supply("two");
    swarm.supply("one");
    until(&site, &first, |told| told["status"] == "pinned").await;
}

#[tokio::test]
async fn the_callers_quota_pays_for_a_fetch() {
    let secure = Secure::new(|_| {}).await;
    let swarm = FakeSwarm::attach(&secure.site.access.node);
    swarm.supply("five!");
    let ci = token(&secure.site.access.node, "ci", TokenScope::Pin, Some(4), None).await;
    let bearer = format!("Authorization: Bearer {ci}");
    let cid = remote("five!");
    let refused = secure.post(&ci, &format!("pin/add?arg={cid}"), b"").await;
    assert!(refused.text().contains("quota of 4 bytes is used up"), "{}", refused.text());
    let request = with_body("POST", "/pins", &[&bearer], &json!({ "cid": cid.to_string() }));
    let first = read(&exchange(secure.connect(secure.site.api, "http/1.1").await, "POST", &request).await, 202);
    let target = target(&first);
    let failed =
        async { while !secure.ask(secure.site.api, "GET", &target, &[&bearer]).await.text().contains("quota") {} };
    timeout(WATCHDOG, failed).await.unwrap();
    assert_eq!(secure.bytes().await, 0);
}

const ORIGIN: &str = "/ip4/192.0.2.7/tcp/4001/p2p/Alice";

/// Shorter than the pause between two sweeps of all pins.
const BEFORE_NEXT_SWEEP: Duration = Duration::from_secs(30);
