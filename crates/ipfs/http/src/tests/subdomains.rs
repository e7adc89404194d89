//! An origin for each root, and what pages of other origins may read.

use blockraft_blocks::{Cid, Codec};
use multibase::Base;

use crate::HttpConfig;
use crate::tests::client::ask;
use crate::tests::secure::Secure;
use crate::tests::site::Site;

async fn with_domain(public_reads: bool) -> Site {
    let mut config = HttpConfig::new("1.2.3");
    config.hosts.add_domain("gateway.example").unwrap();
    config.public_reads = public_reads;
    Site::of(1, config).await
}

fn inline(bytes: u8) -> Cid {
    Cid::from_bytes(&[&[1, 0x55, 0, bytes][..], &vec![b'a'; bytes.into()]].concat()).unwrap()
}

#[tokio::test]
async fn a_subdomain_of_localhost_serves_its_root_and_nothing_else() {
    let site = Site::new().await;
    let root = site.add_text_files(&[("index.html", "home"), ("ipfs/a b.txt", "inner")]).await;
    assert_eq!(site.visit(&root, "/", &[]).await.text(), "home");
    let inner = site.visit(&root, "/ipfs/a%20b.txt", &[]).await;
    assert_eq!(inner.text(), "inner");
    inner.assert_headers(&[("x-ipfs-path", &format!("/ipfs/{root}/ipfs/a%20b.txt"))]);
    assert!(inner.header("cache-control").unwrap().contains("immutable"));
    for (target, location) in [("/ipfs?a=b", "/ipfs/?a=b"), ("//a.example/../ipfs", "/a.example/../ipfs/")] {
        site.visit(&root, target, &[]).await.assert_headers(&[("location", location)]);
    }
    for other in ["/ipfs/bafkqaaa", "/routing/v1/providers/bafkqaaa", "/api/v0/version"] {
        assert_eq!(site.visit(&root, other, &[]).await.status, 404, "{other}");
    }
    assert_eq!(site.visit(&root, "/../bafkqaaa", &[]).await.status, 400);
    let host = format!("Host: {root}.ipfs.localhost").to_uppercase().replace("HOST:", "Host:");
    site.head("/", &[&host]).await.assert_headers(&[("content-length", "4")]);
    assert_eq!(ask(site.gateway, "POST", "/", &[&host]).await.status, 405);
    for (host, status) in
        [("nonsense.ipfs.localhost", 400), ("a.ipns.localhost", 501), ("bafkqaaa.ipfs.other.example", 403)]
    {
        assert_eq!(site.get("/", &[&format!("Host: {host}")]).await.status, status, "{host}");
    }
    let plain = site.get(&format!("/ipfs/{root}/"), &["Host: localhost:8080"]).await;
    assert_eq!((plain.status, plain.text()), (200, "home"), "localhost redirects only if it is listed");
}

#[tokio::test]
async fn a_page_under_a_subdomain_is_cross_origin_to_the_api() {
    let site = with_domain(false).await;
    for host in ["bafkqaaa.ipfs.localhost", "bafkqaaa.ipfs.gateway.example", "gateway.example"] {
        let own = format!("Host: {host}");
        let origin = format!("Origin: http://{host}");
        for headers in [&[origin.as_str()][..], &[&own], &[&own, &origin]] {
            assert_eq!(ask(site.api, "POST", "/api/v0/version", headers).await.status, 403, "{headers:?}");
        }
        assert_eq!(site.ask_api("/metrics", &[&own]).await.status, 403);
    }
}

#[tokio::test]
async fn a_listed_domain_redirects_to_a_label_that_the_dns_can_hold() {
    let site = with_domain(false).await;
    let v1 = site.add_block(Codec::DAG_PB, "").await;
    let v0 = Cid::v0(*v1.multihash().unwrap()).unwrap();
    let base36 = multibase::encode(Base::Base36Lower, inline(35).to_bytes());
    let host = ["Host: gateway.example:81"];
    for (path, label, rest) in [
        (format!("{v0}"), v1.to_string(), ""),
        (format!("{v1}/a%2520b/?c=d"), v1.to_string(), "a%2520b/?c=d"),
        (format!("{}/", inline(35)), base36.clone(), ""),
    ] {
        let got = site.get(&format!("/ipfs/{path}"), &host).await;
        assert_eq!(got.status, 301);
        got.assert_headers(&[("location", &format!("http://{label}.ipfs.gateway.example:81/{rest}"))]);
    }
    assert_eq!(site.get("/", &[&format!("Host: {base36}.ipfs.gateway.example")]).await.text(), "a".repeat(35));
    let long = site.visit(&inline(35), "/?a", &[]).await;
    long.assert_headers(&[("location", &format!("http://{base36}.ipfs.localhost:8080/?a"))]);
    for refused in [site.get(&format!("/ipfs/{}", inline(40)), &host).await, site.visit(&inline(40), "/", &[]).await] {
        assert!(refused.status == 400 && refused.text().contains("63"), "{}", refused.text());
    }
    assert_eq!(site.get("/ipfs/nonsense", &host).await.status, 400);
    assert_eq!(site.get("/routing/v1/providers/bafkqaaa", &host).await.status, 200);
}

