//! Gateway, RPC and pins over evicted blocks, with a bucket that works and one that fails.

use blockraft_blocks::{Block, BlockStore, Cid, Codec, HashCode};
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::BucketOperation;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::HttpConfig;
use crate::tests::client::{Ending, TestResponse};
use crate::tests::cold_site::{CAUSE, ColdSite, policy, until};
use crate::tests::pinning::{get, request_pin};
use crate::tests::site::{SMALL, read_car};
use crate::tests::stopped_clock::with_stopped_clock;

const TEXT: &[u8] = b"a file of so many bytes that its graph has several levels, and a last short block";

/// A file, a directory with that file, and a raw block.
async fn fill(cold: &ColdSite) -> [Cid; 3] {
    let file = cold.site.add(TEXT).await.into_entry("file.txt");
    let dir = cold.site.add_directory(SMALL, vec![file.clone()]).await;
    [file.cid, dir.cid, cold.site.add_block(Codec::RAW, "a block").await]
}

#[track_caller]
fn body(response: &TestResponse, status: u16) -> &[u8] {
    assert_eq!(
        (response.status, response.ending),
        (status, Ending::Whole),
        "{}",
        String::from_utf8_lossy(&response.body)
    );
    &response.body
}

#[tokio::test]
async fn the_gateway_serves_evicted_blocks() {
    let cold = ColdSite::new().await;
    let [file, dir, block] = fill(&cold).await;
    let site = &cold.site;
    let car = format!("/ipfs/{dir}?format=car");
    let warm = site.get(&car, &[]).await;
    cold.evict_all().await;

    assert_eq!(body(&site.get(&format!("/ipfs/{file}"), &["Range: bytes=15-44"]).await, 206), &TEXT[15..45]);
    assert_eq!(body(&site.get(&format!("/ipfs/{dir}/file.txt"), &[]).await, 200), TEXT);
    assert_eq!(body(&site.get(&format!("/ipfs/{block}?format=raw"), &[]).await, 200), b"a block");
    assert_eq!(body(&site.get(&car, &[]).await, 200), body(&warm, 200));
    assert!(read_car(&warm.body).1.len() as u64 <= cold.node().bucket_status().traffic.cold_reads);
}

#[tokio::test]
async fn a_range_fetches_each_of_its_blocks_once_and_no_other() {
    let cold = ColdSite::new().await;
    let mut profile = SMALL;
    profile.chunk_bytes = 4_000;
    profile.links_per_node = 174;
    let bytes: Vec<u8> = (0..150).flat_map(|number| [number; 4_000]).collect();
    let file = blockraft_files::add(&cold.site.access, bytes.as_slice(), profile, &|_| {}).await.unwrap().cid;
    cold.evict_all().await;
    cold.node().bucket(BucketOperation::Checkpoint).await.unwrap();
    cold.await_status(|status| !status.has_changed && status.checkpoint_wanted <= status.checkpoint_done).await;

    let before = cold.node().bucket_status().traffic.read_bytes;
    let response = cold.site.get(&format!("/ipfs/{file}"), &["Range: bytes=40000-279999"]).await;
    assert!(body(&response, 206) == &bytes[40_000..280_000]);
    let fetched = cold.node().bucket_status().traffic.read_bytes - before;
    assert!((240_000..300_000).contains(&fetched), "{fetched}");
}

#[tokio::test]
async fn a_block_with_links_outlasts_newer_blocks() {
    let cold = ColdSite::new().await;
    let leaf = cold.site.add(b"leaf").await.into_entry("leaf");
    let dir = cold.site.add_directory(SMALL, vec![leaf]).await.cid;
    body(&cold.rpc(&format!("pin/add?arg={dir}")).await, 200);
    let has_copy = async |cid: &Cid| cold.blocks.has(*cid.multihash().unwrap()).await.unwrap();
    until(async || has_copy(&dir).await).await;
    let newer = cold.site.add_block(Codec::RAW, vec![1; 100_000]).await;
    cold.attach().await;
    cold.node().set_cold_policy(policy(Some(150_000)));
    cold.await_status(|status| status.traffic.evicted_bytes >= 100_000).await;
    assert_eq!((has_copy(&dir).await, has_copy(&newer).await), (true, false));
}

