//! The commands of a node with a swarm.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::Label;
use blockraft_node::swarm::{FetchRequest, ResolvedIpnsName, SwarmErrorKind};
use blockraft_node::{Consistency, PinOptions};
use futures::FutureExt;
use serde_json::json;
use tokio::time::{advance, timeout};

use crate::rpc::tests::client::{Served, serve};
use crate::tests::cold_site::until;
use crate::tests::fake_swarm::{FakeSwarm, key, remote};
use crate::tests::settle::WATCHDOG;
use crate::tests::stopped_clock::with_stopped_clock;

async fn target(served: &Served, name: &str) -> Option<String> {
    let found = served.node.reference(Label::new(name).unwrap(), Consistency::Linearizable).await.unwrap();
    found.value.map(|reference| reference.target.0.to_string())
}

/// Waits until a pin of `root` has a fetch.
async fn until_ordered(served: &Served, root: &Cid) {
    let pins = served.node.pin_set();
    let ordered = async {
        loop {
            if let Some(id) = pins.of(root).await.unwrap().first().and_then(|pin| pin.id)
                && pins.fetch_state(id, Consistency::Linearizable).await.unwrap().is_some()
            {
                return;
            }
        }
    };
    timeout(WATCHDOG, ordered).await.unwrap();
}

#[tokio::test]
async fn pins_fetch_their_blocks_unless_the_client_is_offline() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    let [one, two] = ["one", "two"].map(remote);
    swarm.supply("one");
    swarm.supply("two");
    assert!(served.post(&format!("pin/add?arg={one}&offline=true")).await.failure().contains("could not find"));
    let lines = served.post(&format!("pin/add?arg={one}&name=a&progress")).await.lines();
    assert_eq!(lines.last().unwrap(), &json!({ "Pins": [one.to_string()], "Progress": 1 }));
    served.post(&format!("pin/update?arg={one}&arg={two}")).await.json();
    let kept = json!({ "Keys": { two.to_string(): { "Type": "recursive", "Name": "a" } } });
    assert_eq!(served.post("pin/ls?names").await.json(), kept);
    assert_eq!(served.post(&format!("cat?arg={two}")).await.text(), "two");
}

#[tokio::test]
async fn a_fetched_recursive_pin_replaces_the_direct_one() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    let leaf = remote("leaf");
    swarm.supply("leaf");
    let put = served.upload("dag/put", &[("", json!({ "/": leaf.to_string() }).to_string().as_bytes())]).await.json();
    let root = put["Cid"]["/"].as_str().unwrap();
    served.post(&format!("pin/add?arg={root}&recursive=false")).await.json();
    assert!(served.post(&format!("cat?arg={leaf}")).await.failure().contains("could not find"));
    served.post(&format!("pin/add?arg={root}")).await.json();
    assert_eq!(served.post("pin/ls?type=direct").await.json(), json!({ "Keys": {} }));
    assert_eq!(served.post(&format!("cat?arg={leaf}")).await.text(), "leaf");
}

#[tokio::test]
async fn a_failed_fetch_names_the_block_and_who_was_asked() {
    let served = serve().await;
    let cid = remote("far");
    // Shorter than the timeout of the node's requests, which must not expire with it.
    let fetch_timeout = WATCHDOG / 2;
    let swarm = FakeSwarm::attach_with(&served.node, |config| config.fetch_timeout = fetch_timeout);
    let command = format!("pin/add?arg={cid}");
    let expire = async {
        until(async || swarm.is_asked()).await;
        with_stopped_clock(advance(fetch_timeout)).await;
    };
    let failure = tokio::join!(served.post(&command), expire).0.failure();
    assert!(failure.contains(&format!("nobody sent block {cid}; asked Alice")), "{failure}");
}

#[tokio::test]
async fn a_timeout_says_that_the_fetch_goes_on() {
    let served = serve().await;
    let cid = remote("far");
    let swarm = FakeSwarm::attach(&served.node);
    let command = format!("pin/add?arg={cid}&timeout={}s", WATCHDOG.as_secs());
    let expire = async {
        until(async || swarm.is_asked()).await;
        with_stopped_clock(advance(WATCHDOG)).await;
    };
    let failure = tokio::join!(served.post(&command), expire).0.failure();
    assert!(failure.starts_with(&format!("context deadline exceeded: the fetch of {cid} continues")), "{failure}");
    swarm.supply("far");
    let pins = served.node.pin_set();
    pins.until_fetched(pins.of(&cid).await.unwrap()[0].id.unwrap()).await.unwrap();
}

#[tokio::test]
async fn a_dropped_pin_request_still_gets_its_fetch() {
    let served = serve().await;
    let cid = remote("far");
    let _swarm = FakeSwarm::attach(&served.node);
    let pins = served.node.pin_set();
    assert!(pins.request_fetch(&cid, &PinOptions::default(), FetchRequest::default()).now_or_never().is_none());
    until_ordered(&served, &cid).await;
}

