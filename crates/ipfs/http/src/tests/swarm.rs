//! A node with a swarm: `/ipns/`, routing, scopes and figures.

use std::time::Duration;

use blockraft_blocks::Codec;
use blockraft_node::swarm::{ResolvedIpnsName, SharingPolicy, SwarmErrorKind};
use blockraft_node::{PinExtent, PinOptions};
use serde_json::{Value, json};

use crate::tests::fake_swarm::FakeSwarm;
use crate::tests::secure::{Secure, token};
use crate::tests::site::{Site, read_car};
use crate::{HttpConfig, TokenScope};

fn point(swarm: &FakeSwarm, name: &str, path: String, seconds: u64) {
    swarm.state.lock().names.insert(name.to_owned(), Ok(ResolvedIpnsName::new(path, Duration::from_secs(seconds))));
}

#[tokio::test]
async fn the_gateway_follows_a_name_for_its_ttl() {
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let root = site.add_text_files(&[("100%/a.txt", "hello")]).await;
    point(&swarm, "top", format!("/ipfs/{root}"), 0);
    point(&swarm, "sub", format!("/ipfs/{root}/100%"), 42);
    let file = site.get("/ipns/sub/a.txt", &[]).await;
    file.assert_headers(&[("cache-control", "public, max-age=42"), ("x-ipfs-path", "/ipns/sub/a.txt")]);
    assert_eq!(file.text(), "hello");
    let again = site.get("/ipns/sub/a.txt", &[&format!("If-None-Match: {}", file.header("etag").unwrap())]).await;
    assert_eq!((again.status, again.header("cache-control")), (304, Some("public, max-age=42")));
    site.get("/ipns/top/100%25/a.txt", &[]).await.assert_headers(&[("cache-control", "public, no-cache")]);
    for format in ["raw", "car", "tar"] {
        let response = site.get(&format!("/ipns/sub/a.txt?format={format}"), &[]).await;
        assert_eq!((response.status, response.header("cache-control")), (200, Some("public, max-age=42")), "{format}");
    }
    assert_eq!(read_car(&site.get("/ipns/top?format=car", &[]).await.body).0, std::slice::from_ref(&root));

    site.get("/ipns/sub?x=1", &[]).await.assert_headers(&[("location", "/ipns/sub/?x=1")]);
    let listing = site.get("/ipns/sub/", &[]).await;
    for part in ["<a href=\"/ipns/sub/a.txt\">", "/ipns/<a href=\"/ipns/sub\">sub</a></h1>", "href=\"/ipfs/baf"] {
        assert!(listing.text().contains(part), "{part}: {}", listing.text());
    }
    assert!(!listing.text().contains(">..<") && site.get("/ipns/top/100%25/", &[]).await.text().contains(">..<"));
    assert_eq!(site.get("/ipns/sub", &["Service-Worker: script"]).await.status, 400);

    site.denylist.replace(format!("/ipfs/{root}/100%25/a.txt").parse().unwrap());
    let denied = site.get("/ipns/sub/a.txt", &[]).await;
    assert_eq!((denied.status, denied.header("cache-control")), (410, Some("public, no-cache")));
}

#[tokio::test]
async fn the_record_of_a_name_is_served_by_format_by_media_type_and_by_routing() {
    let site = Site::new().await;
    let media = "application/vnd.ipfs.ipns-record";
    let swarm = FakeSwarm::attach(&site.access.node);
    let accept = format!("Accept: {media}");
    point(&swarm, "n", "/ipns/other".to_owned(), 42);
    for (target, accept) in
        [("/ipns/n?format=ipns-record", "Accept: */*"), ("/ipns/n", &accept), ("/routing/v1/ipns/n", &accept)]
    {
        let response = site.get(target, &[accept]).await;
        response.assert_headers(&[("content-type", media), ("cache-control", "public, max-age=42")]);
        assert_eq!(response.text(), "signed");
        let known = format!("If-None-Match: {}", response.header("etag").unwrap());
        assert_eq!(site.get(target, &[accept, &known]).await.status, 304);
    }
    assert_eq!(site.get("/ipns/n/a", &[&accept]).await.status, 400);
    assert_eq!(site.get("/routing/v1/ipns/absent", &[]).await.status, 404);
}

