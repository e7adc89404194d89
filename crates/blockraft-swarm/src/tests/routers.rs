//! The responses of delegated routers.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use libp2p::PeerId;
use serde_json::{Value, json};

use crate::address::ipns_name;
use crate::filter::DialFilter;
use crate::names::routing::IpnsRecordRouting;
use crate::providers::{Provider, ProviderSelection};
use crate::routers::DelegatedRouter;
use crate::tests::member::unknown;
use crate::tests::web::web;
use crate::tests::web_server::{Reply, WebServer};

const JSON: &str = "application/json; charset=utf-8";

const NDJSON: &str = "application/x-ndjson";

const IPNS: &str = "application/vnd.ipfs.ipns-record";

const TCP: &str = "/ip4/192.0.2.1/tcp/4001";

async fn router(reply: Reply) -> (Arc<DelegatedRouter>, WebServer) {
    let server = WebServer::always(reply).await;
    (DelegatedRouter::all(&web(None).await, &[server.url().parse().unwrap()]).remove(0), server)
}

async fn providers(reply: Reply) -> Result<Vec<Provider>, String> {
    router(reply).await.0.providers(&unknown(1)).try_collect().await
}

#[tokio::test]
async fn providers_come_from_lists_and_lines_past_unusable_records() {
    let peer = PeerId::random();
    let id = peer.to_string();
    let https = "/dns4/a.example/tcp/443/https";
    let records = [
        json!({"Schema": "future", "Addrs": 7}),
        json!({"Schema": "peer", "ID": id, "Addrs": ["/new/1", "/ip4/192.0.2.1/udp/1/quic-v1", TCP]}),
        json!({"Schema": "peer", "ID": id, "Addrs": [TCP], "Protocols": ["transport-graphsync-filecoinv1"]}),
        json!({"Schema": "peer", "ID": id, "Addrs": [https, TCP], "Protocols": ["transport-ipfs-gateway-http"]}),
        json!({"Schema": "bitswap", "ID": ipns_name(peer), "Addrs": null, "Protocol": "transport-bitswap"}),
    ];
    let expected = Ok(vec![
        Provider::Peer(peer, vec![TCP.parse().unwrap()]),
        Provider::Http("https://a.example".parse().unwrap()),
        Provider::Peer(peer, Vec::new()),
    ]);
    let lines = records.each_ref().map(Value::to_string).join("\r\n\nno JSON\n");
    assert_eq!(providers(Reply::ok(JSON, json!({"Providers": records}).to_string())).await, expected);
    assert_eq!(providers(Reply::ok(NDJSON, &lines)).await, expected);
    let endless = Reply::ok(NDJSON, format!("{lines}\n").repeat(400)).unfinished();
    assert_eq!(providers(endless).await.unwrap().len(), 1_024);
    let (slow, _) = router(Reply::ok(NDJSON, lines).unfinished()).await;
    assert!(slow.providers(&unknown(1)).next().await.unwrap().is_ok());
}

#[tokio::test]
async fn empty_responses_differ_from_failures() {
    for reply in [Reply::new("404 No", "none"), Reply::ok(NDJSON, ""), Reply::ok(JSON, r#"{"Providers":null}"#)] {
        assert_eq!(providers(reply).await, Ok(Vec::new()));
    }
    for (reply, words) in [
        (Reply::new("429 No", ""), "status 429"),
        (Reply::ok("text/html", "<html>"), "check swarm_routers"),
        (Reply::ok(NDJSON, vec![b' '; 2 << 20]), "more than"),
        (Reply::ok(JSON, vec![b' '; 2 << 20]), "more than"),
    ] {
        assert!(providers(reply).await.unwrap_err().contains(words), "{words}");
    }
}

#[tokio::test]
async fn a_peer_gets_only_its_own_addresses() {
    let peer = PeerId::random();
    let list = json!({"Peers": [{"ID": peer.to_string(), "Addrs": [TCP]}]});
    let (router, server) = router(Reply::ok(JSON, list.to_string())).await;
    assert_eq!(router.addresses(peer).await, Ok(vec![TCP.parse().unwrap()]));
    assert_eq!(router.addresses(PeerId::random()).await, Ok(Vec::new()));
    assert_eq!(server.count(&format!("GET /routing/v1/peers/{} ", ipns_name(peer))), 1);
}

#[tokio::test]
async fn ipns_records_travel_as_bytes() {
    let name = PeerId::random();
    let get = async |reply| router(reply).await.0.get_record(name).await;
    assert_eq!(get(Reply::ok(IPNS, "record")).await, Ok(Some(b"record".to_vec())));
    assert_eq!(get(Reply::ok("text/plain", "not found")).await, Ok(None));
    assert_eq!(get(Reply::new("404 No", "")).await, Ok(None));
    assert!(get(Reply::ok(IPNS, [0; 10_241])).await.is_err());
    let (taker, server) = router(Reply::new("200 OK", "")).await;
    assert_eq!(taker.put_record(name, b"record".to_vec()).await, Ok(true));
    assert_eq!(router(Reply::new("501 No", "")).await.0.put_record(name, Vec::new()).await, Ok(false));
    let request = server.requests.lock().remove(0);
    assert!(request.head.starts_with(&format!("PUT /routing/v1/ipns/{} ", ipns_name(name))));
    assert_eq!((request.header("content-type"), &request.body[..]), (Some(IPNS), &b"record"[..]));
    assert!(router(Reply::new("400 No", "")).await.0.put_record(name, Vec::new()).await.is_err());
}

#[tokio::test]
async fn a_failing_router_gets_records_ever_more_rarely() {
    let routing = IpnsRecordRouting::Router(router(Reply::default()).await.0);
    assert_eq!([0, 1, 6, u32::MAX].map(|earlier| routing.failure_pause(earlier).as_secs()), [5, 10, 320, 320]);
}

#[test]
fn a_lookup_uses_32_dialable_providers_and_16_others() {
    let mut selection = ProviderSelection::default();
    let filter = DialFilter::default();
    for (address, admitted) in [(TCP, 16), ("/dns/a.example/tcp/1", 32)] {
        assert!(!selection.is_full());
        let providers = (0..50).map(|_| Provider::Peer(PeerId::random(), vec![address.parse().unwrap()]));
        assert_eq!(providers.filter(|provider| selection.admit(provider, &filter)).count(), admitted);
    }
    assert_eq!((selection.is_full(), selection.count()), (true, 48));
}
