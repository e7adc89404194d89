//! What the metrics and the web page say about a bucket.

use blockraft_blocks::Codec;
use blockraft_node::{BucketOperation, BucketPhase, BucketStatus, MemberBucketStatus};
use blockraft_objects::ObjectStore;
use blockraft_types::NodeId;
use futures::TryStreamExt;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::overview::bucket::describe;
use crate::tests::cold_site::{ADDRESS, CAUSE, ColdSite, LOCAL_BYTES};
use crate::tests::secure::token;
use crate::{HttpConfig, TokenScope};

async fn text(cold: &ColdSite, path: &str) -> String {
    cold.site.ask_api(path, &[]).await.text().to_owned()
}

/// The value of the series `blockraft_bucket_` + `name`.
fn value(metrics: &str, name: &str) -> Option<u64> {
    let start = format!("blockraft_bucket_{name} ");
    metrics.lines().find_map(|line| line.strip_prefix(&start)).map(|value| value.parse().unwrap())
}

#[tokio::test]
async fn only_a_bucket_in_use_is_mentioned() {
    let cold = ColdSite::new().await;
    let mentions = async || {
        [text(&cold, "/metrics").await.contains("blockraft_bucket"), text(&cold, "/overview").await.contains("bucket")]
    };
    assert_eq!(mentions().await, [false; 2]);
    cold.attach().await;
    assert_eq!(mentions().await, [true; 2]);
    assert_eq!(value(&text(&cold, "/metrics").await, "local_limit_bytes"), None);
    cold.node().bucket(BucketOperation::Detach).await.unwrap();
    cold.await_status(|status| status.phase == BucketPhase::None).await;
    assert_eq!(mentions().await, [false; 2]);
}

#[tokio::test]
async fn metrics_and_overview_follow_packs_reads_and_an_outage() {
    let cold = ColdSite::new().await;
    let block = cold.site.add_block(Codec::RAW, vec![1; 1000]).await;
    cold.evict_all().await;
    cold.node().bucket(BucketOperation::Checkpoint).await.unwrap();
    cold.await_status(|status| !status.has_changed && status.checkpoint_wanted <= status.checkpoint_done).await;
    cold.await_status(|status| status.checkpoints >= 2).await;
    for _ in 0..3 {
        assert_eq!(cold.rpc(&format!("block/get?arg={block}")).await.status, 200);
    }

    cold.await_status(|status| status.scrub_age.is_some()).await;
    let metrics = text(&cold, "/metrics").await;
    let status = cold.node().bucket_status();
    assert!(value(&metrics, "scrub_age_seconds").unwrap() < value(&metrics, "scrub_period_seconds").unwrap());
    for (name, expected) in [
        ("phase{phase=\"attached\"}", 1),
        ("phase{phase=\"detaching\"}", 0),
        ("trouble", 0),
        ("awaits_adoption", 0),
        ("backlog_blocks", 0),
        ("cold_blocks", 1),
        ("cold_bytes", 1000),
        ("packs", 1),
        ("pack_bytes", status.pack_bytes),
        ("damaged_packs", 0),
        ("checkpoint_timestamp_seconds", status.last_checkpoint.unwrap()),
        ("checkpoint_outdated", 0),
        ("local_bytes", 0),
        ("local_limit_bytes", LOCAL_BYTES),
        ("evicted_bytes_total", 1000),
        ("cold_reads_total", 3),
        ("cache_hits_total", 2),
        ("failed_reads_total", 0),
        ("failed_requests_total", 0),
    ] {
        assert_eq!(value(&metrics, name), Some(expected), "{name}");
    }
    for kind in ["get", "put", "list", "delete"] {
        assert!(value(&metrics, &format!("requests_total{{kind=\"{kind}\"}}")) > Some(0), "{kind}");
    }
    assert!(value(&metrics, "read_bytes_total").min(value(&metrics, "written_bytes_total")) > Some(1000));
    let overview: Value = serde_json::from_str(&text(&cold, "/overview").await).unwrap();
    let figures = ["phase", "cold_bytes", "reads", "cold_reads", "cache_hits", "problems"];
    assert_eq!(json!(figures.map(|name| &overview["bucket"][name])), json!(["attached", 1000, 3, 3, 2, []]));

    cold.cut();
    cold.site.add_block(Codec::RAW, vec![2; 500]).await;
    cold.await_status(|status| status.members[0].trouble.is_some()).await;
    let metrics = text(&cold, "/metrics").await;
    let names = ["trouble", "backlog_blocks", "backlog_bytes", "checkpoint_outdated"];
    assert_eq!(names.map(|name| value(&metrics, name)), [1, 1, 500, 1].map(Some));
    assert!(value(&metrics, "failed_requests_total") > Some(0));
    assert!(!metrics.contains(ADDRESS) && !metrics.contains(CAUSE));
}

