//! Responses that programs on top of Kubo depend on. The texts are those of Kubo 0.40.1.

use multibase::Base;
use serde_json::{Value, json};

use crate::rpc::tests::client::{Served, serve};
use crate::tests::fake_swarm::FakeSwarm;
use crate::tests::secure::{Secure, token};
use crate::token::TokenScope;

async fn put(served: &Served, options: &str, value: Value) -> String {
    let put = served.upload(&format!("dag/put?{options}"), &[("", value.to_string().as_bytes())]).await.json();
    put["Cid"]["/"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_node_without_a_swarm_has_empty_lists_and_no_traffic() {
    let served = serve().await;
    for (command, response) in [
        ("swarm/peers?verbose=true&identify=true", json!({ "Peers": [] })),
        ("key/list", json!({ "Keys": [] })),
        ("pin/remote/service/ls?stat=true", json!({ "RemoteServices": [] })),
        ("stats/bw", json!({ "TotalIn": 0, "TotalOut": 0, "RateIn": 0.0, "RateOut": 0.0 })),
    ] {
        assert_eq!(served.post(command).await.json(), response);
    }
    let swarm = FakeSwarm::attach(&served.node);
    swarm.state.lock().status.served_bytes = 7;
    assert_eq!(served.post("stats/bw").await.json()["TotalOut"], 7);
}

#[tokio::test]
async fn the_root_of_an_untouched_mfs_is_read_without_a_write_and_stored_for_writers() {
    let served = serve().await;
    let stat = served.post("files/stat?arg=/").await.json();
    let root = stat["Hash"].as_str().unwrap();
    for (command, stored) in [("ls", 0), ("dag/export", 0), ("dag/get", 0), ("block/stat", 1), ("pin/add", 1)] {
        served.post("repo/gc").await.lines();
        let response = served.post(&format!("{command}/{root}")).await;
        assert!(response.status == 200 && response.is_whole, "{command}");
        assert_eq!(served.post("refs/local").await.lines().len(), stored, "{command}");
    }
    let secure = Secure::new(|config| config.public_reads = true).await;
    let reader = token(&secure.site.access.node, "reader", TokenScope::Read, None, None).await;
    assert_eq!(secure.post(&reader, &format!("block/stat/{root}"), b"").await.status, 200);
    for form in ["/", "?format=raw", "?format=car"] {
        assert_eq!(secure.ask(secure.site.gateway, "GET", &format!("/ipfs/{root}{form}"), &[]).await.status, 200);
    }
    assert_eq!(secure.bytes().await, 0);
}

#[tokio::test]
async fn paths_lead_and_fail_as_in_kubo() {
    let served = serve().await;
    let value = put(&served, "", json!({ "a": 1 })).await;
    let plain = put(&served, "store-codec=dag-pb", json!({ "Links": [{ "Hash": { "/": value }, "Name": "l" }] })).await;
    assert_eq!(served.post(&format!("dag/get?arg={plain}/l/a")).await.text(), "1");
    let dir = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn";
    served.post(&format!("files/cp?arg=/ipfs/{dir}&arg=/d")).await.lines();
    for root in [dir, &plain] {
        assert_eq!(
            served.post(&format!("cat?arg={root}/x")).await.failure(),
            format!("no link named \"x\" under {root} (no \"x\" in {root})")
        );
    }
    for (command, text) in [
        ("files/read?arg=/x", "/x: file does not exist"),
        ("files/cp?arg=/x&arg=/y", "cp: cannot get node from path /x: file does not exist"),
        ("files/cp?arg=/d&arg=/x/y", "cp: cannot put node in path /x/y: file does not exist"),
        (&format!("dag/get?arg={value}/x"), "key not found: \"x\" (no \"x\" after 0 steps of the path)"),
    ] {
        assert_eq!(served.post(command).await.failure(), text);
    }
    assert!(served.post(&format!("cat/{value}")).await.failure().starts_with("unknown node type"));
    assert!(served.post("cat?arg=/ipfs/bad").await.failure().contains("invalid cid"));
    assert_eq!(served.post("version/deps").await.status, 501);
}

#[tokio::test]
async fn a_pin_above_a_signature_keeps_the_payload() {
    let served = serve().await;
    let signed = put(&served, "", json!({ "a": 1 })).await;
    let loose = put(&served, "", json!(2)).await;
    let payload = Base::Base64Url.encode(multibase::decode(&signed).unwrap().1);
    let jws = put(&served, "store-codec=dag-jose", json!({ "payload": payload, "signature": "AAAA" })).await;
    let root = put(&served, "pin", json!([{ "/": jws }])).await;
    served.post("repo/gc").await.lines();
    assert_eq!(served.post(&format!("dag/get?arg={root}/0/link/a")).await.text(), "1");
    assert!(served.post(&format!("dag/get/{loose}")).await.failure().contains("could not find"));
}