#[tokio::test]
async fn a_stopping_node_says_that_the_fetch_goes_on() {
    let served = serve().await;
    let cid = remote("far");
    let _swarm = FakeSwarm::attach(&served.node);
    let command = format!("pin/add?arg={cid}");
    let stop = async {
        until_ordered(&served, &cid).await;
        served.node.finish(Duration::ZERO).await;
    };
    let (response, ()) = tokio::join!(timeout(WATCHDOG, served.post(&command)), stop);
    let failure = response.unwrap().failure();
    assert!(failure.contains("the node is stopping; the fetch continues"), "{failure}");
}

#[tokio::test]
async fn the_node_tells_its_peer_and_changes_its_connections() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    swarm.state.lock().status.public_key = vec![8, 1];
    let id = served.post("id?arg=Own").await.json();
    assert_eq!((&id["ID"], &id["PublicKey"]), (&json!("Own"), &json!("CAE=")));
    assert_eq!(id["Addresses"], json!(["/ip4/192.0.2.1/tcp/4002/p2p/Own"]));

    let tcp = "arg=/ip4/192.0.2.7/tcp/1/p2p/Alice";
    let quic = "arg=/ip4/192.0.2.7/udp/1/quic-v1/p2p/Alice";
    let refused = served.post(&format!("swarm/connect?{quic}")).await;
    assert!(refused.status == 400 && refused.failure().starts_with("connect Alice failure: "), "{refused:?}");
    assert_eq!(
        served.post(&format!("swarm/connect?{quic}&{tcp}")).await.json()["Strings"],
        json!(["connect Alice success"])
    );
    let peers = json!([{ "Addr": "/ip4/192.0.2.7/tcp/1", "Peer": "Alice", "Direction": 2, "Latency": "n/a" }]);
    assert_eq!(served.post("swarm/peers?v").await.json()["Peers"], peers);
    for line in ["disconnect Alice success", "disconnect Alice failure: not connected"] {
        assert_eq!(served.post(&format!("swarm/disconnect?{tcp}")).await.json()["Strings"], json!([line]));
    }
    let partly = served.post(&format!("swarm/connect?{quic}&arg=/ip4/192.0.2.8/tcp/1/p2p/Bob")).await.failure();
    assert!(partly.ends_with("connect Bob success"), "{partly}");
}

#[tokio::test]
async fn keys_are_made_and_listed_in_the_chosen_base() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    assert!(served.post("key/gen?arg=b&ipns-base=nonsense").await.failure().contains("ipns-base"));
    assert_eq!(served.post("key/gen?arg=a&type=ed25519").await.json(), json!({ "Name": "a", "Id": key("a").id }));
    swarm.state.lock().keys.push(Default::default());
    let keys = json!([{ "Name": "self", "Id": "Peer-self" }, { "Name": "a", "Id": "Peer-a" }]);
    assert_eq!(served.post("key/list?ipns-base=b58mh").await.json()["Keys"], keys);
    assert_eq!(served.post("key/ls?ipns-base=base16").await.json()["Keys"][1]["Id"], "f61");
}

#[tokio::test]
async fn publishing_sets_the_keys_reference_and_a_refusal_moves_none() {
    let served = serve().await;
    let absent = remote("far").to_string();
    let swarm = FakeSwarm::attach(&served.node);
    let told = served.post("name/publish?arg=/ipfs/bafkqaaa&lifetime=1h0m0s&ttl=7s&sequence=9").await.json();
    assert_eq!(told, json!({ "Name": key("self").id, "Value": "/ipfs/bafkqaaa" }));
    let times = swarm.state.lock().publishing.unwrap();
    assert_eq!(times.sequence, Some(9));
    assert_eq!((times.lifetime.as_secs(), times.ttl.as_secs()), (3_600, 7));
    let unchecked = format!("name/publish?arg={absent}&resolve=false");
    swarm.state.lock().publish_error = Some(SwarmErrorKind::Invalid);
    for (command, words) in [
        (unchecked.clone(), "not published"),
        (format!("name/publish?arg={absent}"), "--resolve=false"),
        (format!("{unchecked}&key=other"), "no key"),
        (format!("{unchecked}&ttl=soon"), "not a valid duration"),
    ] {
        assert!(served.post(&command).await.failure().contains(words), "{command}");
        assert_eq!(target(&served, "ipns/self").await.unwrap(), "bafkqaaa");
    }
    swarm.state.lock().publish_error = Some(SwarmErrorKind::Unreachable);
    assert!(served.post(&unchecked).await.failure().contains("--allow-offline"));
    served.post(&format!("{unchecked}&allow-offline&key=Peer-self")).await.json();
    assert_eq!(target(&served, "ipns/self").await, Some(absent));
}