#[tokio::test]
async fn a_linked_domain_and_a_record_show_public_content_alone() {
    let mut config = HttpConfig::new("1.2.3");
    config.public_shared = true;
    let site = Site::of(1, config).await;
    let host = ["Host: a.test"];
    let swarm = FakeSwarm::attach(&site.access.node);
    let root = site.add_text_files(&[("d/a", "hello"), ("b", "")]).await;
    let told = async || {
        let responses = [site.get("/d/a", &host).await, site.get("/routing/v1/ipns/a.test", &[]).await];
        responses.map(|response| (response.status, response.text().to_owned()))
    };
    let unlinked = told().await;
    assert!(unlinked[0].1.contains("http_sites"), "{unlinked:?}");
    point(&swarm, "a.test", format!("/ipfs/{root}"), 42);
    assert_eq!(told().await, unlinked);
    site.access.node.pin_set().add(&root, &PinOptions::new(PinExtent::Recursive).named("public/a")).await.unwrap();
    assert_eq!(told().await, [(200, "hello".to_owned()), (200, "signed".to_owned())]);
    assert_eq!(site.get("/d/a", &["Host: b.test", "X-Forwarded-Host: a.test"]).await.status, 404);
    assert_eq!(site.get(&format!("/ipfs/{root}/d/a"), &host).await.text(), "hello");

    point(&swarm, "a.test", format!("/ipfs/{root}/d"), 42);
    site.get("/a", &host).await.assert_headers(&[("cache-control", "public, max-age=42")]);
    assert_eq!(site.get("/../b", &host).await.status, 400);
    site.denylist.replace(format!("/ipfs/{root}/d/a").parse().unwrap());
    assert_eq!(site.get("/a", &host).await.status, 410);
}

#[tokio::test]
async fn health_checks_hide_no_page_of_a_linked_domain() {
    for (public_reads, linked) in [(true, "a page"), (false, "alive\n")] {
        let mut config = HttpConfig::new("1.2.3");
        config.public_reads = public_reads;
        let site = Site::of(1, config).await;
        let swarm = FakeSwarm::attach(&site.access.node);
        let root = site.add_text_files(&[("health", "a page")]).await;
        point(&swarm, "a.test", format!("/ipfs/{root}"), 1);
        swarm.state.lock().names.insert("b.test".to_owned(), Err(SwarmErrorKind::Absent));
        for (host, text) in [("Host: a.test", linked), ("Host: b.test", "alive\n")] {
            assert_eq!(site.get("/health", &[host, "Via: 1.1 proxy"]).await.text(), text, "{host}");
        }
    }
}

#[tokio::test]
async fn a_linked_domain_does_not_open_a_private_gateway() {
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    point(&swarm, "a.test", "/ipfs/bafkqaaa".to_owned(), 1);
    assert_eq!(site.get("/ipns/a.test", &[]).await.status, 200);
    assert_eq!(site.get("/", &["Host: a.test"]).await.status, 403);
}

#[tokio::test]
async fn the_status_tells_why_a_name_does_not_resolve_and_no_cache_reuses_it() {
    use SwarmErrorKind::{Absent, Failed, Invalid, Off, Unreachable};
    let site = Site::new().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    for (kind, status) in [(Invalid, 400), (Absent, 404), (Off, 501), (Failed, 503), (Unreachable, 504)] {
        swarm.state.lock().names.insert("name".to_owned(), Err(kind));
        let response = site.get("/ipns/name/a", &[]).await;
        assert_eq!((response.status, response.text()), (status, "no record of name\n"));
        response.assert_headers(&[("cache-control", "public, no-cache")]);
    }
    point(&swarm, "name", "/ipfs/nonsense".to_owned(), 1);
    let response = site.get("/ipns/name", &[]).await;
    assert_eq!((response.status, response.header("cache-control")), (502, Some("public, no-cache")));
}

#[tokio::test]
async fn a_domain_with_subdomains_serves_no_name_under_its_own_origin() {
    let mut config = HttpConfig::new("1.2.3");
    config.hosts.add_domain("localhost").unwrap();
    let site = Site::of(1, config).await;
    let swarm = FakeSwarm::attach(&site.access.node);
    point(&swarm, "name", "/ipfs/bafkqaaa/a b".to_owned(), 5);
    let response = site.get("/ipns/name/c?d", &[]).await;
    assert_eq!((response.status, response.header("location")), (302, Some("/ipfs/bafkqaaa/a%20b/c?d")));
}