#[tokio::test]
async fn a_lost_pack_is_reported_and_its_blocks_are_not_absent() {
    let cold = ColdSite::new().await;
    let block = cold.site.add_block(Codec::RAW, "a block").await;
    cold.evict_all().await;
    let objects: Vec<_> = cold.objects.list("").try_collect().await.unwrap();
    for pack in objects.iter().filter(|object| object.key.contains("packs/")) {
        cold.objects.delete(&pack.key).await.unwrap();
    }

    assert_eq!(cold.site.get(&format!("/ipfs/{block}"), &[]).await.status, 503);
    cold.await_status(|status| status.damaged_packs == 1).await;
    let metrics = text(&cold, "/metrics").await;
    assert_eq!(["damaged_packs", "failed_reads_total"].map(|name| value(&metrics, name)), [Some(1); 2]);
    assert!(text(&cold, "/overview").await.contains("1 pack is missing or damaged"));
    assert!(cold.rpc("repo/verify").await.text().contains(&format!("block {block} was corrupt")));
}

#[tokio::test]
async fn only_administrators_see_the_address_and_the_failures() {
    let mut config = HttpConfig::new("1.2.3");
    config.tokens_on_loopback = true;
    let cold = ColdSite::with(config).await;
    cold.attach().await;
    cold.cut();
    cold.await_status(|status| status.members[0].trouble.is_some()).await;

    assert_eq!(cold.site.ask_api("/overview", &[]).await.status, 401);
    for (scope, sees) in [(TokenScope::Read, false), (TokenScope::Pin, false), (TokenScope::Admin, true)] {
        let token = token(cold.node(), &format!("of-{scope}"), scope, None, None).await;
        let response = cold.site.ask_api("/overview", &[&format!("Authorization: Bearer {token}")]).await;
        let text = response.text();
        assert!(text.contains("Node 1 has trouble with the bucket"), "{text}");
        assert_eq!([text.contains(ADDRESS), text.contains(CAUSE)], [sees; 2], "{text}");
    }
}

#[test]
fn each_problem_comes_with_its_advice() {
    let advice = |change: fn(&mut BucketStatus)| {
        let mut status = BucketStatus::default();
        (status.phase, status.local_bytes, status.local_bytes_max) = (BucketPhase::Attached, Some(75), Some(100));
        status.members = vec![MemberBucketStatus::new(NodeId(1), true, None)];
        change(&mut status);
        let problems = describe(&status, &Caller::Local).unwrap()["problems"].take();
        problems.as_array().unwrap().iter().map(|problem| problem[1].as_str().unwrap()).collect::<String>()
    };
    assert_eq!(advice(|_| {}), "");
    assert!(advice(|status| status.members[0].trouble = Some("no key".to_owned())).contains("blockraft bucket status"));
    assert!(advice(|status| status.damaged_packs = 2).contains("blockraft scrub"));
    assert!(advice(|status| status.local_bytes = Some(76)).contains("uploads"));
    assert!(
        advice(|status| (status.phase, status.local_bytes) = (BucketPhase::Detaching, Some(76))).contains("detach")
    );
    assert!(advice(|status| status.awaits_adoption = true).contains("blockraft bucket adopt"));
}
