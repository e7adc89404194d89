//! `_redirects` files under subdomains.

use blockraft_blocks::{Block, Cid, Codec, HashCode};

use crate::gateway::redirects::redirects_problems;
use crate::site_check::redirects_warnings;
use crate::tests::site::Site;

async fn with_rules(site: &Site, rules: &str) -> Cid {
    let files = [("_redirects", rules), ("index.html", "home"), ("sorry.html", "sorry"), ("docs/index.html", "docs")];
    site.add_text_files(&[files.as_slice(), &[("bare/a", "a")]].concat()).await
}

fn raw(text: &str) -> Cid {
    Block::hash(HashCode::Sha2_256, text.to_owned()).cid(Codec::RAW)
}

#[test]
fn problems_are_told_with_their_lines() {
    for valid in ["", "\u{feff}# a\r\n/a/:x /b/:x#c 302\r\n/* /index.html 200", &"#".repeat(65_536)] {
        assert_eq!(redirects_problems(valid.as_bytes()), [""; 0]);
    }
    let wide: Vec<u8> = "\u{feff}/a /b\r\n/c /d\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (file, told) in [
        (wide.as_slice(), "line 1: save the file as UTF-8"),
        (b"# a\n\n/a /b 301!", "line 3: rules can't be forced"),
        (b"a /b", "line 1: FROM"),
        (b"/a /b 302 # moved", "line 1: put the comment"),
        (b"# a\r/a /b\r", "line 1: end the lines"),
        (b"/a /b\r/c /d\r", "line 1: end the lines"),
        (b"/a /b\n/c https://a.example 200", "line 2: the gateway can't proxy"),
    ] {
        let problems = redirects_problems(file);
        assert!(problems.len() == 1 && problems[0].starts_with(told), "{told}: {problems:?}");
    }
}

#[tokio::test]
async fn the_first_matching_rule_redirects() {
    let site = Site::new().await;
    let rules = "\u{feff}/a /one\r\n\r\n  # a comment\r\n/a /never\n/b/\t/two 302\n/c https://a.example:81/x 303\n\
        /q /one?z=1&a=2#part 307\n/p/:x/:xy /o/:xy/:x?v=:x 308\n/s/* /r/:splat\n/pre* /:splat\n/%C3%B6/ä /three";
    let root = with_rules(&site, rules).await;
    for (target, status, location) in [
        ("/a", 301, "/one"),
        ("/a/?b=1", 301, "/one?b=1"),
        ("/b", 302, "/two"),
        ("/c", 303, "https://a.example:81/x"),
        ("/q", 307, "/one?z=1&a=2#part"),
        ("/q?a=3", 307, "/one?a=2&a=3&z=1#part"),
        ("/p/1&/:x", 308, "/o/:x/1%26?v=1%26"),
        ("/s/a/b/", 301, "/r/a/b"),
        ("/s/a%20b%3Fc%0D%0A", 301, "/r/a%20b%3Fc%0D%0A"),
        ("/prefix", 301, "/fix"),
        ("/pre/a.example", 301, "/a.example"),
        ("/pre%5Ca.example", 301, "/%5Ca.example"),
        ("/%C3%B6/%C3%A4", 301, "/three"),
    ] {
        let got = site.visit(&root, target, &[]).await;
        assert_eq!((got.status, got.header("location")), (status, Some(location)), "{target}");
    }
    for unmatched in ["/a/b", "/p/1", "/p/1/2/3", "/s", "/a?format=raw"] {
        assert_eq!(site.visit(&root, unmatched, &[]).await.status, 404, "{unmatched}");
    }
    assert_eq!(site.get(&format!("/ipfs/{root}/a"), &[]).await.status, 404, "the origin is shared");
}

#[tokio::test]
async fn a_rule_responds_with_another_page_only_for_absent_paths() {
    let site = Site::new().await;
    let rules =
        "/404 /sorry.html 404\n/410 /sorry.html 410\n/451 /sorry.html 451\n/v1/* /:splat 200\n/* /index.html 200";
    let root = with_rules(&site, rules).await;
    for (target, text) in
        [("/a/b", "home"), ("/sorry.html", "sorry"), ("/v1/sorry.html", "sorry"), ("/v1/docs/", "docs")]
    {
        let got = site.visit(&root, target, &[]).await;
        assert_eq!((got.status, got.text()), (200, text), "{target}");
        got.assert_headers(&[("x-ipfs-path", &format!("/ipfs/{root}{target}"))]);
    }
    assert_eq!(site.visit(&root, "/v1/absent", &[]).await.status, 404, "rules apply once");
    assert_eq!(site.visit(&root, "/a", &[&format!("If-None-Match: \"{}\"", raw("home"))]).await.status, 304);
    for status in [404, 410, 451] {
        let got = site.visit(&root, &format!("/{status}"), &["Range: bytes=0-0", "If-None-Match: *"]).await;
        assert_eq!((got.status, got.text()), (status, "sorry"));
        assert!(got.header("content-type").unwrap().starts_with("text/html"));
    }
    site.delete(&raw("sorry")).await;
    assert_eq!(site.visit(&root, "/sorry.html", &[]).await.status, 404, "caches would keep the wrong page");
}