#[tokio::test]
async fn no_name_is_published_as_the_value_of_another() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    swarm
        .state
        .lock()
        .names
        .insert("other".to_owned(), Ok(ResolvedIpnsName::new("/ipfs/bafkqaaa".into(), Duration::ZERO)));
    let refused = served.post("name/publish?arg=/ipns/other").await;
    assert!(refused.status == 400 && refused.failure().contains("ipfs resolve"), "{}", refused.text());
    assert_eq!((target(&served, "ipns/self").await, swarm.state.lock().publishing), (None, None));
}

#[tokio::test]
async fn a_key_keeps_its_reference_and_takes_none_of_another_key() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    let mut site = key("site");
    let mut foreign = key("foreign");
    site.reference = Some("www".into());
    foreign.reference = Some("ipns/self".into());
    foreign.name = None;
    swarm.state.lock().keys.extend([site, foreign]);
    for (name, reference) in [("site", "www".to_owned()), ("self", format!("ipns/{}", key("self").id))] {
        served.post(&format!("name/publish?arg=bafkqaaa&key={name}")).await.json();
        assert!(
            target(&served, &reference).await.is_some() && target(&served, &format!("ipns/{name}")).await.is_none()
        );
    }
    assert!(served.post("name/publish?arg=bafkqaaa&key=Peer-foreign").await.failure().contains("lacks the key"));
}

#[tokio::test]
async fn names_resolve_alone_and_in_paths() {
    let served = serve().await;
    assert!(served.post("cat?arg=/ipns/Own/a").await.failure().contains("not supported"));
    let swarm = FakeSwarm::attach(&served.node);
    let added = served.upload("add?wrap-with-directory", &[("a", b"hello")]).await.lines();
    let [file, root] = [0, 1].map(|line| format!("/ipfs/{}", added[line]["Hash"].as_str().unwrap()));
    swarm.state.lock().names.insert("Own".to_owned(), Ok(ResolvedIpnsName::new(root.clone(), Duration::ZERO)));
    assert_eq!(served.post("name/resolve?recursive=true&dht-timeout=1m0s").await.json()["Path"], root);
    assert!(swarm.state.lock().may_be_cached);
    assert_eq!(served.post("name/resolve?arg=/ipns/Own/a&nocache").await.json()["Path"], format!("{root}/a"));
    assert!(!swarm.state.lock().may_be_cached);
    assert_eq!(served.post("resolve?arg=/ipns/Own/a").await.json()["Path"], file);
    assert!(served.post("resolve?arg=/ipns/Own/a&r=false").await.failure().contains("recursive"));
    assert_eq!(served.post("cat?arg=/ipns/Own/a").await.text(), "hello");
    assert!(served.post("get?arg=/ipns/Own/a").await.body.starts_with(b"a\0"));
    assert_eq!(served.post("name/resolve?arg=other").await.failure(), "no record of other");
    assert_eq!(served.post("name/resolve?arg=/ipns/Own/a&offline&stream").await.json()["Path"], format!("{root}/a"));
    assert_eq!(served.post("name/resolve?arg=other&offline").await.failure(), "offline");
    let unpublished = served.post("name/resolve?arg=other&offline&stream").await;
    assert!(unpublished.status == 200 && unpublished.body.is_empty(), "{unpublished:?}");
}

#[tokio::test]
async fn keys_are_renamed_and_removed_and_a_refusal_loses_none() {
    let served = serve().await;
    let swarm = FakeSwarm::attach(&served.node);
    swarm.state.lock().keys.extend(["a", "b", "c"].map(key));
    served.post("name/publish?arg=bafkqaaa&key=a").await.json();
    for refused in ["a&arg=b", "absent&arg=b&force", "self&arg=b&force", "a&arg=self&force", "a"] {
        served.post(&format!("key/rename?arg={refused}")).await.failure();
    }
    assert_eq!(served.post("key/rename?arg=a&arg=a&force").await.json()["Overwrite"], false);
    assert_eq!(swarm.state.lock().keys.len(), 4);
    let renamed = json!({ "Was": "a", "Now": "b", "Id": key("a").id, "Overwrite": true });
    assert_eq!(served.post("key/rename?arg=a&arg=b&f").await.json(), renamed);
    assert_eq!(served.post("key/rm?arg=b").await.json(), json!({ "Keys": [{ "Name": "b", "Id": key("a").id }] }));
    let failure = served.post("key/rm?arg=self&arg=b&arg=c").await.failure();
    assert!(failure.starts_with("1 of 3 arguments") && failure.ends_with("no key named b was found"), "{failure}");
    assert_eq!(swarm.state.lock().keys.len(), 1);
}