#[tokio::test]
async fn routing_names_the_peer_for_shared_blocks_and_hides_private_addresses_from_anonymous_clients() {
    let mut config = HttpConfig::new("1.2.3");
    config.public_reads = true;
    let site = Site::of(1, config).await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let cid = site.add_block(Codec::RAW, "here").await;
    let all = ["/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1", "/ip6/fd00::1/tcp/1", "/ip4/192.0.2.1/tcp/1"];
    swarm.state.lock().status.addresses = all.map(str::to_owned).to_vec();
    let peer = async |query: &str, headers: &[&str]| {
        let response = site.get(&format!("/routing/v1/providers/{cid}?{query}"), headers).await;
        let told: Value = serde_json::from_slice(&response.body).unwrap();
        told["Providers"].as_array().unwrap().iter().find(|provider| provider["ID"] == "Own").cloned()
    };
    assert_eq!(peer("", &[]).await, None);
    swarm.state.lock().shared.push(*cid.multihash().unwrap());
    let record = json!({ "Schema": "peer", "ID": "Own", "Addrs": all, "Protocols": ["transport-bitswap"] });
    assert_eq!(peer("filter-protocols=transport-bitswap", &[]).await, Some(record));
    assert_eq!(peer("", &["X-Forwarded-For: 192.0.2.9"]).await.unwrap()["Addrs"], json!([all[3]]));
    assert_eq!(peer("filter-addrs=!ip4", &[]).await.unwrap()["Addrs"], json!([all[2]]));
    assert_eq!(peer("filter-addrs=https", &[]).await, None);
    assert_eq!(peer("filter-protocols=transport-ipfs-gateway-http", &[]).await, None);
}

#[tokio::test]
async fn keys_connections_and_the_texts_of_problems_need_an_administrator() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let pin = token(node, "a", TokenScope::Pin, None, None).await;
    let admin = token(node, "b", TokenScope::Admin, None, None).await;
    let closed = ["key/gen", "key/rename", "key/rm", "name/publish", "swarm/connect", "swarm/disconnect"];
    for command in closed.iter().chain(&["name/resolve"]) {
        let response = secure.post(&pin, command, b"").await;
        assert!(
            response.status == 501 && response.text().contains("docs/use/swarm.md"),
            "{command}: {}",
            response.text()
        );
    }
    let swarm = FakeSwarm::attach(node);
    for command in closed.iter().chain(&["key/list", "key/ls"]) {
        assert_eq!(secure.post(&pin, command, b"").await.status, 403, "{command}");
    }
    assert_eq!(secure.post(&pin, "swarm/peers", b"").await.status, 200);
    assert_eq!(secure.post(&admin, "key/ls", b"").await.status, 200);
    swarm.state.lock().status.problems.push("No peer of the DHT answers.".to_owned());
    for (token, is_told) in [(pin, false), (admin, true)] {
        let told = secure.ask(secure.site.api, "GET", "/overview", &[&format!("Authorization: Bearer {token}")]).await;
        assert!(told.text().contains("trouble on the IPFS network"), "{}", told.text());
        assert_eq!(told.text().contains("No peer of the DHT"), is_told);
    }
}

#[tokio::test]
async fn an_upload_needs_the_scope_pin_where_the_name_of_its_pin_shares_it() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let marking = "add?pin-name=public/x";
    let write = token(node, "a", TokenScope::Write, None, None).await;
    let pin = token(node, "b", TokenScope::Pin, None, None).await;
    let swarm = FakeSwarm::attach_with(node, |config| config.share = SharingPolicy::Marked);
    let refused = secure.post(&write, marking, b"one").await;
    assert!(refused.status == 403 && refused.text().contains("scope pin"), "{}", refused.text());
    assert_eq!(secure.bytes().await, 0);
    assert_eq!(secure.post(&write, "add?pin-name=publications/x", b"two").await.status, 200);
    assert_eq!(secure.post(&pin, marking, b"three").await.status, 200);
    drop(swarm);
    assert_eq!(secure.post(&write, marking, b"four").await.status, 200);
    for share in [SharingPolicy::Off, SharingPolicy::All] {
        let _swarm = FakeSwarm::attach_with(node, |config| config.share = share);
        assert_eq!(secure.post(&write, marking, b"five").await.status, 200, "{share:?}");
    }
}

#[tokio::test]
async fn only_a_node_with_a_swarm_shows_its_figures() {
    let site = Site::new().await;
    for target in ["/metrics", "/overview"] {
        assert!(!site.ask_api(target, &[]).await.text().contains("swarm"));
    }
    let swarm = FakeSwarm::attach(&site.access.node);
    {
        let status = &mut swarm.state.lock().status;
        status.peers = 2;
        status.served_bytes = 3;
        status.announce_backlog = 5;
    }
    let metrics = site.ask_api("/metrics", &[]).await;
    for line in ["peers 2", "served_bytes_total 3", "announce_backlog 5", "fetches_stuck 0"] {
        assert!(metrics.text().contains(&format!("\nblockraft_swarm_{line}\n")), "{line}");
    }
    let told: Value = serde_json::from_slice(&site.ask_api("/overview", &[]).await.body).unwrap();
    assert_eq!(["peers", "served_bytes", "announce_backlog"].map(|name| told["swarm"][name].clone()), [2, 3, 5]);
}
