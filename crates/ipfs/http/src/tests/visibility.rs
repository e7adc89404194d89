//! A gateway that is public for sites and shared pins alone.

use std::time::Duration;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::swarm::{ResolvedIpnsName, SwarmErrorKind};
use blockraft_node::{PinExtent, PinOptions, UnpinExtentFilter, UnpinOptions};

use crate::tests::client::{Ending, TestResponse, ask};
use crate::tests::fake_swarm::FakeSwarm;
use crate::tests::secure::{Secure, token};
use crate::tests::site::Site;
use crate::{HttpConfig, Server, TokenScope};

fn config() -> HttpConfig {
    let mut config = HttpConfig::new("1.2.3");
    config.public_shared = true;
    config.hosts.add_site("www.example.org", "www").unwrap();
    config.hosts.add_domain("gateway.example").unwrap();
    config
}

/// A gateway, and the header with a token.
async fn gateway() -> (Site, String) {
    let site = Site::of(1, config()).await;
    let token = token(&site.access.node, "a", TokenScope::Read, None, None).await;
    (site, format!("Authorization: Bearer {token}"))
}

async fn pin(site: &Site, root: &Cid, extent: PinExtent, name: &str) {
    site.access.node.pin_set().add(root, &PinOptions::new(extent).named(name)).await.unwrap();
}

fn raw(text: &str) -> Cid {
    Block::hash(HashCode::Sha2_256, text.to_owned()).cid(Codec::RAW)
}

fn timeless(mut response: TestResponse) -> TestResponse {
    response.headers.retain(|(name, _)| name != "date" && name != "blockraft-position");
    response
}

/// The responses to each way of requesting a directory with the file `a`.
async fn responses(site: &Site, swarm: &FakeSwarm, root: &Cid, caller: &[&str]) -> Vec<TestResponse> {
    swarm
        .state
        .lock()
        .names
        .insert("n".to_owned(), Ok(ResolvedIpnsName::new(format!("/ipfs/{root}"), Duration::from_secs(9))));
    let mut responses = Vec::new();
    for (host, start) in [
        ("Host: localhost".to_owned(), format!("/ipfs/{root}")),
        (format!("Host: {root}.ipfs.localhost"), String::new()),
        (format!("X-Forwarded-Host: {root}.ipfs.gateway.example"), String::new()),
        ("Host: localhost".to_owned(), "/ipns/n".to_owned()),
        ("Host: gateway.example".to_owned(), "/ipns/n".to_owned()),
    ] {
        for (method, rest, header) in [
            ("GET", "/", None),
            ("GET", "/a", None),
            ("HEAD", "/a", None),
            ("GET", "/?format=raw", None),
            ("HEAD", "/?format=car", None),
            ("GET", "/?format=car", None),
            ("GET", "/?format=tar", None),
            ("GET", "/a", Some("If-None-Match: *")),
            ("GET", "/a", Some("Range: bytes=0-0")),
            ("HEAD", "/a", Some("Cache-Control: only-if-cached")),
        ] {
            let headers = [&[host.as_str()], header.as_slice(), caller].concat();
            responses.push(timeless(ask(site.gateway, method, &format!("{start}{rest}"), &headers).await));
        }
    }
    responses
}

#[tokio::test]
async fn without_a_mark_stored_content_is_refused_exactly_as_absent_content() {
    let (site, bearer) = gateway().await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let root = site.add_text_files(&[("a", "secret"), ("_redirects", "/* /a 200")]).await;
    pin(&site, &root, PinExtent::Recursive, "publications/a").await;
    let routing = async |cid: &Cid| timeless(site.get(&format!("/routing/v1/providers/{cid}"), &[]).await);
    let refused = responses(&site, &swarm, &raw("absent"), &[]).await;
    for response in &refused {
        assert_eq!(response.status, 401);
        response.assert_headers(&[("cache-control", "no-store"), ("www-authenticate", "Bearer")]);
    }
    assert_eq!(responses(&site, &swarm, &root, &[]).await, refused);
    assert_eq!(site.visit(&root, "/rewritten", &[]).await.status, 401);
    assert_eq!(routing(&root).await, routing(&raw("absent")).await);
    swarm.state.lock().names.insert("none".to_owned(), Err(SwarmErrorKind::Absent));
    assert_eq!(timeless(site.get("/ipns/none", &[]).await), timeless(site.get("/ipns/n", &[]).await));

    for response in responses(&site, &swarm, &root, &[&bearer]).await {
        assert!(
            response.status < 400 && response.header("cache-control").unwrap().starts_with("private"),
            "{response:?}"
        );
    }
    site.get(&format!("/ipfs/{root}"), &[&bearer]).await.assert_headers(&[("cache-control", "private")]);

    pin(&site, &root, PinExtent::Recursive, "public/a").await;
    for response in responses(&site, &swarm, &root, &[]).await {
        assert!(response.status < 400 && (response.status == 304 || response.ending == Ending::Whole), "{response:?}");
    }
    assert_eq!(site.visit(&root, "/rewritten", &[]).await.text(), "secret");
    assert_eq!(site.get(&format!("/ipfs/{}", raw("secret")), &[]).await.text(), "secret");
    assert!(routing(&root).await.text().contains("Addrs"));
    site.denylist.replace(format!("/ipfs/{root}").parse().unwrap());
    assert_eq!(site.visit(&root, "/a", &[]).await.status, 410);

    let mark = UnpinOptions::new(UnpinExtentFilter::Both).named("public/a");
    site.access.node.pin_set().remove(&root, &mark).await.unwrap();
    assert_eq!(responses(&site, &swarm, &root, &[]).await, refused);
}

