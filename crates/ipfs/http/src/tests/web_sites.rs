//! Host names that stand for references.

use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_transport::Network;
use tokio::time::timeout;

use crate::caller::AddressScope;
use crate::tests::machine::Machine;
use crate::tests::secure::token;
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;
use crate::{HttpConfig, TokenScope};

fn config() -> HttpConfig {
    let mut config = HttpConfig::new("1.2.3");
    config.hosts.add_site("www.example.org", "www").unwrap();
    config
}

async fn deploy(site: &Site, before: Option<&Cid>, root: &Cid) {
    let expected = before.cloned().map(ReferenceTarget);
    let target = Some(ReferenceTarget(root.clone()));
    let change = ReferenceChange { name: Label::new("www").unwrap(), expected, target };
    site.access.node.change_reference(change).await.unwrap();
}

#[tokio::test]
async fn a_site_follows_its_reference_and_no_response_is_kept_unasked() {
    let site = Site::of(1, config()).await;
    let empty = site.get("/", &[HOST]).await;
    assert!(empty.status == 404 && empty.text().contains("--ref www"), "{}", empty.text());
    let old = site.add_text_files(&[("index.html", "old")]).await;
    let new = site.add_text_files(&[("index.html", "new"), ("_redirects", "/a /")]).await;
    deploy(&site, None, &old).await;
    let first = site.get("/", &[HOST]).await;
    let known = format!("If-None-Match: {}", first.header("etag").unwrap());
    let unchanged = site.get("/", &[HOST, &known]).await;
    deploy(&site, Some(&old), &new).await;
    let second = site.get("/", &[HOST, &known]).await;
    let moved = site.get("/a", &[HOST]).await;
    assert_eq!((first.text(), unchanged.status, second.text(), moved.status), ("old", 304, "new", 301));
    second.assert_headers(&[("x-ipfs-path", &format!("/ipfs/{new}/"))]);
    assert_eq!(site.get(&format!("/ipfs/{old}/"), &[HOST]).await.status, 404, "no other root shares the origin");
    site.denylist.replace(format!("/ipfs/{new}/index.html").parse().unwrap());
    let denied = site.get("/", &[HOST]).await;
    assert_eq!(denied.status, 410);
    for response in [empty, first, unchanged, second, moved, denied] {
        response.assert_headers(&[("cache-control", "public, no-cache")]);
    }
}

#[tokio::test]
async fn a_domain_for_subdomains_can_have_a_site_and_keeps_the_paths_of_the_gateway() {
    let mut config = config();
    config.hosts.add_domain("www.example.org").unwrap();
    let site = Site::of(1, config).await;
    let root = site.add_text_files(&[("health", "a page"), ("index.html", "home")]).await;
    deploy(&site, None, &root).await;
    assert_eq!(site.get("/", &[HOST]).await.text(), "home");
    assert_eq!(site.get("/health", &[HOST]).await.text(), "a page");
    assert_eq!(site.get(&format!("/ipfs/{root}/"), &[HOST]).await.status, 301);
}

#[tokio::test]
async fn a_date_never_hides_a_rollback() {
    let site = Site::of(1, config()).await;
    // The file "a", modified 1,000 seconds after the start of 1970.
    let old = site.add_block(Codec::DAG_PB, *b"\x0a\x0c\x08\x02\x12\x01a\x18\x01\x42\x03\x08\xe8\x07").await;
    deploy(&site, None, &old).await;
    let since = "If-Modified-Since: Sat, 01 Jan 2000 00:00:00 GMT";
    assert_eq!(site.visit(&old, "/", &[since]).await.status, 304);
    let got = site.get("/", &[HOST, since]).await;
    assert_eq!((got.text(), got.header("last-modified")), ("a", None));
}

#[tokio::test]
async fn clients_on_other_machines_need_a_token_unless_reads_are_public() {
    let forwarded = "X-Forwarded-For: 192.0.2.1";
    for (public_reads, status) in [(false, 401), (true, 200)] {
        let mut config = config();
        config.public_reads = public_reads;
        let site = Site::of(1, config).await;
        deploy(&site, None, &site.add_text_files(&[("index.html", "home")]).await).await;
        assert_eq!(site.get("/", &[HOST, forwarded]).await.status, status);
        let bearer =
            format!("Authorization: Bearer {}", token(&site.access.node, "a", TokenScope::Read, None, None).await);
        site.get("/", &[HOST, forwarded, &bearer]).await.assert_headers(&[("cache-control", "private, no-cache")]);
    }
}

#[tokio::test]
async fn all_nodes_serve_a_deployment_at_once_and_the_last_one_without_a_majority() {
    let network = Network::new();
    let mut sites = Vec::new();
    for machine in [Machine::new(1), Machine::new(2), Machine::with_default_timeout(3)] {
        sites.push(Site::serve(machine.node(&network, 1).await, AddressScope::Loopback, config()).await);
    }
    let mut before = None;
    for (round, writer) in sites.iter().cycle().take(6).enumerate() {
        let root = writer.add_text_files(&[("index.html", &round.to_string())]).await;
        deploy(writer, before.as_ref(), &root).await;
        before = Some(root);
        for reader in &sites {
            assert_eq!(reader.get("/", &[HOST]).await.text(), round.to_string());
        }
    }
    sites[0].access.node.shutdown().await;
    sites[1].access.node.shutdown().await;
    let mut roles = sites[2].access.node.roles();
    let alone = timeout(WATCHDOG, roles.wait_for(|role| role.leader.is_none())).await;
    assert!(alone.is_ok_and(|role| role.is_ok()), "there is no leader without a majority");
    assert_eq!(sites[2].get("/", &[HOST]).await.text(), "5");
}

#[tokio::test]
async fn the_gateway_responds_to_health_checks_unless_the_host_has_content() {
    let mut config = config();
    config.public_reads = true;
    config.hosts.add_domain("gateway.example").unwrap();
    let site = Site::of(1, config).await;
    let root = site.add_text_files(&[("ready", "a page")]).await;
    deploy(&site, None, &root).await;
    let subdomain = format!("Host: {root}.ipfs.gateway.example");
    for host in [HOST, &subdomain, "X-Forwarded-Host: www.example.org"] {
        assert_eq!(site.get("/ready", &[host]).await.text(), "a page", "{host}");
        assert_eq!(site.get("/health", &[host]).await.status, 404, "{host}");
    }
    for host in ["Host: 10.1.2.3:8080", "Host: db-1.example", "Host: gateway.example"] {
        for (target, text) in [("/ready", "ready\n"), ("/health", "alive\n")] {
            let response = with_stopped_clock(site.get(target, &[host, "Via: 1.1 proxy"])).await;
            assert_eq!((response.text(), response.header("cache-control")), (text, Some("no-store")), "{host}");
        }
    }
    site.access.node.announce_shutdown();
    assert_eq!(site.get("/ready", &[]).await.status, 503);
}

const HOST: &str = "Host: WWW.example.org:8080";