#[tokio::test]
async fn the_rpc_reads_and_pins_evicted_blocks() {
    let cold = ColdSite::new().await;
    let [file, dir, block] = fill(&cold).await;
    let export = format!("dag/export?arg={dir}");
    let warm = cold.rpc(&export).await;
    cold.evict_all().await;

    body(&cold.rpc(&format!("pin/add?arg={dir}")).await, 200);
    assert!(cold.node().bucket_status().traffic.cold_reads > 0, "the links were read from the bucket");
    assert!(cold.rpc("pin/ls?type=recursive").await.text().contains(&dir.to_string()));
    assert_eq!(body(&cold.rpc(&format!("cat?arg={file}")).await, 200), TEXT);
    assert_eq!(body(&cold.rpc(&format!("block/get?arg={block}")).await, 200), b"a block");
    assert_eq!(body(&cold.rpc(&export).await, 200), body(&warm, 200));
}

#[tokio::test]
async fn with_a_failing_bucket_the_gateway_returns_503_and_hides_the_cause() {
    let mut config = HttpConfig::new("1.2.3");
    let name = Label::new("www").unwrap();
    config.hosts.add_site("www.example", "www").unwrap();
    let cold = ColdSite::with(config).await;
    let [file, dir, block] = fill(&cold).await;
    let site = &cold.site;
    let target = Some(ReferenceTarget(dir.clone()));
    cold.node().change_reference(ReferenceChange { name, expected: None, target }).await.unwrap();
    cold.evict_all().await;
    cold.cut();

    let subdomain = format!("Host: {dir}.ipfs.localhost:8080");
    let requests: [(String, &[&str]); 12] = [
        (format!("/ipfs/{file}"), &[]),
        (format!("/ipfs/{file}"), &["Range: bytes=15-44"]),
        (format!("/ipfs/{file}"), &["Cache-Control: only-if-cached"]),
        (format!("/ipfs/{dir}/"), &[]),
        (format!("/ipfs/{dir}/file.txt"), &[]),
        (format!("/ipfs/{dir}?format=tar"), &[]),
        (format!("/ipfs/{dir}?format=car"), &[]),
        (format!("/ipfs/{dir}?format=car&dag-scope=block"), &[]),
        (format!("/ipfs/{file}?format=car&entity-bytes=0:5"), &[]),
        (format!("/ipfs/{block}?format=raw"), &[]),
        ("/absent.txt".to_owned(), &[&subdomain]),
        ("/file.txt".to_owned(), &["Host: www.example"]),
    ];
    let responses = join_all(requests.iter().map(|(target, headers)| site.get(target, headers))).await;
    for (request, response) in requests.iter().zip(responses) {
        let seen = (response.status, response.header("retry-after"), response.header("cache-control"));
        assert_eq!(seen, (503, Some("10"), Some("no-store")), "{request:?}");
        let words: Vec<&str> = response.text().splitn(3, ' ').collect();
        assert_eq!([words[0], words[2]], ["block", "exists, but can't be read now; retry later\n"], "{request:?}");
    }
    let absent = Block::hash(HashCode::Sha2_256, "absent").cid(Codec::RAW);
    assert_eq!(site.get(&format!("/ipfs/{absent}"), &[]).await.status, 404, "absence needs no bucket");

    cold.repair();
    until(async || site.get(&format!("/ipfs/{file}"), &[]).await.body == TEXT).await;
}

#[tokio::test]
async fn a_failure_of_the_bucket_behind_the_first_block_breaks_the_connection() {
    let cold = ColdSite::new().await;
    let file = cold.site.add(TEXT).await.into_entry("file.txt");
    cold.evict_all().await;
    cold.cut();
    let dir = cold.site.add_directory(SMALL, vec![file]).await.cid;

    let target = format!("/ipfs/{dir}?format=car");
    let command = format!("dag/export?arg={dir}");
    for response in <[TestResponse; 2]>::from(tokio::join!(cold.site.get(&target, &[]), cold.rpc(&command))) {
        assert_eq!((response.status, response.ending), (200, Ending::CutOff));
    }
}