#[tokio::test]
async fn a_file_that_cannot_be_used_is_an_error_for_absent_paths() {
    let site = Site::new().await;
    let padded = |bytes: usize| format!("/a /b\n{}", "#".repeat(bytes - 6));
    assert_eq!(site.visit(&with_rules(&site, &padded(65_536)).await, "/a", &[]).await.status, 301);
    for (rules, cause) in [
        ("/a /b\n/c", "line 2"),
        ("/a /b 301 more", "FROM TO STATUS"),
        ("/a /b 301!", "forced"),
        ("/a /b 304", "status"),
        ("a /b", "slash"),
        ("/a javascript:alert(1)", "slash"),
        ("/*/a /b", "asterisk"),
        ("/:x/:x /b", "name of its own"),
        ("/a https://a.example 200", "can't proxy"),
        ("/a /../bafkqaaa 200", "above its root"),
        (&padded(65_537), "65536"),
    ] {
        let root = with_rules(&site, rules).await;
        let got = site.visit(&root, "/a", &[]).await;
        assert!(got.status == 500 && got.text().contains(cause), "{cause}: {} {}", got.status, got.text());
        assert_eq!(site.visit(&root, "/", &[]).await.text(), "home");
    }
    let root = site.add_text_files(&[("_redirects/a", "a")]).await;
    assert!(site.visit(&root, "/a", &[]).await.text().contains("not a file"));
    let root = with_rules(&site, &format!("/* /{}", ":splat".repeat(100))).await;
    assert!(site.visit(&root, &"/a".repeat(1000), &[]).await.text().contains("too long"));
}

#[tokio::test]
async fn an_error_page_may_be_the_index_page_of_a_directory() {
    let site = Site::new().await;
    let root = with_rules(&site, "/a /docs 410\n/* /docs/ 404").await;
    for (target, status) in [("/a", 410), ("/b/c", 404)] {
        let got = site.visit(&root, target, &[]).await;
        assert_eq!((got.status, got.text()), (status, "docs"), "{target}");
    }
}

#[tokio::test]
async fn a_deployment_warns_of_the_rules_that_the_gateway_fails_on() {
    let site = Site::new().await;
    for (rules, status, warning) in [
        ("/a /docs/ 410", 410, None),
        ("/* /index.html 200", 200, None),
        ("/:name /:name.html 302", 302, None),
        ("/* /sorry.html", 301, None),
        ("/new /sorry.html\n/* /new", 301, None),
        ("/* /new", 301, Some("line 1: /new redirects to itself")),
        ("\n/a /absent.html 200", 404, Some("line 2: no link named")),
        ("/a /absent.html 410", 404, Some("line 1: no link named")),
        ("/a /bare 410", 404, Some("no link named \"index.html\"")),
        ("/a /../b 200", 500, Some("above its root")),
        (&"#".repeat(65_537), 500, Some("65536")),
    ] {
        let root = with_rules(&site, rules).await;
        assert_eq!(site.visit(&root, "/a", &[]).await.status, status, "{rules:.40}");
        let warnings = redirects_warnings(&site.access, &root).await;
        assert_eq!(warnings.len(), usize::from(warning.is_some()), "{warnings:?}");
        assert!(warning.is_none_or(|text| warnings[0].contains(text)), "{warnings:?}");
    }
}

#[tokio::test]
async fn the_denylist_holds_for_pages_rules_and_their_targets() {
    let site = Site::new().await;
    let rules = "/away /elsewhere\n/404 /sorry.html 404\n/* /sorry.html 200";
    let root = with_rules(&site, rules).await;
    for (rule, expected) in [
        (String::new(), [200, 301, 404, 200]),
        (format!("/ipfs/{root}"), [410; 4]),
        (format!("/ipfs/{root}/sorry.html"), [410, 301, 410, 410]),
        (format!("/ipfs/{}", raw("sorry")), [410, 301, 410, 410]),
        (format!("/ipfs/{root}/_redirects"), [200, 410, 410, 410]),
        (format!("/ipfs/{}", raw(rules)), [200, 410, 410, 410]),
        (format!("/ipfs/{root}/other"), [200, 301, 404, 410]),
    ] {
        site.denylist.replace(rule.parse().unwrap());
        for (target, status) in ["/sorry.html", "/away", "/404", "/other"].into_iter().zip(expected) {
            let got = site.visit(&root, target, &[]).await;
            assert_eq!(got.status, status, "{rule} {target}");
            assert!(status != 410 || got.text() != "sorry");
        }
    }
}
