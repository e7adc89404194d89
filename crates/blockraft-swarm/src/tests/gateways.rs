//! Pins that fetch from gateways, HTTP origins, and the providers that routers name.

use core::time::Duration;
use std::sync::Arc;

use blockraft_node::swarm::SharingPolicy;
use futures::FutureExt;
use futures::future::join_all;
use libp2p::PeerId;
use serde_json::json;
use tokio::task::unconstrained;
use tokio::time::timeout;

use crate::bitswap::inbox::BitswapInbox;
use crate::bitswap::wants::WantType;
use crate::gateways::GatewayPool;
use crate::tasks::SwarmTasks;
use crate::tests::dht_server::DhtServer;
use crate::tests::member::{Member, unknown, until};
use crate::tests::read_ahead::{Named, car, flat, leaf};
use crate::tests::web::web;
use crate::tests::web_server::{Reply, WebServer};

/// Serves the root alone, and the other blocks only in the CAR file.
async fn gateway(blocks: &[Named]) -> WebServer {
    let (cid, root) = blocks[0].clone();
    let file = car(blocks).concat();
    WebServer::start(move |request| match request.head.strip_prefix(&format!("GET /ipfs/{cid}?format=")) {
        Some(format) if format.starts_with("car") => Reply::new("200 OK", &file),
        Some(_) => Reply::new("200 OK", root.bytes()),
        None => Reply::default().unfinished(),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_supplies_only_right_bytes_and_redirects_only_to_allowed_addresses() {
    let blocks = [leaf("right")];
    let cid = &blocks[0].0;
    let right = gateway(&blocks).await;
    let faults = [
        (Reply::new("200 OK", "wrong"), "sent wrong bytes"),
        (Reply::new("200 OK", vec![0; 3 << 20]), "sent more than block_bytes_max"),
        (Reply::redirect(&format!("{}ipfs/{cid}?format=raw", right.url())), "swarm_allow"),
    ];
    let urls = join_all(faults.iter().map(async |(reply, _)| WebServer::always(reply.clone()).await.url())).await;
    let misled = Member::new(|config| {
        config.gateways = urls.clone();
        config.allow = Vec::new();
    })
    .await;
    for (_, words) in &faults {
        misled.stuck(cid, &[right.address()], words).await;
    }
    assert_eq!((misled.has(cid).await, right.count("")), (false, 0));
    Member::new(|config| config.gateways = urls).await.fetch(cid, &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_http_origin_supplies_a_car_file_of_which_only_linked_blocks_are_stored() {
    let mut blocks = flat(200, 1);
    blocks.insert(1, leaf("smuggled"));
    let origin = gateway(&blocks).await;
    let member = Member::new(|_| {}).await;
    member.fetch(&blocks[0].0, &[origin.address()]).await.unwrap();
    assert_eq!((origin.count("format=car"), member.has(&blocks[1].0).await), (1, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn providers_of_both_kinds_deliver_beside_silent_and_lying_routers() {
    let blocks = [leaf("over HTTP")];
    let provider = gateway(&blocks).await;
    let peer = Member::sharing().await;
    let silent = WebServer::always(Reply::default().unfinished()).await;
    let line = |address: String| format!("{}\n", json!({"ID": peer.swarm.status().id, "Addrs": [address]}));
    let router = |lines: String| WebServer::always(Reply::ok("application/x-ndjson", lines).unfinished());
    let liar = router((0..40).map(|path| line(format!("{}/http-path/{path}", silent.address()))).collect()).await;
    let honest = router([silent.address(), provider.address(), peer.address()].map(line).concat()).await;
    let member = Member::new(|config| config.routers = vec![silent.url(), liar.url(), honest.url()]).await;
    for cid in [&blocks[0].0, &peer.leaf("over Bitswap").await] {
        timeout(BEFORE_TIMEOUTS, member.fetch(cid, &[])).await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_begins_many_long_responses_delays_no_other_fetch() {
    let slow = WebServer::always(Reply::new("200 OK\r\ncontent-length: 2000000", "a").unfinished()).await;
    let origin = Member::sharing().await;
    let member = Member::new(|config| config.gateways = vec![slow.url()]).await;
    join_all((0..70).map(async |number| member.request_pin(&unknown(number), &[]).await)).await;
    until(async || slow.count("") >= 70).await;
    let cid = origin.leaf(vec![1; 1 << 20]).await;
    timeout(BEFORE_TIMEOUTS, member.fetch(&cid, &[origin.address()])).await.unwrap().unwrap();
}

#[tokio::test]
async fn silent_servers_that_many_fetches_name_leave_a_slot_for_each_of_256_servers() {
    let all = GatewayPool::new(&web(None).await, &[], 1, &BitswapInbox::new(Arc::default()), &SwarmTasks::new());
    let open = |server| all.open(&format!("http://s{server}.example/").parse().unwrap());
    let fetches: Vec<_> = (0..300).map(|server| [server; 40].map(open)).collect();
    for wanted in [WantType::Presence, WantType::Block] {
        let admitted: Vec<Vec<_>> = fetches
            .iter()
            .map(|of_server| of_server.iter().filter_map(|it| unconstrained(it.admit(wanted)).now_or_never()).collect())
            .collect();
        assert_eq!(admitted.iter().position(Vec::is_empty), Some(256));
        assert_eq!((admitted[0].len(), admitted.iter().flatten().count()), (32, 512));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn providers_that_cannot_be_dialled_hide_no_other() {
    let origin = Member::sharing().await;
    let line = |id: String, address: &str| format!("{}\n", json!({"ID": id, "Addrs": [address]}));
    let mut lines = [(); 100].map(|()| line(PeerId::random().to_string(), "/ip4/127.0.0.1/udp/1/quic-v1")).concat();
    lines += &line(origin.swarm.status().id, &origin.address());
    let router = WebServer::always(Reply::ok("application/x-ndjson", lines)).await;
    let member = Member::new(|config| config.routers = vec![router.url()]).await;
    member.fetch(&origin.leaf("leaf").await, &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_address_travels_through_the_dht() {
    let blocks = [leaf("only at the gateway")];
    let dht = DhtServer::start().await;
    let site = gateway(&blocks).await;
    let origin = Member::new(|config| {
        dht.join(config);
        config.share = SharingPolicy::All;
        config.announce = true;
        config.addresses = vec![site.address()];
    });
    let origin = origin.await;
    assert!(!origin.address().contains("/http"), "peers still get the listening address");
    let cid = origin.leaf("only at the gateway").await;
    origin.pin(&cid, "pin").await;
    until(async || dht.knows(&cid).await).await;
    drop(origin);
    Member::new(|config| dht.join(config)).await.fetch(&cid, &[]).await.unwrap();
    assert_ne!(site.count("format=raw"), 0);
}

const BEFORE_TIMEOUTS: Duration = Duration::from_secs(25);