#[tokio::test]
async fn a_proxy_names_host_and_scheme_but_opens_nothing() {
    let forwarded = ["X-Forwarded-Host: gateway.example", "X-Forwarded-Proto: https"];
    assert_eq!(with_domain(false).await.get("/ipfs/bafkqaaa", &forwarded).await.status, 401);
    let open = with_domain(true).await;
    let got = open.get("/ipfs/bafkqaaa", &forwarded).await;
    got.assert_headers(&[("location", "https://bafkqaaa.ipfs.gateway.example/"), ("vary", "X-Forwarded-Host")]);
    assert_eq!(open.get("/", &[&format!("X-Forwarded-Host: {}.ipfs.gateway.example", inline(2))]).await.text(), "aa");

    let secure = Secure::new(|config| {
        config.public_reads = true;
        config.hosts.add_domain("node.example").unwrap();
    });
    let secure = secure.await;
    let got = secure.ask(secure.site.gateway, "GET", "/ipfs/bafkqaaa", &["Host: node.example"]).await;
    got.assert_headers(&[("location", "https://bafkqaaa.ipfs.node.example/")]);
}

#[tokio::test]
async fn no_host_name_and_no_header_brings_other_content_under_the_origin_of_a_root() {
    let open = with_domain(true).await;
    let other = format!("/ipfs/{}", inline(2));
    let own = "Host: bafkqaaa.ipfs.gateway.example";
    let forwarded = "X-Forwarded-Host: other.example";
    assert_eq!(open.get(&other, &[own, forwarded]).await.status, open.get(&other, &[own]).await.status);
    assert_eq!(open.get(&other, &["Host: x.bafkqaaa.ipfs.gateway.example"]).await.status, 400);
    open.get("/ipfs/nonsense", &[forwarded]).await.assert_headers(&[("vary", "X-Forwarded-Host")]);
}

#[tokio::test]
async fn a_site_keeps_formats_of_its_own_and_the_links_of_its_listings_behind_a_proxy() {
    let open = with_domain(true).await;
    let root = open.add_text_files(&[("page", "text")]).await;
    assert_eq!(open.visit(&root, "/page?format=pdf", &[]).await.text(), "text");
    let listing = open.get("/", &[&format!("X-Forwarded-Host: {root}.ipfs.gateway.example")]).await;
    assert!(listing.text().contains("//gateway.example/ipfs/"), "{}", listing.text());
}

#[tokio::test]
async fn an_ipfs_address_in_uri_leads_to_its_path() {
    let site = Site::new().await;
    let got = site.get("/ipfs/?uri=ipfs%3A%2F%2Fbafkqaaa%2Fa%2520b%2F%3Fx%3D1%23f", &[]).await;
    assert_eq!((got.status, got.header("location")), (301, Some("/ipfs/bafkqaaa/a%20b/?x=1")));
    assert_eq!(site.get("/?uri=https://a.example", &[]).await.status, 400);
    assert_eq!(site.get("/ipfs/bafkqaaa?uri=of-the-page", &[]).await.status, 200);
}

#[tokio::test]
async fn cors_needs_a_setting_which_admits_no_further_host() {
    let origin = "Origin: http://localhost:3000";
    let usual = Site::new().await;
    assert_eq!(usual.get("/ipfs/bafkqaaa", &[origin]).await.header("access-control-allow-origin"), None);
    assert_eq!(usual.visit(&inline(1), "/", &[origin]).await.header("access-control-allow-origin"), None);
    let mut config = HttpConfig::new("1.2.3");
    config.cors = true;
    let site = Site::of(1, config).await;
    for method in ["GET", "HEAD", "OPTIONS"] {
        let got = ask(site.gateway, method, "/ipfs/bafkqaaa", &[origin]).await;
        assert_eq!(got.status, 200);
        // As Kubo 0.40.1 responds.
        got.assert_headers(&[
            ("access-control-allow-origin", "*"),
            ("access-control-allow-methods", "GET, HEAD, OPTIONS"),
            ("access-control-allow-headers", "Content-Type, Range, User-Agent, X-Requested-With"),
            (
                "access-control-expose-headers",
                "Content-Length, Content-Range, X-Chunked-Output, X-Ipfs-Path, X-Ipfs-Roots, X-Stream-Output",
            ),
        ]);
    }
    assert_eq!(site.get("/ipfs/bafkqaaa", &["Host: other.example"]).await.status, 403);
    let api = ask(site.api, "POST", "/api/v0/version", &[origin]).await;
    assert_eq!((api.status, api.header("access-control-allow-origin")), (403, None));
}

#[tokio::test]
async fn a_browser_is_redirected_from_a_path_on_localhost_to_the_subdomain() {
    let site = Site::new().await;
    let root = site.add_text_files(&[("page.html", "page")]).await;
    let target = format!("/ipfs/{root}/page.html?a=1");
    for browser in ["User-Agent: Mozilla/5.0", "Sec-Fetch-Dest: document"] {
        let moved = site.get(&target, &["Host: localhost:8080", browser]).await;
        assert_eq!(moved.status, 301, "{browser}");
        moved.assert_headers(&[("location", &format!("http://{root}.ipfs.localhost:8080/page.html?a=1"))]);
        assert_eq!(site.visit(&root, "/page.html", &[browser]).await.text(), "page");
        assert_eq!(site.get(&target, &["Host: 127.0.0.1:8080", browser]).await.text(), "page");
    }
    assert_eq!(site.get(&target, &["Host: localhost:8080", "User-Agent: curl/8"]).await.text(), "page");
}
