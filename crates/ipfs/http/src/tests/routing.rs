//! Where clients are told to find blocks.

use std::net::SocketAddr;

use blockraft_blocks::Codec;
use blockraft_node::{Consistency, Node};
use blockraft_transport::Network;
use blockraft_types::NodeId;
use serde_json::Value;
use tokio::time::timeout;

use crate::tests::client::ask;
use crate::tests::machine::Machine;
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;
use crate::{GatewayUrl, HttpConfig, Server};

#[tokio::test]
async fn clients_find_the_gateway_for_blocks_that_are_here() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello").await;
    let target = format!("/routing/v1/providers/{cid}");
    let got = site.get(&target, &[]).await;
    assert_eq!(got.status, 200);
    got.assert_headers(&[("content-type", "application/json"), ("vary", "Accept")]);
    let found: Value = serde_json::from_str(got.text()).unwrap();
    let provider = &found["Providers"][0];
    assert_eq!(provider["Schema"], "peer");
    assert_eq!(provider["Protocols"][0], "transport-ipfs-gateway-http");
    assert_eq!(provider["Addrs"][0], format!("/ip4/127.0.0.1/tcp/{}/http", site.gateway.port()));
    assert!(provider["ID"].as_str().unwrap().starts_with("Qm"));

    let lines = site.get(&target, &["Accept: application/x-ndjson"]).await;
    lines.assert_headers(&[("content-type", "application/x-ndjson")]);
    assert_eq!(&serde_json::from_str::<Value>(lines.text()).unwrap(), provider);

    for (filter, providers) in [
        ("filter-protocols=transport-bitswap", 0),
        ("filter-protocols=transport-bitswap,transport-ipfs-gateway-http", 1),
        ("filter-addrs=http", 1),
        ("filter-addrs=wss,webtransport", 0),
        ("filter-addrs=!http", 0),
        ("filter-addrs=!p2p-circuit", 1),
    ] {
        let got = site.get(&format!("{target}?{filter}"), &[]).await;
        let found: Value = serde_json::from_str(got.text()).unwrap();
        assert_eq!(found["Providers"].as_array().unwrap().len(), providers, "{filter}");
    }
    site.delete(&cid).await;
    let got = site.get(&target, &[]).await;
    assert_eq!((got.status, got.text()), (200, r#"{"Providers":[]}"#));
    assert_eq!(site.get("/routing/v1/providers/nonsense", &[]).await.status, 400);
}

/// The addresses in a response about the empty block, in order.
async fn named(gateway: SocketAddr, headers: &[&str]) -> Vec<String> {
    let response = ask(gateway, "GET", "/routing/v1/providers/bafkqaaa", headers).await;
    let found: Value = serde_json::from_str(response.text()).unwrap();
    let providers = found["Providers"].as_array().unwrap();
    providers.iter().map(|provider| provider["Addrs"][0].as_str().unwrap().to_owned()).collect()
}

async fn until_named(gateway: SocketAddr, headers: &[&str], expected: &[&str]) {
    let waited = timeout(WATCHDOG, async { while named(gateway, headers).await != expected {} }).await;
    assert!(waited.is_ok(), "{:?} is not {expected:?}", named(gateway, headers).await);
}

/// Starts a server that ends with the returned set.
async fn serve(node: &Node, url: Option<&str>, is_open: bool) -> (SocketAddr, tokio::task::JoinSet<()>) {
    let mut config = HttpConfig::new("1.2.3");
    config.gateway = Some(SocketAddr::from(([127, 0, 0, 1], 0)));
    config.gateway_url = url.map(|url| url.parse().unwrap());
    config.public_reads = is_open;
    let server = Server::bind(node.clone(), config).await.unwrap();
    (server.gateway_address().unwrap(), [server.run()].into_iter().collect())
}

#[tokio::test]
async fn every_members_gateway_is_named_to_clients_that_can_use_it() {
    let network = Network::new();
    let [one, two, three] = [1, 2, 3].map(Machine::new);
    let [one, two, three] = [one.node(&network, 1).await, two.node(&network, 1).await, three.node(&network, 1).await];
    let (first, _first) = serve(&one, None, true).await;
    let (second, _second) = serve(&two, Some("https://two.example"), true).await;
    let (_, mut third) = serve(&three, Some("http://[2001:db8::3]:81"), false).await;
    let own = format!("/ip4/127.0.0.1/tcp/{}/http", first.port());
    let public = "/dns/two.example/tcp/443/tls/http";
    let closed = "/ip6/2001:db8::3/tcp/81/http";
    until_named(first, &[], &[&own, public, closed]).await;
    until_named(second, &[], &[public, &own, closed]).await;
    // An anonymous client on another machine reaches no loopback address, and has no token.
    let remote_headers = ["Host: one.example", "X-Forwarded-For: 192.0.2.1"];
    assert_eq!(named(first, &remote_headers).await, ["/dns/one.example/tcp/80/http", public]);
    assert_eq!(named(second, &remote_headers).await, [public]);

    // A gateway that is switched off is withdrawn, and a new address replaces the old one.
    third.shutdown().await;
    third.spawn(Server::bind(three.clone(), HttpConfig::new("1.2.3")).await.unwrap().run());
    until_named(first, &[], &[&own, public]).await;
    third.shutdown().await;
    let _third = serve(&three, Some("https://three.example:8443"), true).await;
    until_named(first, &[], &[&own, public, "/dns/three.example/tcp/8443/tls/http"]).await;

    one.remove_member(NodeId(3)).await.unwrap();
    until_named(first, &[], &[&own, public]).await;
    let records = one.references(String::new(), None, 10, Consistency::Linearizable).await.unwrap().value.references;
    assert_eq!(records.len(), 3);
    for (name, record) in records {
        assert!(name.as_str().starts_with("blockraft/"), "listings leave out only these");
        assert!(record.history.is_empty(), "an unchanged address is written once");
    }
}

#[test]
fn the_url_of_a_gateway_has_a_scheme_a_host_and_no_more() {
    let longest = format!("https://{}:65535", "a".repeat(120));
    for valid in ["https://a.example", "http://192.0.2.1:8080/", "HTTP://[::1]", &longest] {
        let url: GatewayUrl = valid.parse().unwrap();
        assert!(
            blockraft_catalog::ReferenceTarget::of_record(&(url.host, url.port, url.has_tls, true)).is_ok(),
            "{valid} fits into a record"
        );
    }
    let long = format!("https://{}", "a".repeat(121));
    for wrong in [
        "",
        "a.example",
        "ftp://a",
        "http://a/ipfs",
        "http://a?b",
        "http://u@a",
        "http://a:99999",
        "http://0.0.0.0",
        &long,
    ] {
        assert!(wrong.parse::<GatewayUrl>().is_err(), "{wrong}");
    }
}
