//! Health, metrics, and the limits of connections.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Codec;

use crate::HttpConfig;
use crate::tests::client::ask;
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;

#[tokio::test]
async fn a_node_is_ready_only_with_a_leader() {
    let site = Site::new().await;
    site.add_block(Codec::RAW, "a write waits for the leader").await;
    assert_eq!(site.ask_api("/health", &[]).await.status, 200);
    let ready = with_stopped_clock(site.ask_api("/ready", &[])).await;
    assert_eq!((ready.status, ready.text()), (200, "ready\n"));

    let lonely = Site::of(3, HttpConfig::new("1.2.3")).await;
    assert_eq!(lonely.ask_api("/health", &[]).await.status, 200);
    let unready = lonely.ask_api("/ready", &[]).await;
    assert_eq!((unready.status, unready.text()), (503, "not ready: the node knows no leader\n"));
}

#[tokio::test]
async fn every_line_of_the_metrics_can_be_parsed() {
    let site = Site::new().await;
    site.add_block(Codec::RAW, vec![1; 1000]).await;
    // The node's state is a few ticks old.
    let metrics = loop {
        let got = site.ask_api("/metrics", &[]).await;
        got.assert_headers(&[("content-type", "text/plain; version=0.0.4; charset=utf-8")]);
        let metrics = parse(got.text());
        if metrics["blockraft_leader_known"] == 1.0 {
            break metrics;
        }
    };
    assert_eq!(metrics["blockraft_blocks"], 1.0);
    assert_eq!(metrics["blockraft_block_bytes"], 1000.0);
    assert_eq!(metrics[concat!("blockraft_info{release=\"", env!("CARGO_PKG_VERSION"), "\",node=\"1\"}")], 1.0);
    assert_eq!(metrics["blockraft_role{role=\"leader\"}"], 1.0);
    assert_eq!(metrics["blockraft_put_stage_seconds_count{stage=\"put\"}"], 1.0);
    assert!(metrics["blockraft_put_stage_seconds_sum{stage=\"put\"}"] < 60.0);
    assert!(metrics["blockraft_term"] > 0.0 && metrics["blockraft_applied_index"] <= metrics["blockraft_commit_index"]);

    // A histogram's buckets grow up to the count.
    let buckets: Vec<_> = metrics.iter().filter(|(name, _)| name.contains("_bucket{stage=\"put\"")).collect();
    let end = |name: &str| name.split("le=\"").nth(1).unwrap().trim_end_matches("\"}").parse::<f64>().unwrap();
    let mut buckets: Vec<(f64, f64)> = buckets.into_iter().map(|(name, value)| (end(name), *value)).collect();
    buckets.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    assert!(buckets.is_sorted_by(|(a, fewer), (b, more)| a < b && fewer <= more), "{buckets:?}");
    assert_eq!(buckets.last(), Some(&(f64::INFINITY, 1.0)));
}

/// Reads the text format of Prometheus, and refuses all that isn't in the format.
fn parse(text: &str) -> BTreeMap<String, f64> {
    let mut metrics = BTreeMap::new();
    let mut families = BTreeSet::new();
    let mut family = "";
    let mut kind = "";
    let is_name = |name: &str| {
        let is_letter = |byte: u8| byte.is_ascii_alphabetic() || byte == b'_';
        name.bytes().enumerate().all(|(index, byte)| is_letter(byte) || (index > 0 && byte.is_ascii_digit()))
    };
    assert!(text.ends_with('\n'));
    for line in text.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            family = help.split_once(' ').expect("a help text").0;
            assert!(families.insert(family), "{family} comes twice");
            kind = "";
            continue;
        }
        if let Some(of_type) = line.strip_prefix("# TYPE ") {
            let (name, its_kind) = of_type.split_once(' ').unwrap();
            assert_eq!(name, family);
            assert!(matches!(its_kind, "gauge" | "counter" | "histogram"), "{line}");
            assert_eq!(its_kind == "counter", name.ends_with("_total"), "{line}");
            kind = its_kind;
            continue;
        }
        let (sample, value) = line.rsplit_once(' ').unwrap();
        let (name, labels) = sample.split_once('{').unwrap_or((sample, "}"));
        let suffixes: &[&str] = if kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        assert!(suffixes.iter().any(|suffix| name.strip_suffix(suffix) == Some(family)), "{line} is in {family}");
        for label in labels.strip_suffix('}').unwrap().split(',').filter(|label| !label.is_empty()) {
            let (label, text) = label.split_once('=').unwrap();
            assert!(is_name(label) && text.len() >= 2 && text.starts_with('"') && text.ends_with('"'), "{line}");
        }
        assert!(is_name(name), "{line}");
        assert!(metrics.insert(sample.to_owned(), value.parse().unwrap()).is_none(), "{sample} comes twice");
    }
    metrics
}

#[tokio::test]
async fn the_api_responds_to_names_of_this_machine_only() {
    let site = Site::new().await;
    for host in ["localhost", "LOCALHOST:5001", "127.0.0.1:5001", "127.1.2.3", "[::1]:5001"] {
        assert_eq!(site.ask_api("/health", &[&format!("Host: {host}")]).await.status, 200, "{host}");
    }
    for host in ["example.org", "localhost.example.org", "127.0.0.1.example.org", "10.0.0.1", "user@localhost:1:2", ""]
    {
        assert_eq!(site.ask_api("/health", &[&format!("Host: {host}")]).await.status, 403, "{host}");
    }
    assert_eq!(site.ask_api("/ipfs/bafkqaaa", &[]).await.status, 404, "stored pages have an address of their own");
    assert_eq!(site.get("/metrics", &[]).await.status, 404);
}

#[tokio::test]
async fn long_headers_are_refused() {
    let site = Site::new().await;
    let long = format!("X-Long: {}", "x".repeat(130 << 10));
    assert_eq!(site.get("/ipfs/bafkqaaa", &[&long]).await.status, 431);
    assert_eq!(site.get(&format!("/ipfs/bafkqaaa?{}", "x".repeat(65 << 10)), &[]).await.status, 414);
    let many: Vec<String> = (0..65).map(|number| format!("X-{number}: x")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    assert_eq!(site.get("/ipfs/bafkqaaa", &many).await.status, 431);
    assert_eq!(site.get("/ipfs/bafkqaaa", &many[..60]).await.status, 200);
    assert_eq!(ask(site.gateway, "POST", "/ipfs/bafkqaaa", &[]).await.status, 405);
}