#[tokio::test]
async fn with_a_failing_bucket_the_rpc_names_the_cause() {
    let cold = ColdSite::new().await;
    let [file, dir, block] = fill(&cold).await;
    cold.evict_all().await;
    cold.cut();

    let commands = [
        format!("cat?arg={file}"),
        format!("cat?arg={dir}/file.txt"),
        format!("block/get?arg={block}"),
        format!("dag/export?arg={dir}"),
        format!("dag/get?arg={dir}"),
        format!("get?arg={dir}"),
        format!("ls?arg={dir}"),
        format!("refs?arg={dir}"),
        format!("files/stat?arg=/ipfs/{file}"),
    ];
    for (command, response) in commands.iter().zip(join_all(commands.iter().map(|command| cold.rpc(command))).await) {
        let text = String::from_utf8_lossy(&response.body);
        assert_eq!(response.status, 500, "{command}: {text}");
        assert!(
            text.contains("exists, but can't be read from the bucket") && text.contains(CAUSE),
            "{command}: {text}"
        );
    }
}

#[tokio::test]
async fn pins_wait_for_a_failing_bucket_and_say_so() {
    let cold = ColdSite::new().await;
    let [file, dir, _] = fill(&cold).await;
    cold.evict_all().await;
    cold.cut();

    let add = format!("pin/add?arg={file}");
    let refused = cold.rpc(&add).await;
    assert!(refused.status == 500 && refused.text().contains("once the bucket works"), "{}", refused.text());
    let ordered = request_pin(&cold.site, json!({ "cid": dir.to_string() })).await;
    let target = format!("/pins/{}", ordered["requestid"].as_str().unwrap());
    let ask = async || {
        let told = get(&cold.site, &target).await;
        assert_ne!(told["status"], "failed", "{told}");
        told
    };
    until(async || ask().await["info"]["status_details"].as_str().is_some_and(|text| text.contains(CAUSE))).await;

    cold.repair();
    until(async || ask().await["status"] == "pinned").await;
    assert!(!ask().await.to_string().contains(CAUSE));
    body(&cold.rpc(&add).await, 200);
}

#[tokio::test]
async fn evicted_blocks_count_as_stored_and_only_their_verification_needs_the_bucket() {
    let cold = ColdSite::new().await;
    let [_, dir, block] = fill(&cold).await;
    body(&cold.rpc(&format!("pin/add?arg={dir}")).await, 200);
    let commands = ["repo/stat", "pin/verify?verbose=true", &format!("block/stat?arg={block}")];
    let warm = join_all(commands.map(|command| cold.rpc(command))).await;
    cold.evict_all().await;
    assert!(cold.rpc("repo/verify").await.text().contains("copies in the bucket were not read"));
    cold.cut();
    assert!(!cold.rpc("repo/verify").await.text().contains("all blocks validated"));

    for (command, warm) in commands.into_iter().zip(warm) {
        assert_eq!(body(&cold.rpc(command).await, 200), body(&warm, 200), "{command}");
    }
    assert_eq!(cold.node().health().await.damaged, 0);
}

#[tokio::test]
async fn a_failing_bucket_leaves_the_node_healthy_unless_a_needed_copy_is_missing() {
    let cold = ColdSite::new().await;
    let evicted = cold.site.add_block(Codec::RAW, "a block").await;
    cold.evict_all().await;
    cold.cut();

    assert_eq!(cold.site.get(&format!("/ipfs/{evicted}"), &[]).await.status, 503);
    assert_eq!(cold.node().status().exchange.repairs, 0, "a lone node asks no peers");
    assert!(!with_stopped_clock(cold.node().health()).await.lacks_copies);
    for check in ["/health", "/ready"] {
        assert_eq!(with_stopped_clock(cold.site.ask_api(check, &[])).await.status, 200, "{check}");
    }
    let overview: Value = serde_json::from_slice(&cold.site.ask_api("/overview", &[]).await.body).unwrap();
    assert_eq!((&overview["damaged"], &overview["unrepairable"]), (&json!(0), &json!(0)));

    let unpacked = cold.site.add_block(Codec::RAW, vec![1; 1 << 20]).await;
    cold.blocks.delete(*unpacked.multihash().unwrap()).await.unwrap();
    let target = format!("/ipfs/{unpacked}");
    tokio::select! {
        response = cold.site.get(&target, &[]) => panic!("no warning before the answer {}", response.text()),
        () = until(async || cold.node().health().await.lacks_copies) => {}
    }
}