#[tokio::test]
async fn a_direct_pin_shares_nothing_below_its_block() {
    let (site, bearer) = gateway().await;
    let root = site.add_text_files(&[("index.html", "secret")]).await;
    pin(&site, &root, PinExtent::Direct, "public/a").await;
    assert_eq!(site.visit(&root, "/?format=raw", &[]).await.status, 200);
    for target in ["/", "/index.html", "/index.html?format=raw", "/?format=car", "/?format=tar"] {
        let tells = |response: TestResponse| String::from_utf8_lossy(&response.body).contains("secret");
        assert!(!tells(site.visit(&root, target, &[]).await), "{target}");
        assert!(tells(site.visit(&root, target, &[&bearer]).await), "{target}");
    }
}

#[tokio::test]
async fn an_identity_cid_needs_a_mark_unless_it_is_empty() {
    let (site, _) = gateway().await;
    let inline = Cid::from_bytes(b"\x01\x55\x00\x02hi").unwrap();
    assert_eq!(site.get("/ipfs/bafkqaaa?format=raw", &[]).await.status, 200);
    assert_eq!(site.get(&format!("/ipfs/{inline}"), &[]).await.status, 401);
    pin(&site, &inline, PinExtent::Recursive, "public/a").await;
    assert_eq!(site.get(&format!("/ipfs/{inline}"), &[]).await.text(), "hi");
}

#[tokio::test]
async fn a_site_is_public_under_its_host_and_leads_to_no_other_root() {
    let (site, _) = gateway().await;
    let other = site.add_block(Codec::RAW, "secret").await;
    let host = "Host: www.example.org";
    let rules = format!("/app /index.html 200\n/a /ipfs/{other} 200\n/b /../{other} 200\n/c ipfs://{other} 200");
    let root = site.add_text_files(&[("index.html", "home"), ("_redirects", &rules)]).await;
    let change = ReferenceChange {
        name: Label::new("www").unwrap(),
        expected: None,
        target: Some(ReferenceTarget(root.clone())),
    };
    site.access.node.change_reference(change).await.unwrap();
    for target in ["/", "/app"] {
        assert_eq!(site.get(target, &[host, "X-Forwarded-For: 192.0.2.1"]).await.text(), "home");
    }
    let paths = ["/ipfs", "/..", "/%2e%2e", "/routing/v1/providers"].map(|start| format!("{start}/{other}"));
    for target in paths.iter().map(String::as_str).chain(["/a", "/b", "/c"]) {
        assert!(site.get(target, &[host]).await.status >= 400, "{target}");
    }
    assert_eq!(site.get(&format!("/ipfs/{root}/"), &[]).await.status, 401);
}

#[tokio::test]
async fn marking_an_upload_needs_the_scope_pin_and_the_api_stays_closed() {
    let secure = Secure::new(|config| config.public_shared = true).await;
    let target = format!("/ipfs/{}", raw("one"));
    for (name, scope, added, read) in [("a", TokenScope::Write, 403, 401), ("b", TokenScope::Pin, 200, 200)] {
        let token = token(&secure.site.access.node, name, scope, None, None).await;
        assert_eq!(secure.post(&token, "add?cid-version=1&pin-name=public/x", b"one").await.status, added);
        assert_eq!(secure.ask(secure.site.gateway, "GET", &target, &[]).await.status, read);
    }
    assert_eq!(secure.ask(secure.site.api, "GET", "/references", &[]).await.status, 401);
}

#[tokio::test]
async fn a_configuration_that_also_opens_everything_is_refused() {
    let site = Site::new().await;
    for (public_reads, insecure) in [(false, false), (true, false), (false, true)] {
        let bound = Server::bind(site.access.node.clone(), HttpConfig { public_reads, insecure, ..config() }).await;
        assert_eq!(bound.is_err(), public_reads || insecure);
    }
}
